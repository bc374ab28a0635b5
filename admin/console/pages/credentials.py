"""The list of MQTT client credentials."""

from nicegui import ui

from admin.api.app import PREFIX
from admin.api.path_names import encode_name
from admin.console.dialogs import confirm, confirm_removal, form_dialog
from admin.console.listing import Action, Cell, Column, Listing, Row, paged
from admin.console.pages.credentials_form import CredentialsForm
from admin.console.pages.credentials_import import ImportForm, Report, show_findings
from admin.console.pages.credentials_limits import open_limits
from admin.console.pages.providers import show_open_access
from admin.console.rule_text import rules_cell
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head, primary_button
from sluicemq.identity.limits import Limits

_KINDS = {"basic": "Basic", "x509": "X.509", "scram": "SCRAM"}
_DISABLE = (
    "Disable",
    "Their clients are disconnected and rejected. The password, rules and sessions are kept.",
)
_ENABLE = ("Enable", "Their clients can connect again.")


@console_page("/credentials", "Credentials")
async def credentials(view: View) -> None:
    """All credentials."""
    buttons = page_head(
        "Credentials",
        "Client credentials with their rules and limits, which apply to connected clients within two seconds.",
    )
    with view.showing_errors():
        show_open_access((await view.calls.get("/authentication"))["nodes"])

    findings = ui.element("div").classes("notices")

    async def imported(report: Report) -> None:
        await listing.refresh()
        ui.notify(f"Added {report['added']:,} and replaced {report['replaced']:,}.", type="positive")
        with findings.clear():
            show_findings(report)

    def open_import() -> None:
        form = ImportForm(view, imported)
        form_dialog("Import credentials", "Import", form.fill, form.submit)

    def edit(row: Row | None) -> None:
        form = CredentialsForm(view, row, listing.refresh)
        title = f"Change {row['name']}" if row else "New credentials"
        form_dialog(title, "Save" if row else "Create", form.fill, form.submit)

    def remove(row: Row) -> None:
        confirm_removal(
            view,
            f"Remove {row['name']}?",
            "Clients that use these credentials cannot connect with them any more.",
            f"/credentials/{encode_name(row['name'])}",
            listing.refresh,
        )

    def switch(row: Row) -> None:
        async def act() -> None:
            path = f"/credentials/{encode_name(row['name'])}/enabled"
            await view.calls.send("PUT", path, {"enabled": not row["enabled"]})
            await listing.refresh()

        verb, consequence = _DISABLE if row["enabled"] else _ENABLE
        confirm(f"{verb} {row['name']}?", consequence, verb, act, is_destructive=row["enabled"])

    actions = (
        Action("Change", edit),
        Action("Limits", lambda row: open_limits(view, row, listing.refresh)),
        Action("Disable", switch, applies=lambda row: row["enabled"]),
        Action("Enable", switch, applies=lambda row: not row["enabled"]),
        Action("Remove", remove, danger=True),
    )
    with buttons:
        ui.button("Export").props(f'outline no-caps download=credentials.csv href="{PREFIX}/credentials.csv"')
        if view.may_change:
            ui.button("Import", on_click=open_import).props("outline no-caps")
            primary_button("New credentials", lambda: edit(None))
    listing = Listing(
        view,
        "credentials",
        paged(view, "/credentials"),
        (
            Column("Name", lambda row: Cell(row["name"], note="; ".join(row["warnings"]) or None)),
            Column("Kind", lambda row: _KINDS[row["kind"]]),
            Column("Identified by", _recognised),
            Column("Type", _type),
            Column("May publish to", lambda row: rules_cell(row["rules"]["publish"])),
            Column("May subscribe to", lambda row: rules_cell(row["rules"]["subscribe"])),
            Column("State", _state),
        ),
        actions if view.may_change else (),
        empty="There are no credentials yet.",
        search="Search by name, client ID or user name",
        by_tenant=True,
    )
    await listing.refresh()


def _type(row: Row) -> Cell:
    tenant = "all tenants" if row["all_tenants"] else row["mount_point"] and f"under {row['mount_point']}/"
    return Cell(row["client_type"].capitalize(), note=tenant)


def _state(row: Row) -> Cell:
    text, tone = ("Enabled", "good") if row["enabled"] else ("Disabled", "warn")
    return Cell(text, tone=tone, note="\n".join(Limits(**row["limits"]).described()) or None, multiline=True)


def _recognised(row: Row) -> Cell:
    by = []
    if row["client_id"]:
        by.append(f"client ID {row['client_id']}")
    if row["username"]:
        by.append(f"user name {row['username']}")
    if row["common_name"]:
        by.append(f"common name {row['common_name']}" + (" (pattern)" if row["is_pattern"] else ""))
    if row["client_id_prefix"]:
        by.append(f"client IDs that begin with {row['client_id_prefix']}")
    note = None if row["kind"] != "basic" or row["has_password"] else "without a password"
    return Cell(", ".join(by), note=note)
