"""The `sluicemq` command, also as `python -m sluicemq`."""

from __future__ import annotations

import re
import sys
from importlib.util import find_spec
from pathlib import Path

PROGRAMS = ("admin", "coordinator", "edge", "routing", "sinks")
"""The other top-level packages. Their names are common words, which a user's module may have too."""


def main() -> None:
    """Run the command, unless one of the user's modules would be imported in place of ours."""
    for name in PROGRAMS:
        _require_ours(name)
    from admin.cli.main import main as run

    try:
        run()
    except UnicodeEncodeError:
        # Python decodes bytes that are not UTF-8 to surrogates, which no database or protocol accepts.
        if not re.search("[\udc80-\udcff]", "".join(sys.argv[1:])):
            raise
        sys.stderr.write("sluicemq: an argument is not UTF-8: set the terminal to UTF-8, and retype it.\n")
        sys.exit(2)


def _require_ours(name: str) -> None:
    """Exit unless the name resolves to our package. Nothing is imported."""
    ours = Path(__file__).resolve().parents[1] / name / "__init__.py"
    spec = find_spec(name)
    if spec is None or not ours.exists():  # as in the small wheel
        sys.exit("sluicemq: the command needs the full package: pip install sluicemq.")
    found = Path(spec.origin or next(iter(spec.submodule_search_locations or ()), name)).resolve()
    if found != ours.resolve():
        sys.exit(
            f"sluicemq: {found} shadows SluiceMQ's package {name!r}: rename it, or remove its folder from the"
            " Python path."
        )


if __name__ == "__main__":
    main()
