"""The overview page: key figures, warnings and recent charts."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.charts import Series, lines
from admin.console.recent import Recent
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import Figures, heading, notice, page_head
from admin.words import counted, listed, rate
from contracts.state_record import COORDINATOR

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
_RECENT = Recent()
_BY_NODE: dict[str, Recent] = {}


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
    with ui.element("div").classes("grid"):
        charts = {name: _chart(title) for name, title in _CHARTS.items()}

    async def refresh() -> None:
        problem = None
        try:
            found = await view.calls.get("/overview")
            nodes = await view.calls.get("/nodes")
        except ApiError as answer:
            if answer.is_logged_out:
                view.show_error(answer)
            problem = sentence(answer.detail)
        notices.clear()
        with notices:
            for text in [problem] if problem else [*found["warnings"], *found["security_warnings"]]:
                notice(text, "bad" if problem else "warn")
        if problem is None:
            _show_figures(figures, found)
            _note(found, nodes)
            for name, chart in charts.items():
                chart.options.update(_options(name))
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


def _note(found: dict[str, Any], nodes: Sequence[dict[str, Any]]) -> None:
    _RECENT.add(found)
    living = {
        node["node"]: node for node in nodes if node["state"] == "living" and node["role"] != COORDINATOR
    }
    for name in _BY_NODE.keys() - living.keys():
        del _BY_NODE[name]
    for name, node in living.items():
        _BY_NODE.setdefault(name, Recent()).add({**node, "at_ms": found["at_ms"]})


def _options(name: str) -> dict[str, Any]:
    match name:
        case "messages":
            return lines(
                [
                    Series("In", _RECENT.points("messages", "in_per_s")),
                    Series("Out", _RECENT.points("messages", "out_per_s")),
                    Series("Dropped", _RECENT.points("messages", "dropped_per_s")),
                ]
            )
        case "sessions":
            return lines(
                [
                    Series("Connected", _RECENT.points("sessions", "connected")),
                    Series("All", _RECENT.points("sessions", "total")),
                ]
            )
        case "latency":
            return lines(
                [
                    Series("p50", _RECENT.points("router", "latency_p50_ms")),
                    Series("p99", _RECENT.points("router", "latency_p99_ms")),
                ],
                unit="ms",
            )
        case _:
            points = {node: seen.points("messages", "in_per_s") for node, seen in sorted(_BY_NODE.items())}
            return lines([Series(f"{node} in", samples) for node, samples in points.items()])
