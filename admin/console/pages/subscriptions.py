"""All subscriptions of the cluster."""

from nicegui import ui

from admin.console.fields import text_field
from admin.console.listing import Cell, Column, Listing, Row, paged
from admin.console.pages.client_subscriptions import options
from admin.console.pages.clients import client_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head

_KINDS: dict[str, str] = {
    "node": "direct",
    "device": "device queue",
    "app": "application topic",
}


@console_page("/subscriptions", "Subscriptions")
async def subscriptions(view: View) -> None:
    """List subscriptions, read-only."""
    page_head("Subscriptions", "All subscriptions in the cluster. Edit them on the client's page.")
    topic: ui.input
    listing = Listing(
        view,
        "subscriptions",
        paged(view, "/subscriptions", topic=lambda: topic.value or None),
        (
            Column("Filter", lambda row: Cell(row["filter"], mono=True), sort="filter"),
            Column("Client ID", lambda row: client_cell(row["client_id"]), sort="client_id"),
            Column("Share group", lambda row: row["share_group"] or ""),
            Column("QoS", lambda row: str(row["qos"]), sort="qos"),
            Column("Node", lambda row: row["node"] or "", sort="node"),
            Column("Delivery", _delivered),
            Column("Options", options),
        ),
        empty="No subscriptions.",
        search="Search by filter or client ID",
        by_tenant=True,
    )
    with listing.tools:
        topic = text_field("Matching topic", view.query.get("topic", ""))
        topic.props("clearable debounce=300").on_value_change(listing.reload)
        ui.button("Refresh", on_click=listing.refresh).props("outline no-caps")
    await listing.refresh()


def _delivered(row: Row) -> Cell:
    kind: str = row["kind"]
    return Cell(_KINDS.get(kind, kind), note=None if row["is_online"] else "the client is offline")
