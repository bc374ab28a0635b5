"""The pages for blocked and unauthorized clients."""

import time
from http import HTTPStatus

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.dialogs import confirm, confirm_removal, form_dialog
from admin.console.fields import choice_field, text_field
from admin.console.listing import Action, Cell, Column, Listing, Row, expiry_cell, paged, time_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head, primary_button
from admin.formatting import counted
from sluicemq.formats.mount_points import split_client_id

SUBJECTS = {"client-id": "Client ID", "username": "User name", "address": "Address"}
_SCOPES = {
    "all": "Every client",
    "outside": "Clients without a mount point",
    "tenant": "One tenant's clients",
}
_LENGTHS = {"": "Permanent", "3600": "1 hour", "86400": "1 day", "604800": "1 week"}


def block_dialog(view: View, subject: str, value: str, done: Listing | None) -> None:
    """Open the form that blocks a client. For a client id of the cluster, it proposes only that client's tenant."""
    tenant, own_id = split_client_id(value)
    scope = ("tenant" if tenant else "outside") if value else "all"

    def fill() -> None:
        ui.label("Matching clients are disconnected within two seconds and cannot reconnect.").classes("soft")
        form["subject"] = choice_field("Match on", SUBJECTS, subject)
        form["value"] = text_field("Value", own_id, required=True)
        form["pattern"] = ui.checkbox("Regular expression (full match)")
        form["scope"] = choice_field("Applies to", _SCOPES, scope)
        form["tenant"] = text_field("Mount point", tenant)
        form["tenant"].bind_visibility_from(form["scope"], "value", value="tenant")
        form["reason"] = text_field("Reason", hint="Optional")
        form["length"] = choice_field("Duration", _LENGTHS, "")

    async def submit() -> None:
        seconds = form["length"].value
        mount_point = {"all": None, "outside": "", "tenant": form["tenant"].value}[str(form["scope"].value)]
        if form["scope"].value == "tenant" and not mount_point:
            raise ApiError(HTTPStatus.UNPROCESSABLE_ENTITY, "the mount point is empty: give the tenant's")
        made = await view.calls.send(
            "POST",
            "/blocked",
            {
                "subject": form["subject"].value,
                "value": form["value"].value,
                "is_pattern": bool(form["pattern"].value),
                "reason": form["reason"].value or "",
                "expires_at_ms": int((time.time() + int(seconds)) * 1000) if seconds else None,
                "mount_point": mount_point,
            },
        )
        if done:
            await done.refresh()
        if made["warnings"]:
            ui.notify(
                f"Blocked, but {'; '.join(made['warnings'])}.", type="warning", timeout=0, close_button=True
            )
        else:
            ui.notify("Blocked.", type="positive")

    form: dict[str, ui.input | ui.select | ui.checkbox] = {}
    form_dialog("Block a client", "Block", fill, submit, is_destructive=True)


@console_page("/blocked", "Blocked clients")
async def blocked(view: View) -> None:
    """List blocked clients."""
    buttons = page_head(
        "Blocked clients",
        "Clients rejected by client ID, user name or address, regardless of their credentials.",
    )

    def unblock(row: Row) -> None:
        confirm_removal(
            view,
            f"Unblock {row['value']}?",
            "Matching clients can connect again.",
            "/blocked",
            listing.refresh,
            verb="Unblock",
            is_destructive=False,
            subject=row["subject"],
            value=row["value"],
            is_pattern=row["is_pattern"],
            mount_point=row["mount_point"],
        )

    if view.may_change:
        with buttons:
            primary_button("Block a client", lambda: block_dialog(view, "client-id", "", listing))
    listing = Listing(
        view,
        "blocked",
        paged(view, "/blocked"),
        (
            Column(
                "Value",
                lambda row: Cell(
                    row["value"], mono=row["is_pattern"], note="pattern" if row["is_pattern"] else None
                ),
            ),
            Column("Match on", lambda row: SUBJECTS[row["subject"]]),
            Column("Applies to", _scope),
            Column("Reason", lambda row: row["reason"]),
            Column("Expires", lambda row: expiry_cell(row["expires_at_ms"])),
        ),
        (Action("Unblock", unblock),) if view.may_change else (),
        empty="No blocked clients.",
        search="Search by value or reason",
    )
    await listing.refresh()


def _scope(row: Row) -> str:
    if row["mount_point"] is None:
        return _SCOPES["all"]
    return f"The tenant {row['mount_point']}" if row["mount_point"] else _SCOPES["outside"]


@console_page("/unauthorized", "Unauthorized clients")
async def unauthorized(view: View) -> None:
    """List recently rejected clients."""
    buttons = page_head("Unauthorized clients", "Clients rejected in the last three days, newest first.")

    async def forget(row: Row) -> None:
        with view.showing_errors():
            await view.calls.send("DELETE", "/unauthorized", client_id=row["client_id"])
            await listing.refresh()

    def clear() -> None:
        async def act() -> None:
            done = await view.calls.send("DELETE", "/unauthorized")
            await listing.refresh()
            ui.notify(f"{counted(done['removed'], 'entry', 'entries')} removed.", type="positive")

        confirm("Clear the list?", "All entries are removed. Client access is not affected.", "Clear", act)

    def block(row: Row) -> None:
        block_dialog(view, "client-id", row["client_id"], None)

    if view.may_change:
        with buttons:
            ui.button("Clear the list", on_click=clear).props("outline no-caps")
    listing = Listing(
        view,
        "unauthorized",
        paged(view, "/unauthorized"),
        (
            Column("Client ID", lambda row: row["client_id"]),
            Column("User name", lambda row: row["username"] or ""),
            Column("Address", lambda row: row["address"]),
            Column("Reason", lambda row: row["reason"]),
            Column("Last attempt", lambda row: time_cell(row["at_ms"])),
            Column("Attempts", lambda row: f"{row['attempts']:,}", number=True),
        ),
        (Action("Block", block, danger=True), Action("Forget", forget)) if view.may_change else (),
        empty="No rejected clients.",
        search="Search by client ID, user name or address",
    )
    await listing.refresh()
