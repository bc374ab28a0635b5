"""`sluicemq unauthorized`: clients rejected in the last three days."""

from __future__ import annotations

from typing import Annotated

import typer
from rich.table import Table

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify, out
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.errors import AdminError

app = typer.Typer(help="List rejected clients and the reasons.", no_args_is_help=True)


@app.command("list")
def list_unauthorized(
    database: DatabaseUrl,
    limit: Annotated[int, typer.Option(min=1, help="Maximum number of clients, newest first.")] = 100,
) -> None:
    """List recently rejected clients, with their last attempt and number of attempts."""
    with identity_database(database) as stored:
        listed = stored.unauthorized.list(limit)
    table = Table("client id", "address", "user name", "reason", "last", "attempts")
    for one in listed:
        table.add_row(
            plain(one.client_id), plain(one.address), plain(one.username), plain(one.reason),
            point_in_time(one.at_ms), str(one.attempts),
        )  # fmt: skip
    out.print(table)


@app.command()
def remove(
    client_id: Annotated[str, typer.Argument(help="The client id to remove.", show_default=False)],
    database: DatabaseUrl,
) -> None:
    """Remove a client from the list. It reappears if it is rejected again."""
    with identity_database(database) as stored:
        if not stored.unauthorized.remove(client_id):
            raise AdminError(f"{client_id} is not on the list: `sluicemq unauthorized list` shows it.")
    notify(f"Removed {client_id} from the list")


@app.command()
def clear(database: DatabaseUrl) -> None:
    """Empty the list."""
    with identity_database(database) as stored:
        notify(f"Removed {stored.unauthorized.clear()} from the list")
