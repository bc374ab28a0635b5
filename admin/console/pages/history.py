"""Charts of gateway counters from the statistics store."""

from collections import defaultdict
from typing import Any

from nicegui import ui

from admin.console.charts import Point, Series, lines
from admin.console.fields import choice_field
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import chart_card, page_head
from sluicemq.contracts.wall_clock import epoch_ms

_SPANS = {
    "3600": "Last hour",
    "21600": "Last 6 hours",
    "86400": "Last day",
    "604800": "Last week",
}
_CHARTS: tuple[tuple[str, dict[str, str]], ...] = (
    ("Messages", {"publishes": "In", "deliveries": "Out"}),
    (
        "Dropped",
        {
            "dropped_publishes": "Kafka stalled",
            "dropped_slow": "Slow client",
            "dropped_over_rate": "Rate limited",
            "dropped_large": "Too large",
            "dropped_expired": "Expired",
            "dropped_unsubscribed": "Unsubscribed",
            "dropped_disconnected": "Disconnected",
            "shared_dropped": "Shared",
        },
    ),
    ("Connections", {"connects": "Accepted", "refused": "Rejected", "unauthorized": "Unauthorized"}),
    (
        "Disconnects",
        {"takeovers": "Taken over", "protocol_errors": "Protocol error", "disconnected_slow": "Slow"},
    ),
)
_ALL = ""


@console_page("/history", "History")
async def history(view: View) -> None:
    """Chart the selected time range and node."""
    page_head("History", "Message and connection rates from the statistics store.")
    known = await view.calls.get("/statistics/counters")
    with ui.element("div").classes("tools"):
        span = choice_field("Time range", _SPANS, "3600")
        node = choice_field("Node", {_ALL: "All nodes", **{name: name for name in known["nodes"]}}, _ALL)
    with ui.element("div").classes("grid"):
        charts = {title: chart_card(f"{title} per second", f"{title}, per second") for title, _ in _CHARTS}

    async def show() -> None:
        with view.showing_errors():
            now_ms = epoch_ms()
            query = {
                "from": now_ms - int(span.value or 3600) * 1000,
                "to": now_ms,
                "node": node.value or None,
            }
            for title, counters in _CHARTS:
                found = await view.calls.get("/statistics", counter=list(counters), **query)
                charts[title].options.update(lines(_total_rates(found, counters)))
                charts[title].update()

    span.on_value_change(show)
    node.on_value_change(show)
    await show()


def _total_rates(found: dict[str, Any], counters: dict[str, str]) -> list[Series]:
    """Each counter's increase per second, summed over nodes."""
    seconds = found["step_ms"] / 1000
    sums: dict[str, defaultdict[int, float]] = {counter: defaultdict(float) for counter in counters}
    for series in found["series"]:
        for at_ms, _, increase in series["points"]:
            sums[series["counter"]][at_ms] += increase / seconds
    return [Series(counters[counter], _rounded(steps)) for counter, steps in sums.items()]


def _rounded(steps: dict[int, float]) -> list[Point]:
    return [(at_ms, round(value, 2)) for at_ms, value in sorted(steps.items())]
