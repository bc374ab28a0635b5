"""The `sluicemq` command, also as `python -m sluicemq`."""

from __future__ import annotations

import io
import re
import sys
from importlib.util import find_spec
from pathlib import Path

PROGRAMS = ("admin", "coordinator", "edge", "routing", "sinks")
"""The other top-level packages. Their names are common words, which a user's module may have too."""


def main() -> None:
    """Run the command, unless one of the user's modules would be imported in place of ours."""
    _tolerate_any_locale()
    for name in PROGRAMS:
        _require_ours(name)
    from admin.cli.main import main as run

    try:
        run()
    except UnicodeEncodeError:
        # Python decodes the bytes that the locale lacks to surrogates, which no database or protocol accepts.
        if not re.search("[\udc80-\udcff]", "".join(sys.argv[1:])):
            raise
        sys.stderr.write(
            "sluicemq: an argument is not text in this locale: retype it, or set LC_ALL=C.UTF-8.\n"
        )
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


def _tolerate_any_locale() -> None:
    """Escape the characters that the locale lacks, as stderr does, and read piped passwords as UTF-8."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")
    if isinstance(sys.stdin, io.TextIOWrapper) and sys.stdin.encoding == "ascii":
        sys.stdin.reconfigure(encoding="utf-8", errors=sys.stdin.errors)


if __name__ == "__main__":
    main()
