"""Table cells for untrusted text such as client ids, user names and patterns."""

from collections.abc import Iterable
from datetime import UTC, datetime

from rich.text import Text

lazy from sluicemq.identity.answers import Rules
lazy from sluicemq.telemetry.escaping import printable


def plain(text: str | None) -> Text:
    """Literal text: no rich markup, and control and invisible characters escaped."""
    return Text(printable(text or ""))


def point_in_time(ms: int | None) -> Text:
    """A timestamp in UTC; empty for None."""
    if ms is None:
        return Text("")
    try:
        return Text(datetime.fromtimestamp(ms / 1000, UTC).strftime("%Y-%m-%d %H:%M:%SZ"))
    except OverflowError, ValueError:
        return Text(f"{ms} ms")


def patterns(listed: Iterable[str] | None) -> Text:
    """One pattern per line, or "(everything)" or "(nothing)"."""
    if listed is None:
        return Text("(everything)", style="dim")
    lines = [plain(pattern) for pattern in listed]
    return Text("\n").join(lines) if lines else Text("(nothing)", style="dim")


def both_lists(rules: Rules) -> tuple[Text, Text]:
    """The cells for the publish and subscribe rules."""
    return patterns(rules.publish), patterns(rules.subscribe)


def rules_fields(rules: Rules) -> dict[str, tuple[str, ...] | None]:
    """The rules for JSON output; None allows everything."""
    return {"publish": rules.publish, "subscribe": rules.subscribe}
