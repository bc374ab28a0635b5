"""The routers, and the active one's query and route table."""

from typing import Any

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.dialogs import confirm_removal
from admin.console.listing import Action, Cell, Column, Listing, Row, unpaged
from admin.console.pages.overview import router_state
from admin.console.shell import console_page
from admin.console.view import View, sentence
from admin.console.widgets import card, facts, notice, page_head
from admin.formatting import ago, counted, duration, listed, timestamp
from sluicemq.contracts.wall_clock import epoch_ms

REFRESH_SECONDS = 5.0


@console_page("/router", "Router")
async def router(view: View) -> None:
    """The router's query."""
    page_head("Router", "The Spark query that routes messages to subscribers.")
    routers = _routers(view)
    content = ui.element("div").style("display: grid; gap: 14px")

    async def refresh() -> None:
        await routers.refresh()
        with view.showing_errors():
            found = await view.calls.get("/router")
            with content.clear():
                _show_router(found)

    await refresh()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


def _routers(view: View) -> Listing:
    def forget(row: Row) -> None:
        confirm_removal(
            view,
            f"Forget {row['router_id']}?",
            "It reappears in the list if it restarts.",
            f"/routers/{encode_name(row['router_id'])}",
            listing.refresh,
            verb="Forget",
        )

    listing: Listing = Listing(
        view,
        "routers",
        unpaged(view, "/routers", "router_id"),
        (
            Column("Router", lambda row: row["router_id"]),
            Column("State", _instance_state),
            Column("Takeovers", lambda row: f"{row['takeovers']:,}", number=True),
            Column("Version", lambda row: row["version"]),
            Column("Started", lambda row: ago(row["started_at_ms"], epoch_ms())),
        ),
        (Action("Forget", forget, danger=True, applies=_is_retired),) if view.may_change else (),
        empty="No router has reported yet.",
        search=None,
    )
    return listing


def _is_retired(row: Row) -> bool:
    return row["state"] in ("silent", "stopped", "failed")


def _instance_state(row: Row) -> Cell:
    state, tone = router_state(dict(row))
    if row["is_active"]:
        return Cell("Active", tone=tone, note=None if tone == "good" else state.lower())
    return Cell(state, tone=tone)


def _show_router(found: dict[str, Any]) -> None:
    now_ms = epoch_ms()
    state, tone = router_state(found)
    for check in found["failing"]:
        notice(sentence(check["reason"]), "bad")
    if found["last_failure"]:
        notice(f"Last failure: {found['last_failure']}", "warn")
    with ui.element("div").classes("grid"):
        with card("Query"):
            facts(
                [
                    ("State", Cell(state, tone=tone, note=_last_report(found))),
                    ("Latency", _latency(found)),
                    ("Backlog", "" if found["backlog"] is None else counted(found["backlog"], "record")),
                    ("Generation", _generation(found, now_ms)),
                    ("Rollovers", Cell(f"{found['rollovers']:,}", note=_rollovers(found))),
                    ("Restarts", f"{found['restarts']:,}"),
                    ("Trigger", found["trigger"] or ""),
                    ("Filter shapes", "" if found["shapes"] is None else str(found["shapes"])),
                    ("Version", found["version"] or ""),
                    ("Started", timestamp(found["started_at_ms"])),
                    ("Quarantined topics", listed([str(topic) for topic in found["quarantine"]])),
                    ("Missing Kafka topics", listed([str(topic) for topic in found["missing"]])),
                ]
            )
        with card("Route table"):
            ui.label("The router's offset in each partition of the subscription log.").classes("soft")
            facts(
                [
                    (f"Partition {partition['partition']}", _table_version(partition))
                    for partition in found["table"]
                ]
            )


def _generation(found: dict[str, Any], now_ms: int) -> Cell:
    if found["generation"] is None:
        return Cell("")
    return Cell(str(found["generation"]), note=f"started {ago(found['generation_started_at_ms'], now_ms)}")


def _last_report(found: dict[str, Any]) -> str | None:
    return None if found["seen_ms_ago"] is None else f"reported {duration(found['seen_ms_ago'] / 1000)} ago"


def _latency(found: dict[str, Any]) -> str:
    if found["latency_p50_ms"] is None:
        return "not measured"
    return f"p50 {found['latency_p50_ms']:.1f} ms, p99 {found['latency_p99_ms']:.1f} ms"


def _rollovers(found: dict[str, Any]) -> str | None:
    if not found["last_rollover_ms"]:
        return None
    return (
        f"the last took {found['last_rollover_ms'] / 1000:.1f} s, {found['postponed_rollovers']:,} postponed"
    )


def _table_version(partition: dict[str, Any]) -> str:
    if partition["version"] is None or partition["end"] is None:
        return "unknown"
    behind = partition["end"] - partition["version"]
    return (
        f"{partition['version']:,} of {partition['end']:,}"
        if behind > 0
        else f"{partition['end']:,} (up to date)"
    )
