"""Confirmed actions on a client, shared by the client list and the client's page."""

from collections.abc import Awaitable, Callable

from nicegui import ui

from admin.console.dialogs import confirm, form_dialog
from admin.console.fields import text_field
from admin.console.view import View

Done = Callable[[], Awaitable[None]]


def disconnect(view: View, client_id: str, done: Done) -> None:
    """Disconnect a client."""

    async def act() -> None:
        await view.calls.send("POST", "/client/disconnect", client_id=client_id)
        ui.notify(f"{client_id} is disconnected.", type="positive")
        await done()

    consequence = "A persistent session is kept. The client can reconnect unless you block it."
    confirm(f"Disconnect {client_id}?", consequence, "Disconnect", act)


def hand_over(view: View, client_id: str, done: Done) -> None:
    """Let other credentials have a persistent session."""
    fields: list[ui.input] = []

    def fill() -> None:
        ui.label("They get its subscriptions and its queue, as far as their rules allow.")
        fields.append(
            text_field("New login", hint="Such as basic:sensors, or a provider such as jwt", required=True)
        )

    async def submit() -> None:
        successor = fields[0].value.strip()
        await view.calls.send("POST", "/sessions/hand-over", {"client_id": client_id, "successor": successor})
        ui.notify(f"The session of {client_id} is handed over to {successor}.", type="positive")
        await done()

    form_dialog(f"Hand over the session of {client_id}", "Hand over", fill, submit)


def clear_session(view: View, client_id: str, done: Done) -> None:
    """Remove a session."""

    async def act() -> None:
        await view.calls.send("DELETE", "/client", client_id=client_id)
        ui.notify(f"The session of {client_id} is cleared.", type="positive")
        await done()

    confirm(
        f"Clear the session of {client_id}?",
        "The client is disconnected, and its subscriptions and queued messages are deleted.",
        "Clear",
        act,
    )
