"""A client's page: state, subscriptions and actions."""

from typing import Any
from urllib.parse import quote

from nicegui import ui

from admin.console.listing import Cell
from admin.console.pages.blocked import block_dialog
from admin.console.pages.client_actions import clear_session, disconnect, hand_over
from admin.console.pages.client_activity import show_activity
from admin.console.pages.client_subscriptions import ClientSubscriptions
from admin.console.pages.clients import STATES
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import card, facts, link, page_head
from admin.formatting import counted, exact_duration, timestamp

REFRESH_SECONDS = 5.0
_STORED_PROVIDERS = ("basic", "scram", "x509")
"""Those whose credentials are in the identity database."""


@console_page("/client", "Client")
async def client(view: View) -> None:
    """The page of the client that `?id=` names."""
    client_id = view.query.get("id", "")
    buttons = page_head(client_id)
    content = ui.element("div").style("display: grid; gap: 14px")
    activity = ui.element("div").classes("grid")
    offered: list[bool] = []

    async def refresh() -> None:
        with view.showing_errors():
            found = await view.calls.get("/client", client_id=client_id)
            with content.clear():
                _show(view, found)
            if view.may_change and offered != [found["is_connected"]]:
                offered[:] = [found["is_connected"]]
                with buttons.clear():
                    _show_actions(view, found, refresh)

    await refresh()
    subscriptions = ClientSubscriptions(view, client_id)
    await subscriptions.refresh()
    ui.timer(REFRESH_SECONDS, refresh, immediate=False)
    ui.timer(REFRESH_SECONDS, lambda: show_activity(view, client_id, activity))


def _show_actions(view: View, found: dict[str, Any], refresh: Any) -> None:
    client_id = found["client_id"]

    async def gone() -> None:
        ui.navigate.to("/clients")

    def block() -> None:
        block_dialog(view, "client-id", client_id, None)

    if found["is_connected"]:
        ui.button("Disconnect", on_click=lambda: disconnect(view, client_id, refresh)).props(
            "outline no-caps"
        )
    if found["is_persistent"] and found["credentials"]:
        ui.button("Hand over", on_click=lambda: hand_over(view, client_id, refresh)).props("outline no-caps")
    ui.button("Block", on_click=block).props("outline no-caps")
    ui.button("Clear session", on_click=lambda: clear_session(view, client_id, gone)).props("outline no-caps")


def _show(view: View, found: dict[str, Any]) -> None:
    with ui.element("section").classes("card"):
        state, tone = STATES[found["state"]]
        with ui.element("div"):
            ui.label(state).classes(f"chip chip-{tone}")
        ui.label(found["explanation"]).classes("saying")
        with ui.element("div").classes("buttons").style("gap: 18px"):
            name = quote(found["client_id"], safe="")
            link("Why does it get nothing?", f"/route-test?client={name}")
            if view.may_change:
                link("Trace this client", f"/trace?client={name}")
    with ui.element("div").classes("grid"):
        with card("Connection"):
            facts(_connection(found))
        with card("Session"):
            facts(_session(found))


def _connection(found: dict[str, Any]) -> list[tuple[str, Cell | str]]:
    node = found["node"] or ""
    return [
        ("Node", Cell(node, href=f"/node?name={node}") if node else ""),
        ("Address", found["address"] or ""),
        ("User name", found["user_name"] or ""),
        ("Credentials", _credentials(found["credentials"])),
        ("Verified name", found["subject"] or ""),
        ("Protocol", f"MQTT {found['protocol_name']}"),
        ("Keep alive", exact_duration(found["keep_alive"]) if found["keep_alive"] else "off"),
        ("Connected", timestamp(found["connected_at_ms"])),
        ("Disconnected", "" if found["is_connected"] else timestamp(found["disconnected_at_ms"])),
    ]


def _credentials(credentials: str | None) -> Cell | str:
    if credentials is None:
        return "none recorded"
    provider, _, name = credentials.partition(":")
    if provider in _STORED_PROVIDERS:
        return Cell(name, href=f"/credentials?search={quote(name, safe='')}", note=f"{provider} provider")
    return Cell(name or provider, note=f"{provider} provider" if name else None)


def _session(found: dict[str, Any]) -> list[tuple[str, Cell | str]]:
    expiry = found["expiry_seconds"]
    if expiry is None:
        kept = "never"
    elif expiry:
        kept = f"{exact_duration(expiry)} after disconnect"
    else:
        kept = "on disconnect"
    content: list[tuple[str, Cell | str]] = [
        ("Type", found["client_type"].capitalize()),
        ("Session expiry", kept),
        ("Expires", timestamp(found["expires_at_ms"])),
        ("Clean start", "yes" if found["clean_start"] else "no"),
    ]
    messages = found["messages"]
    if messages and messages["kind"] == "device":
        stored = messages["stored"]
        content.append(
            ("Queued messages", Cell("unknown" if stored is None else f"{stored:,}", note=messages["detail"]))
        )
        if messages["released"]:
            content.append(("Awaiting PUBCOMP", counted(messages["released"], "QoS 2 message")))
    elif messages:
        lag = messages["lag"]
        content.append(
            ("Queued messages", Cell("unknown" if lag is None else f"{lag:,}", note=messages["detail"]))
        )
        content.append(("Kafka topic", Cell(messages["kafka_topic"], mono=True)))
    will = found["will"]
    if will:
        after = f", delayed by {exact_duration(will['delay_seconds'])}" if will["delay_seconds"] else ""
        size = counted(will["payload_size"], "byte")
        content.append(("Will", Cell(will["topic"], mono=True, note=f"QoS {will['qos']}, {size}{after}")))
    return content
