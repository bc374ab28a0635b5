"""Keeps pandas out of a process that runs only sinks. Arrow loads it if it can, to recognize its types: 25 MiB."""

import sys


class _Finder:
    def find_spec(self, name: str, *_: object) -> None:
        if name == "pandas":
            raise ModuleNotFoundError("the sinks do not load pandas", name=name)


def hide_pandas() -> None:
    """Make it look uninstalled from now on."""
    sys.meta_path.insert(0, _Finder())
