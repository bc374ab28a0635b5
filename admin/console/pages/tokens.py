"""API tokens."""

from nicegui import ui

from admin.api.path_names import encode_name
from admin.api.routes.users import MAX_TOKEN_DAYS
from admin.console.dialogs import confirm_removal, form_dialog
from admin.console.fields import number_field, text_field
from admin.console.listing import Action, Column, Listing, Row, expiry_cell, unpaged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head, primary_button
from admin.formatting import timestamp


@console_page("/tokens", "Tokens")
async def tokens(view: View) -> None:
    """List the user's tokens, or all tokens for an administrator."""
    buttons = page_head(
        "Tokens",
        "Send an API token as <code>Authorization: Bearer</code>. A token has its user's role, and is shown once.",
    )

    def make() -> None:
        form: dict[str, ui.input | ui.number] = {}

        def fill() -> None:
            form["name"] = text_field("Name", required=True, hint="For example, the program that uses it")
            form["days"] = number_field("Lifetime (days)", 90, low=1, high=MAX_TOKEN_DAYS)

        async def submit() -> None:
            days = form["days"].value
            given = {"name": form["name"].value or "", "days": int(days) if days else 0}
            made = await view.calls.send("POST", "/tokens", given)
            await listing.refresh()
            _show(made["name"], made["token"])

        form_dialog("New token", "Create", fill, submit)

    def remove(row: Row) -> None:
        confirm_removal(
            view,
            f"Remove {row['name']}?",
            "Requests with this token will be rejected.",
            f"/tokens/{encode_name(row['user'])}/{encode_name(row['name'])}",
            listing.refresh,
        )

    with buttons:
        primary_button("New token", make)
    listing = Listing(
        view,
        "tokens",
        unpaged(view, "/tokens", "name", "user"),
        (
            Column("Name", lambda row: row["name"]),
            Column("User", lambda row: row["user"]),
            Column("Created", lambda row: timestamp(row["created_at_ms"])),
            Column("Expires", lambda row: expiry_cell(row["expires_at_ms"])),
        ),
        (Action("Remove", remove, danger=True),),
        empty="There are no tokens.",
        search="Search by name or user",
    )
    await listing.refresh()


def _show(name: str, token: str) -> None:
    with (
        ui.dialog().props('persistent aria-label="Token"') as dialog,
        ui.element("div").classes("form"),
        ui.element("div"),
    ):
        with ui.element("h2"):
            ui.label(f"Token {name}")
        with ui.element("div").style("display: flex; flex-direction: column; gap: 14px; margin-top: 14px"):
            ui.label("Copy it now: it is not shown again.")
            ui.label(token).classes("secret").props("tabindex=0")
            with ui.element("div").classes("buttons"):
                primary_button("Done", dialog.close)
    dialog.open()
