"""Loads the custom classes named in an option file or on the command line, before the options are validated."""

from collections.abc import Sequence

from dlvr_plugin.core.user_modules import UserModuleError, load_user_classes
from dlvr_plugin.options.problems import OptionsError
from dlvr_plugin.options.yaml_reader import Document


def load_classes_of(document: Document, flags: Sequence[str] = ()) -> None:
    """Load custom classes from installed packages, from ``--import`` and from the ``imports`` option.

    Modules passed with ``--import`` are also added to the ``imports`` option.

    Raises:
        UserModuleError: A module passed on the command line cannot be loaded.
        OptionsError: A module listed in the option file cannot be loaded.
    """
    load_user_classes(flags)
    named = document.value.get('imports')
    if named is not None and not (isinstance(named, list) and all(isinstance(each, str) for each in named)):
        return  # validation reports this later
    for index, name in enumerate(named or ()):
        try:
            load_user_classes([name])
        except UserModuleError as error:
            raise OptionsError(f'{document.place(("imports", index))}: imports[{index}]: {error}') from error
    if flags:
        document.value['imports'] = list(dict.fromkeys([*flags, *(named or ())]))
