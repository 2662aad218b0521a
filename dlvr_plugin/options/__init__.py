"""Safe loading of YAML option files, and their schema. This package does not build models or datasets.

``yaml_reader`` parses files and ``--force_yml``. ``declare`` derives the schema of a section from the signature of a
class. ``registered``, ``basicsr_models`` and ``basicsr_datasets`` add the options that BasicSR does not declare, and
``run`` describes the rest of the file. ``runs.checks.option_values`` validates a file against this schema.
"""
