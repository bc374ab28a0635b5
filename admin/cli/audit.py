"""`sluicemq audit`: list the audit trail."""

from dataclasses import asdict

import typer

from admin.cli.cells import plain, point_in_time
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.listing import AsJson, Limit, Listing, Search
lazy from admin.formatting import assignments
lazy from sluicemq.identity.audit import AuditEntry

app = typer.Typer(help="Show administrators' logins and changes.", no_args_is_help=True)


@app.command("list")
def list_entries(
    database: DatabaseUrl, search: Search = "", limit: Limit = None, as_json: AsJson = False
) -> None:
    """List the audit trail, newest first."""
    listing: Listing[AuditEntry] = Listing(
        ("when", "who", "through", "from", "what", "action", "details"),
        lambda entry: (
            point_in_time(entry.at_ms),
            *map(
                plain,
                (
                    entry.user,
                    entry.source,
                    entry.address,
                    entry.summary,
                    entry.action,
                    assignments(entry.details),
                ),
            ),
        ),
        asdict,
        "Nothing has been recorded.",
    )
    with identity_database(database) as stored:
        listing.print(stored.audit.entries(), search, limit, as_json=as_json)
