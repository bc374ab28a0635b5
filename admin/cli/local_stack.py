"""Suggests the flags that reach a stack in `./data`. No command uses that stack unasked."""

import re
import shlex
from pathlib import Path

_DATA = Path("data")


def kafka_hint() -> str:
    """A sentence with the address of the embedded Kafka's latest start; empty if there is none."""
    try:
        settings = (_DATA / "kafka" / "kafka.properties").read_text(errors="replace")
    except OSError:
        return ""
    found = re.search(r"^listeners=PLAINTEXT://([0-9.:]+)", settings, re.MULTILINE)
    return _hint("--kafka", found[1]) if found else ""


def database_hint() -> str:
    """The same for the identity database."""
    file = _DATA.absolute() / "identity.db"
    return _hint("--database", f"sqlite:///{file}") if file.is_file() else ""


def _hint(flag: str, value: str) -> str:
    return f"For the stack in ./{_DATA}, add: {flag} {shlex.quote(value)}"
