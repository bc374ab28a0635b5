"""The overview page: key figures, warnings and recent charts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.charts import Point, Series, lines
from admin.console.listing import Cell
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import Figures, facts, heading, notice, page_head
from admin.formatting import counted, listed, rate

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
_GAP_MS = 30_000
"""Samples further apart than this are not joined by a line."""


@console_page("/", "Overview")
async def overview(view: View) -> None:
    """The home page, refreshed periodically."""
    page_head("Overview")
    notices = ui.element("div").props("aria-live=polite").classes("notices")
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
    drops = ui.element("section").classes("card")
    drops.set_visibility(False)
    with ui.element("div").classes("grid"):
        charts = {name: _chart(title) for name, title in _CHARTS.items()}

    async def refresh() -> None:
        problem = None
        try:
            found = await view.calls.get("/overview")
            samples = await view.calls.get("/overview/recent")
        except ApiError as answer:
            if answer.is_logged_out:
                view.show_error(answer)
            problem = sentence(answer.detail)
        notices.clear()
        with notices:
            for text in [problem] if problem else [*found["warnings"], *found["security_warnings"]]:
                notice(text, "bad" if problem else "warn")
            if problem is None and not found["warnings"]:
                notice("No component reports a problem.", "good")
        if problem is None:
            _show_figures(figures, found)
            _show_drops(drops, found["drops"])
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


def _chart(title: str) -> ui.echart:
    with ui.element("section").classes("card"):
        heading(2, title)
        chart = ui.echart(lines([]), renderer="svg").classes("chart")
        chart.props["role"] = "img"
        chart.props["aria-label"] = f"Chart: {title}, over the last 15 minutes"
    return chart


def _show_figures(figures: Figures, found: dict[str, Any]) -> None:
    messages, sessions, router, nodes = (found[key] for key in ("messages", "sessions", "router", "nodes"))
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
    silent = f", {listed(nodes['silent'])} unresponsive" if nodes["silent"] else ""
    standbys = sum(one["state"] == "standby" for one in found["routers"])
    ready = f"{counted(standbys, 'standby')}, " if standbys else ""
    figures.set("router", state, f"{ready}{counted(nodes['living'], 'node')}{silent}")


def _show_drops(card: ui.element, drops: Sequence[dict[str, Any]]) -> None:
    card.clear()
    card.set_visibility(bool(drops))
    with card:
        heading(2, "Dropped since each component started")
        facts(
            (one["description"], Cell(f"{one['count']:,}", note=listed(list(one["by_name"]))))
            for one in drops
        )


def _options(name: str, samples: Sequence[dict[str, Any]]) -> dict[str, Any]:
    def line(label: str, *path: str) -> Series:
        return Series(label, _points(samples, path))

    match name:
        case "messages":
            return lines(
                [line(word.capitalize(), "messages", f"{word}_per_s") for word in ("in", "out", "dropped")]
            )
        case "sessions":
            return lines([line("Connected", "connected"), line("All", "sessions")])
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
