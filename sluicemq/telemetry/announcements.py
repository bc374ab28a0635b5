"""Machine-readable lines on standard output, for the operator or supervisor that started the process."""

import json
import sys
from collections.abc import Mapping


def announce(what: str, details: Mapping[str, object]) -> None:
    """Write one line: the event name, then its details as JSON."""
    sys.stdout.write(f"{what} {json.dumps(details)}\n")
    sys.stdout.flush()
