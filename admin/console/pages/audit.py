"""The audit trail."""

from admin.console.listing import Cell, Column, Listing, paged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import assignments, timestamp


@console_page("/audit", "Audit trail")
async def audit(view: View) -> None:
    """List logins and changes, newest first."""
    page_head("Audit trail", "Logins, and changes made with the command line, the API and this console.")
    listing = Listing(
        view,
        "audit entries",
        paged(view, "/audit"),
        (
            Column("When", lambda row: timestamp(row["at_ms"])),
            Column("Who", lambda row: Cell(row["user"], note=f"{row['source']}, {row['address']}")),
            Column("What", lambda row: Cell(row["summary"], hint=row["action"])),
            Column("Details", lambda row: Cell(assignments(row["details"]), mono=True)),
        ),
        empty="Nothing has been recorded.",
    )
    await listing.refresh()
