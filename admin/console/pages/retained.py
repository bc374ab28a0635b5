"""List, read and delete retained messages."""

from nicegui import ui

from admin.console.dialogs import confirm_removal
from admin.console.fields import text_field
from admin.console.listing import Action, Cell, Column, Listing, Row, paged, time_cell
from admin.console.pages.clients import client_cell
from admin.console.pages.message_dialog import show_message
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import size, timestamp


@console_page("/retained", "Retained messages")
async def retained(view: View) -> None:
    """List retained messages."""
    buttons = page_head("Retained messages", "Each topic's retained message is sent to new subscribers.")
    matching: ui.input
    system: ui.checkbox

    def wants_system() -> bool:
        return bool(system.value) or (matching.value or "").startswith("$SYS")

    async def read(row: Row) -> None:
        with view.showing_errors():
            message = await view.calls.get("/retained/message", topic=row["topic"])
            show_message(f"Retained message of {row['topic']}", message)

    def delete(row: Row) -> None:
        confirm_removal(
            view,
            f"Delete the retained message of {row['topic']}?",
            "New subscribers will no longer receive it.",
            "/retained/message",
            listing.refresh,
            verb="Delete",
            topic=row["topic"],
        )

    if view.may_change:
        with buttons:
            ui.button("Publish", on_click=lambda: ui.navigate.to("/publish?retain=1")).props(
                "outline no-caps"
            )
    listing = Listing(
        view,
        "retained messages",
        paged(view, "/retained", filter=lambda: matching.value or None, system=wants_system, preview=True),
        (
            Column("Topic", lambda row: Cell(row["topic"], mono=True), sort="topic"),
            Column("Payload", lambda row: Cell(row["preview"] or "", mono=True)),
            Column("Size", lambda row: size(row["size"]), number=True, sort="size"),
            Column("QoS", lambda row: str(row["qos"])),
            Column("Published", lambda row: time_cell(row["published_at_ms"]), sort="published_at_ms"),
            Column("Publisher", lambda row: client_cell(row["client_id"]) if row["client_id"] else ""),
            Column("Expires", lambda row: timestamp(row["expires_at_ms"])),
        ),
        (Action("Read", read), *((Action("Delete", delete, danger=True),) if view.may_change else ())),
        empty="No retained messages.",
        search="Search by topic",
        by_tenant=True,
    )
    with listing.tools:
        matching = text_field("Topic filter", mono=True)
        matching.props("clearable debounce=300").on_value_change(listing.reload)
        system = ui.checkbox("Show $SYS", on_change=listing.reload)
        ui.button("Refresh", on_click=listing.refresh).props("outline no-caps")
    await listing.refresh()
