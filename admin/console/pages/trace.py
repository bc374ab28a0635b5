"""Follows messages live through gateways, Kafka and the router."""

from typing import Any

from nicegui import ui

from admin.console.fields import choice_field, text_field, typed
from admin.console.listing import Cell, Column, Listing, Row, from_rows
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import notice, page_head
from admin.formatting import counted, timestamp

REFRESH_SECONDS = 1.0
_DURATIONS = {"60": "1 minute", "300": "5 minutes", "3600": "1 hour"}
_TONES = {"acknowledged": "good", "queued": "warn"}


@console_page("/trace", "Trace")
async def trace(view: View) -> None:
    """Start a trace, and show its steps as they arrive."""
    page_head(
        "Trace",
        "Follow a client from CONNECT to its end, or each step of new messages up to their acknowledgements.",
    )
    if not view.may_change:
        notice("Starting a trace needs the operator role.")
        return
    with ui.element("form").props("novalidate").classes("card").style("max-width: 720px; gap: 14px") as form:
        with ui.element("div").classes("split"):
            filter = text_field("Topic filter", view.query.get("filter", ""), mono=True)
            client_id = text_field("Client ID", view.query.get("client", ""))
        seconds = choice_field("Duration", _DURATIONS, "300")
        with ui.element("div").classes("buttons"):
            start_button = ui.button("Start").props("unelevated no-caps text-color=on-accent type=submit")
            stop_button = ui.button("Stop").props("outline no-caps")
    status = ui.label().classes("soft").props("role=status")
    report: dict[str, Any] = {"is_running": False, "messages": [], "omitted_steps": 0}
    rows: list[Row] = []
    columns = (
        Column("Message", _message),
        Column("After", lambda row: f"{row['after_ms']:,.1f} ms", number=True),
        Column("Step", _step),
        Column("Details", lambda row: row["description"]),
    )
    listing = Listing(view, "trace steps", from_rows(rows), columns, empty="No steps yet.", search=None)

    async def show() -> None:
        start_button.set_enabled(not report["is_running"])
        stop_button.set_enabled(report["is_running"])
        status.set_text(_status(report))
        rows[:] = [row for message in report["messages"] for row in _rows(message)]
        await listing.refresh()

    async def start() -> None:
        wanted = {
            "filter": typed(filter.value),
            "client_id": typed(client_id.value),
            "seconds": int(seconds.value),
        }
        with view.showing_errors():
            report.update(await view.calls.send("POST", "/traces", wanted))
            await show()

    async def stop() -> None:
        if report["is_running"]:
            with view.showing_errors():
                await view.calls.send("DELETE", f"/traces/{report['id']}")

    async def refresh() -> None:
        if report["is_running"]:
            with view.showing_errors():
                report.update(await view.calls.get(f"/traces/{report['id']}"))
                await show()

    form.on("submit.prevent", start)
    stop_button.on_click(stop)
    ui.context.client.on_delete(stop)
    await show()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)


def _rows(message: dict[str, Any]) -> list[Row]:
    first, *others = message["steps"]
    return [first | {"message": message}, *others]


def _message(row: Row) -> Cell | str:
    if not (message := row.get("message")):
        return ""
    more = f", {counted(message['more_steps'], 'step')} not shown" if message["more_steps"] else ""
    return Cell(message["topic"], mono=True, note=f"{timestamp(message['at_ms'])}{more}")


def _step(row: Row) -> Cell:
    name = row["step"]
    tone = "bad" if row["is_failure"] else _TONES.get(name, "quiet")
    return Cell("Rejected" if name == "refused" else name.capitalize(), tone=tone)


def _status(report: dict[str, Any]) -> str:
    if "id" not in report:
        return "Give a topic filter, a client ID or both. Payloads are never shown."
    state = "Tracing; newest messages first." if report["is_running"] else "The trace has ended."
    omitted = report["omitted_steps"]
    return f"{state} Gateways omitted {counted(omitted, 'step')}: too many per second." if omitted else state
