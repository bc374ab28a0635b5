"""The overview page: key figures, warnings and recent charts."""

from collections.abc import Sequence
from typing import Any

from nicegui import ui

from admin.cluster.disk import outlook, space
from admin.cluster.drops import amount
from admin.console.calls import ApiError
from admin.console.charts import Point, Series, lines
from admin.console.listing import Cell
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import Figures, chart_card, facts, heading, notice, page_head
from admin.formatting import counted, listed, rate, timestamp
from sluicemq.contracts.state_record import DiskState
from sluicemq.telemetry.escaping import printable

REFRESH_SECONDS = 5.0
"""Matches the gateways' reporting interval."""
ROUTER_STATES = {
    "running": ("Running", "good"),
    "rolling_over": ("Rolling over", "good"),
    "starting": ("Starting", "warn"),
    "waiting_for_kafka": ("Waiting for Kafka", "bad"),
    "failed": ("Failed", "bad"),
    "stopped": ("Stopped", "bad"),
    "restarting": ("Restarting", "bad"),
    "silent": ("Unresponsive", "bad"),
    "unknown": ("Unknown", "warn"),
    "standby": ("Standby", "quiet"),
    "superseded": ("Superseded", "warn"),
}
_LONG_WARNING = 120
"""Characters that a narrow window may cut off, so the list repeats even a single warning."""
_GAP_MS = 30_000
"""Samples further apart than this are not joined by a line."""


class _Warnings:
    """The worst problem, and a list of all that opens. Closed, its height does not depend on their number."""

    def __init__(self) -> None:
        with ui.element("div").classes("notices"):
            self._worst = ui.element("div").props("aria-live=polite").classes("worst-problem")
            # The browser keeps it open while its contents are replaced.
            with ui.element("details").classes("notice problems") as self._details:
                self._summary = ui.element("summary")
                self._list = ui.element("div")

    def show(self, worst: str, tone: str, groups: Sequence[dict[str, Any]] = ()) -> None:
        """Show one sentence, and the API's `warning_groups`."""
        count = sum(len(group["warnings"]) for group in groups)
        self._details.set_visibility(count > 1 or (count == 1 and len(worst) > _LONG_WARNING))
        for element in (self._worst, self._summary, self._list):
            element.clear()
        with self._worst:
            notice(worst, tone)
        with self._summary:
            causes = ", ".join(f"{group['cause']} ({len(group['warnings'])})" for group in groups)
            ui.label(f"{counted(count, 'warning')}: {causes}")
        with self._list:
            for group in groups:
                heading(2, group["cause"])
                for warning in group["warnings"]:
                    ui.label(warning)


@console_page("/", "Overview")
async def overview(view: View) -> None:
    """The home page, refreshed periodically."""
    page_head("Overview")
    warnings = _Warnings()
    figures = Figures(
        {
            "in": "Messages in",
            "out": "Messages out",
            "dropped": "Dropped",
            "connected": "Connected clients",
            "latency": "Router latency",
            "router": "Router",
        }
    )
    notices = ui.element("div").classes("notices")
    disk = ui.label().classes("soft")
    with ui.element("div").classes("grid"):
        charts = {
            name: chart_card(title, f"{title}, over the last 15 minutes") for name, title in _CHARTS.items()
        }
    drops = ui.element("section").classes("card")  # below the charts, which the first drop must not move
    drops.set_visibility(False)

    async def refresh() -> None:
        try:
            found = await view.calls.get("/overview")
            samples = await view.calls.get("/overview/recent")
        except ApiError as answer:
            if answer.is_logged_out:
                view.show_error(answer)
            warnings.show(sentence(answer.detail), "bad")
            return
        if found["warnings"]:
            warnings.show(found["warnings"][0], "warn", found["warning_groups"])
        elif found["security_warnings"]:
            warnings.show(found["security_warnings"][0], "warn", found["warning_groups"])
        else:
            warnings.show("No component reports a problem.", "good")
        _show_figures(figures, found)
        with notices.clear():
            for text in found["notices"]:
                notice(text, "warn")
        disk.set_text(_disk_line(DiskState(**found["disk"])) if found["disk"] else "")
        disk.set_visibility(bool(found["disk"]))
        _show_drops(drops, found["drops"], found["most_dropped"])
        for name, chart in charts.items():
            chart.options.update(_options(name, samples))
            chart.update()

    await refresh()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


_CHARTS = {
    "messages": "Messages per second",
    "sessions": "Sessions",
    "latency": "Router latency",
    "nodes": "Messages per second, by node",
}


def router_state(router: dict[str, Any]) -> tuple[str, str]:
    """The label and tone of the router, as `/router` or `/overview` describes it."""
    label, tone = ROUTER_STATES.get(router["state"], (router["state"], ""))
    return ("Failing", "bad") if router["failing"] and tone != "bad" else (label, tone)


def _show_figures(figures: Figures, found: dict[str, Any]) -> None:
    messages, sessions, router = (found[key] for key in ("messages", "sessions", "router"))
    figures.set("in", rate(messages["in_per_s"]), "per second")
    figures.set("out", rate(messages["out_per_s"]), "per second")
    figures.set("dropped", rate(messages["dropped_per_s"]), "per second")
    kept = "" if sessions["total"] is None else f"of {counted(sessions['total'], 'session')}"
    figures.set("connected", f"{sessions['connected']:,}", kept)
    if router["latency_p50_ms"] is None:
        figures.set("latency", "–", "not measured")
    else:
        figures.set("latency", f"{router['latency_p50_ms']:.1f} ms", f"p99 {router['latency_p99_ms']:.1f} ms")
    state, _ = router_state(router)
    standbys = sum(router["state"] == "standby" for router in found["routers"])
    figures.set("router", state, counted(standbys, "standby") if standbys else "no standby")


def _disk_line(disk: DiskState) -> str:
    return f"Kafka's disk: {space(disk)}; {outlook(disk)}."


def _show_drops(card: ui.element, drops: Sequence[dict[str, Any]], most: Sequence[dict[str, Any]]) -> None:
    card.clear()
    card.set_visibility(bool(drops))
    with card:
        heading(2, "Dropped since each component started")
        facts(
            (
                reason["description"],
                Cell(amount(reason["reason"], reason["count"]), note=listed(list(reason["by_name"]))),
            )
            for reason in drops
        )
        if most:
            heading(2, "Clients and share groups with the most drops").style("margin-top: 16px")
            facts(map(_most_dropped, most))


def _most_dropped(drops: dict[str, Any]) -> tuple[str, Cell]:
    note = f"{amount(drops['reason'], drops['count'])} dropped, last at {timestamp(drops['last_at_ms'])}"
    return drops["description"], Cell(printable(drops["name"]), note=note, mono=True)


def _options(name: str, samples: Sequence[dict[str, Any]]) -> dict[str, Any]:
    def line(label: str, *path: str) -> Series:
        return Series(label, _points(samples, path))

    match name:
        case "messages":
            return lines(
                [line(word.capitalize(), "messages", f"{word}_per_s") for word in ("in", "out", "dropped")]
            )
        case "sessions":
            return lines([line("Connected", "connected"), line("All", "sessions")], is_count=True)
        case "latency":
            return lines([line("p50", "latency_p50_ms"), line("p99", "latency_p99_ms")], unit="ms")
        case _:
            nodes = sorted({node for sample in samples for node in sample["in_per_s_by_node"]})
            return lines([line(f"{node} in", "in_per_s_by_node", node) for node in nodes])


def _points(samples: Sequence[dict[str, Any]], path: Sequence[str]) -> list[Point]:
    points: list[Point] = []
    for sample in samples:
        found: Any = sample
        for name in path:
            found = found.get(name)
        if points and sample["at_ms"] - points[-1][0] > _GAP_MS:
            points.append((points[-1][0] + 1, None))
        points.append((sample["at_ms"], found))
    return points
