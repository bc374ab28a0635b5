"""Reversible escaping of values that a spreadsheet would evaluate, split or round, or an import would reject."""

import re
from urllib.parse import quote, unquote

from sluicemq.identity.patterns import FOREIGN_PLACEHOLDER
from sluicemq.identity.rule_mistakes import Verbatim

_UNSAFE = re.compile(
    r"""\A[-=+@'"\s\uff0b\uff0d\uff1d\uff20]  # starts a formula, also in full width or after trimming
      | \s\Z
      | ;                                     # separates rules, and cells in many locales
      | \A(?:0\d+|\d{12,})\Z                  # serial numbers lose digits when read as numbers
      | \A\d+[.,:/eE+-][\d.,:/eE+-]*\Z        # decimals, dates and times are reformatted
    """,
    re.VERBOSE,
)


def escape_cell(value: str) -> str:
    """Prefix an unsafe value with an apostrophe and percent-encode its separators, spaces and control characters."""
    if value.isprintable() and not _UNSAFE.search(value) and not FOREIGN_PLACEHOLDER.search(value):
        return value
    return "'" + "".join(char if char.isprintable() and char not in "%; " else quote(char) for char in value)


def unescape_cell(cell: str) -> str:
    """Undo `escape_cell`. Text that it cannot have produced, such as `'t Hooft`, is unchanged."""
    if cell.startswith("'") and escape_cell(value := unquote(cell[1:])) == cell:
        return Verbatim(value) if FOREIGN_PLACEHOLDER.search(value) else value
    return cell
