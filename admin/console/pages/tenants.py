"""The tenants, and their limits."""

from collections.abc import Awaitable, Callable
from dataclasses import asdict
from http import HTTPStatus
from urllib.parse import quote

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.calls import ApiError
from admin.console.dialogs import form_dialog
from admin.console.fields import text_field
from admin.console.listing import Action, Cell, Column, Listing, Row, paged
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import page_head
from admin.formatting import size
from admin.tenants import LABELS, described, with_typed_limits
from sluicemq.contracts.tenant_record import NO_TENANT_LIMITS, TenantLimits
from sluicemq.identity.errors import InvalidError

_HINTS = {
    "sessions": "Connected or not; existing ones are kept",
    "retained": "Those that its clients have published",
    "retained_bytes": "With their topics and properties",
    "publish_rate": "For all its clients on each node, as count:seconds, such as 500:1",
}


@console_page("/tenants", "Tenants")
async def tenants(view: View) -> None:
    """List the tenants."""
    page_head("Tenants", "The clients under one mount point have their own topics and client IDs.")
    listing: Listing
    listing = Listing(
        view,
        "tenants",
        paged(view, "/tenants"),
        (
            Column("Mount point", lambda row: _link(row, row["mount_point"], "/credentials")),
            Column("Sessions", lambda row: _link(row, f"{row['sessions']:,}", "/clients"), number=True),
            Column("Connected", lambda row: f"{row['connected']:,}", number=True),
            Column("Retained", lambda row: _link(row, f"{row['retained']:,}", "/retained"), number=True),
            Column("Retained size", lambda row: size(row["retained_bytes"]), number=True),
            Column("Limits", _limits),
        ),
        (Action("Limits", lambda row: _open_limits(view, row, listing.refresh)),) if view.may_change else (),
        empty="There are no tenants: give credentials a mount point.",
        search="Search by mount point",
    )
    with listing.tools:
        ui.button("Refresh", on_click=listing.refresh).props("outline no-caps")
    await listing.refresh()


def _link(row: Row, text: str, page: str) -> Cell:
    return Cell(text, href=f"{page}?tenant={quote(row['mount_point'], safe='')}")


def _limits(row: Row) -> Cell:
    limits = "\n".join(described(TenantLimits(**row["limits"])))
    return Cell(limits, note="\n".join(row["warnings"]) or None, multiline=True)


def _open_limits(view: View, row: Row, done: Callable[[], Awaitable[None]]) -> None:
    fields: dict[str, ui.input] = {}

    def fill() -> None:
        ui.label("Where a field is empty, only the cluster's quotas apply.").classes("soft")
        for name, hint in _HINTS.items():
            fields[name] = text_field(LABELS[name].capitalize(), str(row["limits"][name] or ""), hint=hint)

    async def submit() -> None:
        try:
            limits = with_typed_limits(
                NO_TENANT_LIMITS, **{name: field.value for name, field in fields.items()}
            )
        except InvalidError as error:
            raise ApiError(HTTPStatus.UNPROCESSABLE_ENTITY, str(error)) from None
        await view.calls.send(
            "PUT",
            f"/tenants/{encode_name(row['mount_point'])}/limits",
            asdict(limits),
            revision=row["revision"],
        )
        await done()

    form_dialog(f"Limits of {row['mount_point']}", "Save", fill, submit)
