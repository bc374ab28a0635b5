"""`sluicemq users`: manage the users of the web console and HTTP API."""

from __future__ import annotations

from typing import Annotated

import typer
from rich.table import Table

from admin.cli.cells import plain, point_in_time
from admin.cli.console import notify, out
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.secret_input import PasswordStdin, read_password
from identity.roles import Role

app = typer.Typer(
    help="Manage users of the web console and HTTP API. There is no default user or password.",
    no_args_is_help=True,
)

Name = Annotated[str, typer.Argument(help="The user's name.", show_default=False)]


@app.command("list")
def list_users(database: DatabaseUrl) -> None:
    """List all users."""
    with identity_database(database) as stored:
        listed = stored.users.list()
    table = Table("name", "role", "since")
    for user in listed:
        table.add_row(plain(user.name), user.role, point_in_time(user.created_at_ms))
    out.print(table)
    if not listed:
        notify("No users exist yet: create the first with `sluicemq users add NAME`.")


@app.command()
def add(
    name: Name,
    database: DatabaseUrl,
    role: Annotated[Role, typer.Option(help="The user's role.")] = Role.ADMINISTRATOR,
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
def role(name: Name, role: Annotated[Role, typer.Argument()], database: DatabaseUrl) -> None:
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
