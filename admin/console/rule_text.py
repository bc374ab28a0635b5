"""Access rules as the console shows them: without the markers of their stored form."""

from admin.console.listing import Cell
from sluicemq.identity.filter_rules import DENY, WITHHOLD, split_rule

_MAX_ALLOWED = 5


def rule_text(rule: str) -> str:
    """A filter as it is; a pattern with its syntax, because the two can look alike."""
    if rule == WITHHOLD:
        return "any subscription; other topics are withheld"
    marker, text = split_rule(rule)
    return text if marker else f"{text} (RE2)"


def rules_cell(rules: list[str] | None) -> Cell:
    """The first rules that allow, and every rule that denies."""
    if rules is None:
        return Cell("everything")
    allowed = [rule_text(rule) for rule in rules if not rule.startswith((DENY, WITHHOLD))]
    more = [f"and {len(allowed) - _MAX_ALLOWED} more"] if len(allowed) > _MAX_ALLOWED else []
    denied = [f"denied: {rule_text(rule)}" for rule in rules if rule.startswith(DENY)]
    withheld = [rule_text(WITHHOLD)] if WITHHOLD in rules else []
    note = "\n".join(more + denied + withheld) or None
    if not allowed:
        return Cell("nothing", tone="warn", note=note, multiline=True)
    return Cell("\n".join(allowed[:_MAX_ALLOWED]), mono=True, note=note, multiline=True)
