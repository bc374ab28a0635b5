"""The table of costs in the docs, which is also what the test compares with."""

import re
from pathlib import Path
from typing import NamedTuple

PAGE = Path(__file__).parents[3] / "docs/development/costs.md"
_ROW = re.compile(r"^\| (?P<operation>[^|]+) \|(?P<cells>(?: [\d,.]+ \([\d,.]+\) \|){4})$", re.MULTILINE)
_TODAY = re.compile(r"[\d,.]+(?= \()")


class Costs(NamedTuple):
    """For one operation."""

    python_calls: float
    kafka_records: float
    kafka_requests: float
    store_calls: float


def shown(count):
    return f"{count:,.0f}" if count >= 100 else f"{count:.3g}"


def read():
    """By operation. Each cell has today's count, and the last release's in parentheses."""
    return {
        row["operation"]: Costs(*(float(cell.replace(",", "")) for cell in _TODAY.findall(row["cells"])))
        for row in _ROW.finditer(PAGE.read_text(encoding="utf-8"))
    }


def write(operation, costs):
    """Replace today's counts of one operation."""

    def replaced(row):
        counts = map(shown, costs)
        return _TODAY.sub(lambda _: next(counts), row[0]) if row["operation"] == operation else row[0]

    PAGE.write_text(_ROW.sub(replaced, PAGE.read_text(encoding="utf-8")), encoding="utf-8")
