"""Imports access rules from CSV: `Credentials`, `Action`, and one of `Pattern`, `Filter` and `Deny` per row."""

from collections.abc import Collection
from dataclasses import replace

from sluicemq.identity.answers import Rules
from sluicemq.identity.credentials import Credentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.filter_rules import DENY, FILTER
from sluicemq.identity.imports.csv_rows import Lines, Row, at_line, one_of, read_rows
from sluicemq.identity.imports.disk_collections import DiskDict
from sluicemq.identity.imports.import_report import ImportReport, widened_rules
from sluicemq.identity.imports.spreadsheet_cells import unescape_cell
from sluicemq.identity.rule_mistakes import Verbatim
from sluicemq.identity.rules import MAX_PATTERNS, Action, check_rules, syntax_warnings, with_pattern
from sluicemq.identity.stored_credentials import StoredCredentials

_MARKERS = {"pattern": "", "filter": FILTER, "deny": DENY}
_COLUMNS = ("credentials", "action", *_MARKERS)


def import_rules(
    repository: StoredCredentials,
    text: Lines,
    *,
    dry_run: bool = False,
    ignored_columns: Collection[str] = (),
) -> ImportReport:
    """Add all rules of a decoded CSV file, or none. The report counts the affected credentials as replaced.

    Raises:
        InvalidError: A line is invalid; the message has its number.
        EntryNotFoundError: A line names unknown credentials.
        EntryExistsError: Somebody changed one of these credentials during the import.
    """
    report = ImportReport()
    stored: DiskDict[Credentials] = DiskDict()
    added: DiskDict[list[tuple[Action, str]]] = DiskDict()
    last_lines: DiskDict[int] = DiskDict()
    changed: DiskDict[Credentials] = DiskDict()
    for number, row in read_rows(text, _COLUMNS, "credentials", report.warnings, ignored_columns):
        with at_line(number):
            name = row["credentials"]
            action = one_of(Action, row.get("action", ""), "action")
            of_row = [(action, rule) for rule in _rules(row)]
            alone = _with_all(of_row, Rules())
            if name not in stored:
                stored[name] = repository.get(name)
            added[name] = so_far = list(dict.fromkeys([*added.get(name, ()), *of_row]))
            if len(so_far) > len(Action) * MAX_PATTERNS:
                _with_all(so_far, Rules())  # raises, so that the list grows no further
        last_lines[name] = number
        report.warnings += (f"line {number}: {warning}" for warning in syntax_warnings(alone))
    for name, rules in added.items():
        before = stored[name]
        with at_line(last_lines[name]):
            changed[name] = after = replace(before, rules=_with_all(rules, before.rules))
        if changes := "; ".join(widened_rules(before.rules, after.rules)):
            report.widened.append(f"{name!r} {changes}")
    report.replaced = len(added)
    if not dry_run:
        repository.put_if_unchanged(changed.values(), stored)
        report.record(f"Imported rules for {report.replaced:,} credentials", changed)
    return report


def _rules(row: Row) -> list[str]:
    filled = [column for column in _MARKERS if row.get(column, "").strip("; ")]
    if len(filled) != 1:
        cause = "the row has several rules" if filled else "a pattern is empty"
        raise InvalidError(f"{cause}: fill in one of the columns {', '.join(_MARKERS)}")
    marker = _MARKERS[filled[0]]
    cell = row[filled[0]]
    # As in a credentials file, ; separates filters. In a pattern it may be part of the syntax.
    items = map(str.strip, cell.split(";")) if marker and ";" in cell else [cell]
    texts = (unescape_cell(item) for item in items if item)
    return [Verbatim(marker + text) if isinstance(text, Verbatim) else marker + text for text in texts]


def _with_all(added: list[tuple[Action, str]], rules: Rules) -> Rules:
    # Deny rules go last: added to an unrestricted list, one would keep everything else allowed.
    for action, rule in sorted(added, key=lambda entry: entry[1].startswith(DENY)):
        rules = with_pattern(rules, action, rule)
        check_rules(rules)
    return rules
