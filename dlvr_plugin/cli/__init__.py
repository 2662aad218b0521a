"""The ``dlvr`` command. Each subcommand has a module that parses its arguments and calls the library."""
