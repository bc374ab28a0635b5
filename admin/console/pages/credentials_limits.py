"""The dialog for the limits of credentials."""

from collections.abc import Awaitable, Callable
from dataclasses import asdict
from http import HTTPStatus

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.calls import ApiError
from admin.console.dialogs import form_dialog
from admin.console.fields import text_field
from admin.console.listing import Row
from admin.console.view import View
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.limits import LABELS, NO_LIMITS, with_typed_limits

_HINTS = {
    "connections": "Client IDs on each gateway; the newest above it are disconnected",
    "publish_rate": "For each client, as count:seconds, such as 10:1,300:60",
    "subscriptions": "For each client; existing subscriptions are kept",
}


def open_limits(view: View, row: Row, done: Callable[[], Awaitable[None]]) -> None:
    """`done` is called after the limits are saved."""
    fields: dict[str, ui.input] = {}

    def fill() -> None:
        ui.label("Where a field is empty, only the gateway's own settings apply.").classes("soft")
        # A number field would turn 0 into 1, which disconnects clients, and a typing error into no limit.
        for name, hint in _HINTS.items():
            fields[name] = text_field(LABELS[name].capitalize(), str(row["limits"][name] or ""), hint=hint)

    async def submit() -> None:
        try:
            limits = with_typed_limits(NO_LIMITS, **{name: field.value for name, field in fields.items()})
        except InvalidError as error:
            raise ApiError(HTTPStatus.UNPROCESSABLE_ENTITY, str(error)) from None
        await view.calls.send(
            "PUT", f"/credentials/{encode_name(row['name'])}/limits", asdict(limits), revision=row["revision"]
        )
        await done()

    form_dialog(f"Limits of {row['name']}", "Save", fill, submit)
