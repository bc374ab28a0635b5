"""Admin users."""

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.dialogs import confirm_removal, form_dialog
from admin.console.fields import choice_field, text_field, typed
from admin.console.listing import Action, Cell, Column, Listing, Row, unpaged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head, primary_button
from admin.formatting import timestamp

ROLES = {
    "viewer": "Viewer: read-only",
    "operator": "Operator: manages clients",
    "administrator": "Administrator: also manages users and providers",
}


@console_page("/users", "Users")
async def users(view: View) -> None:
    """All users."""
    buttons = page_head("Users", "Console and API users. Role changes apply immediately.")

    def change(row: Row) -> None:
        form: dict[str, ui.input | ui.select] = {}

        def fill() -> None:
            form["role"] = choice_field("Role", ROLES, row["role"])
            form["password"] = text_field(
                "New password",
                password=True,
                complete="new-password",
                hint="Leave empty to keep it. A new password logs the user out.",
            )

        async def submit() -> None:
            given = {"role": form["role"].value, "password": typed(str(form["password"].value or ""))}
            await view.calls.send(
                "PATCH", f"/users/{encode_name(row['name'])}", given, revision=row["revision"]
            )
            await listing.refresh()

        form_dialog(f"Change {row['name']}", "Save", fill, submit)

    def add() -> None:
        form: dict[str, ui.input | ui.select] = {}

        def fill() -> None:
            form["name"] = text_field("Name", required=True)
            form["role"] = choice_field("Role", ROLES, "viewer")
            form["password"] = text_field("Password", password=True, complete="new-password", required=True)

        async def submit() -> None:
            await view.calls.send("POST", "/users", {name: field.value or "" for name, field in form.items()})
            await listing.refresh()

        form_dialog("New user", "Create", fill, submit)

    def remove(row: Row) -> None:
        confirm_removal(
            view,
            f"Remove {row['name']}?",
            "The user is logged out and their tokens are revoked.",
            f"/users/{encode_name(row['name'])}",
            listing.refresh,
        )

    with buttons:
        primary_button("New user", add)
    listing = Listing(
        view,
        "users",
        unpaged(view, "/users", "name"),
        (
            Column(
                "Name",
                lambda row: Cell(row["name"], note="you" if row["name"] == view.session.user else None),
            ),
            Column("Role", lambda row: row["role"].capitalize()),
            Column("Created", lambda row: timestamp(row["created_at_ms"])),
        ),
        (Action("Change", change), Action("Remove", remove, danger=True)),
        empty="No users.",
        search=None,
    )
    await listing.refresh()
