"""Form, confirmation and read-only dialogs."""

from collections.abc import Awaitable, Callable
from typing import Any

from nicegui import ui

from admin.console.calls import ApiError
from admin.console.view import View, sentence


def form_dialog(
    title: str,
    verb: str,
    fill: Callable[[], None],
    submit: Callable[[], Awaitable[None]],
    *,
    is_destructive: bool = False,
) -> None:
    """Open a form.

    Args:
        title: The heading.
        verb: The submit button's label.
        fill: Creates the fields.
        submit: Handles submission. If it raises ApiError, the dialog stays open and shows the error.
        is_destructive: Whether to style the button as destructive.
    """
    with ui.dialog() as dialog, ui.element("div").classes("form"):
        dialog.props["aria-label"] = title
        with ui.element("div"):
            with ui.element("h2"):
                ui.label(title)
            with ui.element("form").props("novalidate") as form:
                fill()
                problem = ui.label().classes("problem").props("role=alert")
                problem.set_visibility(False)
                with ui.element("div").classes("buttons"):
                    ui.button("Cancel", on_click=dialog.close).props("flat no-caps")
                    send = ui.button(verb).props("unelevated no-caps text-color=on-accent type=submit")
                    if is_destructive:
                        send.props("color=negative")

    page = ui.context.client

    async def send_it() -> None:
        send.disable()
        try:
            with page.content:  # Elements created here must outlive the dialog.
                await submit()
        except ApiError as answer:
            problem.set_text(sentence(answer.detail))
            problem.set_visibility(True)
        else:
            dialog.close()
        finally:
            send.enable()

    form.on("submit.prevent", send_it)
    dialog.on("hide", dialog.delete)
    dialog.open()


def confirm(
    question: str,
    consequence: str,
    verb: str,
    act: Callable[[], Awaitable[None]],
    *,
    is_destructive: bool = True,
) -> None:
    """Ask for confirmation, then run `act`."""

    def fill() -> None:
        ui.label(consequence)

    form_dialog(question, verb, fill, act, is_destructive=is_destructive)


def confirm_removal(
    view: View,
    question: str,
    consequence: str,
    path: str,
    done: Callable[[], Awaitable[None]],
    *,
    verb: str = "Remove",
    is_destructive: bool = True,
    **query: Any,
) -> None:
    """Ask for confirmation, then send a DELETE request.

    Args:
        view: The page's context.
        question: The heading.
        consequence: The text below it.
        path: The API path.
        done: Called after the request succeeds.
        verb: The button's label.
        is_destructive: Whether to style the button as destructive.
        query: The request's query parameters.
    """

    async def act() -> None:
        await view.calls.send("DELETE", path, **query)
        await done()

    confirm(question, consequence, verb, act, is_destructive=is_destructive)


def show_dialog(title: str, fill: Callable[[], None]) -> None:
    """Open a read-only dialog whose content `fill` creates."""
    with ui.dialog() as dialog, ui.element("div").classes("form wide"):
        dialog.props["aria-label"] = title
        with ui.element("h2"):
            ui.label(title)
        with ui.element("div").style("display: flex; flex-direction: column; gap: 14px; margin-top: 14px"):
            fill()
            with ui.element("div").classes("buttons"):
                ui.button("Close", on_click=dialog.close).props("unelevated no-caps text-color=on-accent")
    dialog.on("hide", dialog.delete)
    dialog.open()
