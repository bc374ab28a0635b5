"""The route test page."""

from typing import Any

from nicegui import ui

from admin.console.fields import choice_field, text_field, typed
from admin.console.listing import Cell, Column, Listing, Row, from_rows
from admin.console.pages.client_subscriptions import QOS
from admin.console.pages.clients import client_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import heading, notice, page_head
from admin.formatting import counted, listed

_TARGETS = {
    "node": "direct", "persisted": "device queue", "application": "application topic",
    "shared": "share group", "application_share": "application share group",
}  # fmt: skip
_TONES = {"yes": "good", "later": "warn", "maybe": "warn", "no": "bad"}
_WHY = {
    "no_local": "it is the publisher and set No Local",
    "offline": "it is offline and the message would not be queued",
    "not_served": "the subscription has no route yet",
}


@console_page("/route-test", "Route test")
async def route_test(view: View) -> None:
    """Show which subscribers would receive a message."""
    page_head(
        "Route test",
        "Find who would receive a message on a topic, or why one client would not. Nothing is published.",
    )
    with ui.element("form").props("novalidate").classes("card").style("max-width: 720px; gap: 14px") as form:
        topic = text_field("Topic", view.query.get("topic", ""), required=True, mono=True)
        receiver = text_field(
            "Subscriber's client ID", view.query.get("client", ""), hint="Optional: would this client get it?"
        )
        with ui.element("div").classes("split"):
            qos = choice_field("QoS", QOS, "1")
            publisher = text_field("Publisher's client ID", hint="Optional")
        payload = text_field(
            "Payload", hint="Optional, for hooks. By default that of the latest message.", mono=True
        )
        with ui.element("div").classes("buttons"):
            ui.button("Test").props("unelevated no-caps text-color=on-accent type=submit")
    result = ui.element("div").props("aria-live=polite").style("display: grid; gap: 14px")

    async def test() -> None:
        with view.showing_errors():
            asked = {
                "topic": topic.value or "",
                "qos": int(qos.value or 0),
                "client_id": typed(publisher.value),
            }
            found = await view.calls.send("POST", "/route-test", asked)
            explanation = None
            if receiver.value:
                question = {
                    "client_id": receiver.value,
                    "publisher": asked["client_id"],
                    "payload": typed(payload.value),
                }
                explanation = await view.calls.send("POST", "/client/explain", asked | question)
            with result.clear():
                if explanation is not None:
                    _show_explanation(explanation)
                await _show(view, found)

    form.on("submit.prevent", test)


def _show_explanation(explanation: dict[str, Any]) -> None:
    heading(2, f"Would {explanation['client_id']} get it?")
    notice(explanation["sentence"], _TONES[explanation["outcome"]])
    for note in explanation["notes"]:
        ui.label(note).classes("soft")
    heading(2, "All subscriptions that match")


async def _show(view: View, found: dict[str, Any]) -> None:
    if not found["total"]:
        notice(f"No subscriber would receive a message on {found['topic']}.", "warn")
    else:
        notice(_summary(found), "good")
    if found["receivers"]:
        await _receivers(view, found["receivers"])
    for group in found["groups"]:
        heading(2, f"Share group {group['group']} of {group['filter']}")
        ui.label(f"One member receives it, chosen by {group['strategy'].replace('_', ' ')}.").classes("soft")
        await _receivers(view, group["members"])
    for excluded in found["left_out"]:
        notice(
            f"{excluded['client_id']} ({excluded['filter']}) is excluded: {_WHY.get(excluded['why'], excluded['why'])}."
        )


def _summary(found: dict[str, Any]) -> str:
    groups = found["total_groups"]
    clients = found["total"] - groups
    items = [counted(clients, "client")] if clients else []
    items += [counted(groups, "share group")] if groups else []
    return f"{listed(items)} would receive it{' (list truncated)' if found['is_cut'] else ''}."


async def _receivers(view: View, receivers: list[Row]) -> None:
    listing = Listing(
        view,
        "receivers",
        from_rows(receivers),
        (
            Column("Client ID", lambda row: client_cell(row["client_id"])),
            Column("Filter", lambda row: Cell(row["filter"], mono=True)),
            Column("QoS", lambda row: str(row["qos"])),
            Column(
                "Delivery",
                lambda row: Cell(str(_TARGETS.get(row["target"], row["target"])), note=row["kafka_topic"]),
            ),
            Column("Node", lambda row: row["node"] or ""),
            Column("Client", _presence),
        ),
        empty="No receivers.",
        search=None,
    )
    await listing.refresh()


def _presence(row: Row) -> Cell:
    note = None if row["is_in_table"] else "pending route, not yet confirmed in the route table"
    if row["is_connected"] is None:
        return Cell("unknown", note=note)
    return (
        Cell("Connected", tone="good", note=note)
        if row["is_connected"]
        else Cell("Offline", tone="quiet", note=note)
    )
