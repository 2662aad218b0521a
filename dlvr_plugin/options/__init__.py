"""Safe loading of YAML option files, and their schema. This package does not build models or datasets.

``yaml_reader`` parses files and ``--force_yml``. ``sections`` derives the schema of a section from the signature of a
class. ``registered`` and ``basicsr_classes`` add the options that BasicSR does not declare, and ``run`` describes the
rest of the file. ``runs.checks.option_values`` validates a file against this schema.
"""
