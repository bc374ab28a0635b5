"""`sluicemq users`: manage the users of the web console and HTTP API."""

from typing import Annotated

import typer

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.cli.secret_input import PasswordStdin, read_password
from sluicemq.identity.roles import UserRole
lazy from sluicemq.identity.users import User

app = typer.Typer(
    help="Manage users of the web console and HTTP API. There is no default user or password.",
    no_args_is_help=True,
)

Name = Annotated[str, typer.Argument(help="The user's name.", show_default=False)]


@app.command("list")
def list_users(
    database: DatabaseUrl, search: Search = "", limit: Limit = None, as_json: AsJson = False
) -> None:
    """List users by name."""
    listing: Listing[User] = Listing(
        ("name", "role", "since"),
        lambda user: (plain(user.name), plain(user.role), point_in_time(user.created_at_ms)),
        lambda user: {"name": user.name, "role": user.role, "created_at_ms": user.created_at_ms},
        "No users exist yet: create the first with `sluicemq users add NAME`.",
    )
    with identity_database(database) as stored:
        listing.print(stored.users.list(), search, limit, as_json=as_json)


@app.command()
def add(
    name: Name,
    database: DatabaseUrl,
    role: Annotated[UserRole, typer.Option(help="The user's role.")] = UserRole.ADMINISTRATOR,
    password_stdin: PasswordStdin = False,
) -> None:
    """Add a user. Prompts for the password."""
    with identity_database(database) as stored:
        is_first = stored.users.count() == 0
        if is_first:
            notify(f"{name} will be the first user of this database, and may add others.")
        stored.users.add(name, read_password(from_stdin=password_stdin), role)
    notify(f"Added {name}")


@app.command()
def password(name: Name, database: DatabaseUrl, password_stdin: PasswordStdin = False) -> None:
    """Change a user's password. Prompts for the new one."""
    with identity_database(database) as stored:
        stored.users.set_password(name, read_password(from_stdin=password_stdin))
    notify(f"Changed the password of {name}")


@app.command()
def role(name: Name, role: Annotated[UserRole, typer.Argument()], database: DatabaseUrl) -> None:
    """Change a user's role."""
    with identity_database(database) as stored:
        stored.users.set_role(name, role)
    notify(f"Changed the role of {name} to {role}")


@app.command()
def remove(name: Name, database: DatabaseUrl) -> None:
    """Remove a user."""
    with identity_database(database) as stored:
        stored.users.remove(name, even_last=True)
        left = stored.users.count()
    notify(f"Removed {name}{'' if left else '; no users remain, so nobody can log in'}")
