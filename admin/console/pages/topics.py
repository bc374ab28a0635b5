"""The tree of topics under a filter, with their last values and rates."""

from typing import Any

from nicegui import ui

from admin.console.fields import text_field
from admin.console.listing import Action, Cell, Column, Listing, PageRequest, Row, time_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import counted, duration, rate, size

REFRESH_SECONDS = 2.0


@console_page("/topics", "Topics")
async def topics(view: View) -> None:
    """Watch the topics while the page is open."""
    page_head("Topics", "The retained topics, and every topic that has a message while this page is open.")
    opened: set[str] = set()
    watched = {"filter": view.query.get("filter", "#")}
    with ui.element("form").props("novalidate").classes("tools") as form:
        filter = text_field("Topic filter", watched["filter"], mono=True)
        ui.button("Watch").props("unelevated no-caps text-color=on-accent type=submit")
        paused = ui.checkbox("Pause")
    status = ui.label().classes("soft")

    async def fetch(request: PageRequest) -> tuple[int, list[Row]]:
        found = await view.calls.get(
            "/topic-tree",
            filter=watched["filter"],
            open=sorted(opened) or None,
            search=request.search or None,
            offset=request.offset,
            limit=request.limit,
        )
        status.set_text(_status(found))
        seconds = max(found["watched_seconds"], 1.0)
        return found["total"], [row | {"rate": row["messages"] / seconds} for row in found["items"]]

    async def toggle(row: Row) -> None:
        opened.symmetric_difference_update([row["path"]])
        await listing.refresh()

    async def watch() -> None:
        with view.showing_errors():  # an invalid filter leaves the present one in place
            await view.calls.get("/topic-tree", filter=filter.value or "#", limit=1)
            watched["filter"] = filter.value or "#"
            await listing.reload()

    async def refresh() -> None:
        if not paused.value:
            await listing.refresh()
            return
        with view.showing_errors():  # keeps the tree counting
            await view.calls.get("/topic-tree", filter=watched["filter"], limit=1)

    listing = Listing(
        view,
        "topics",
        fetch,
        (
            Column("Topic", _topic),
            Column("Last value", _value),
            Column("Age", lambda row: time_cell(row["last_at_ms"])),
            Column("Messages", lambda row: f"{row['messages']:,}", number=True),
            Column("Per second", lambda row: rate(row["rate"]), number=True),
        ),
        (
            Action("Open", toggle, applies=lambda row: row["has_children"] and not row["is_open"]),
            Action("Close", toggle, applies=lambda row: row["has_children"] and row["path"] in opened),
        ),
        empty="No retained message matches, and no message has arrived yet.",
        search="Search by topic",
    )
    form.on("submit.prevent", watch)
    await listing.refresh()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


def _topic(row: Row) -> Cell:
    note = counted(row["topics"], "topic") if row["has_children"] else None
    return Cell(row["path"] or "(empty level)", mono=True, note=note, indent=row["depth"])


def _value(row: Row) -> Cell | str:
    if row["size"] is None:
        return ""
    return Cell(row["value"], mono=True) if row["value"] else Cell(size(row["size"]), tone="quiet")


def _status(found: dict[str, Any]) -> str:
    sentences = [f"{counted(found['topics'], 'topic')}, watched for {duration(found['watched_seconds'])}."]
    if found["is_full"]:
        sentences.append("Further topics are left out: use a narrower filter.")
    if not found["shows_live_values"]:
        sentences.append("Values are those of retained messages; live values need the operator role.")
    return " ".join(sentences)
