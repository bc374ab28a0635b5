"""The table of costs in the docs, which is also what the test compares with."""

import re
from pathlib import Path
from typing import NamedTuple

PAGE = Path(__file__).parents[3] / "docs/development/costs.md"
_ROW = re.compile(r"^\| (?P<operation>[^|]+) \| (?P<cells>[\d.| ]+) \|$", re.MULTILINE)


class Costs(NamedTuple):
    """For one operation."""

    kafka_records: float
    kafka_requests: float
    store_calls: float


def shown(count):
    return f"{count:.3g}"


def read():
    """By operation."""
    return {
        row["operation"]: Costs(*map(float, row["cells"].split("|")))
        for row in _ROW.finditer(PAGE.read_text(encoding="utf-8"))
    }


def write(operation, costs):
    """Replace the counts of one operation."""
    new = f"| {operation} | {' | '.join(map(shown, costs))} |"
    text = _ROW.sub(
        lambda row: new if row["operation"] == operation else row[0], PAGE.read_text(encoding="utf-8")
    )
    PAGE.write_text(text, encoding="utf-8")
