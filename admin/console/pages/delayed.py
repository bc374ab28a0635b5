"""The messages that wait to be published."""

from nicegui import ui

from admin.console.dialogs import confirm_removal
from admin.console.listing import Action, Cell, Column, Listing, Row, paged
from admin.console.pages.clients import client_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import duration, size, timestamp
from sluicemq.contracts.wall_clock import epoch_ms

REFRESH_SECONDS = 5.0


@console_page("/delayed", "Delayed messages")
async def delayed(view: View) -> None:
    """List delayed messages, soonest first."""
    page_head("Delayed messages", "Messages sent to $delayed/SECONDS/TOPIC wait here until they are due.")

    def cancel(row: Row) -> None:
        confirm_removal(
            view,
            f"Cancel the delayed message on {row['topic']}?",
            f"It is due at {timestamp(row['due_at_ms'])}. Its publisher is not notified.",
            "/delayed/message",
            listing.refresh,
            verb="Do not publish",
            topic=row["topic"],
            id=row["id"],
        )

    listing = Listing(
        view,
        "delayed messages",
        paged(view, "/delayed"),
        (
            Column("Topic", lambda row: Cell(row["topic"], mono=True)),
            Column("Due", _due),
            Column("Size", lambda row: size(row["size"]), number=True),
            Column("QoS", lambda row: str(row["qos"])),
            Column("Retain", lambda row: "yes" if row["retain"] else "no"),
            Column("Publisher", lambda row: client_cell(row["client_id"]) if row["client_id"] else ""),
        ),
        (Action("Cancel", cancel, danger=True),) if view.may_change else (),
        empty="No delayed messages.",
        search="Search by topic",
        by_tenant=True,
    )
    await listing.refresh()
    ui.timer(REFRESH_SECONDS, listing.refresh, immediate=False)


def _due(row: Row) -> Cell:
    seconds = (row["due_at_ms"] - epoch_ms()) / 1000
    return Cell(f"in {duration(seconds)}" if seconds >= 1 else "now", note=timestamp(row["due_at_ms"]))
