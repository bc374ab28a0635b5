"""The `sluicemq` command, also as `python -m sluicemq`."""

from __future__ import annotations

import sys

from sluicemq.shadowing import PACKAGES, check_not_shadowed


def main() -> None:
    """Run the command, unless one of the user's modules would be imported in place of ours."""
    try:
        check_not_shadowed(PACKAGES)
    except ImportError as error:
        sys.exit(f"sluicemq: {error}")
    from admin.cli.main import main as run

    run()


if __name__ == "__main__":
    main()
