"""`sluicemq unauthorized`: clients rejected in the last three days."""

from dataclasses import asdict
from typing import Annotated

import typer
from rich.text import Text

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.listing import AsJson, Listing, Search
from admin.errors import AdminError
lazy from sluicemq.identity.unauthorized import Unauthorized

app = typer.Typer(help="List rejected clients and the reasons.", no_args_is_help=True)


@app.command("list")
def list_unauthorized(
    database: DatabaseUrl,
    limit: Annotated[int, typer.Option(min=1, help="Maximum number of clients, newest first.")] = 100,
    search: Search = "",
    as_json: AsJson = False,
) -> None:
    """List recently rejected clients, with their last attempt and number of attempts."""
    listing = Listing(("client id", "address", "user name", "reason", "last", "attempts"), _cells, asdict)
    with identity_database(database) as stored:
        listing.print(stored.unauthorized.list(), search, limit, as_json=as_json)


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


def _cells(client: Unauthorized) -> tuple[Text, ...]:
    texts = (client.client_id, client.address, client.username, client.reason)
    return *map(plain, texts), point_in_time(client.at_ms), plain(str(client.attempts))
