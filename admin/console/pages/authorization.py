"""The authorization test page."""

from nicegui import ui

from admin.console.fields import choice_field, text_field, typed
from admin.console.rule_text import rule_text
from admin.console.shell import console_page
from admin.console.view import View
from admin.console.widgets import notice, page_head

_ACTIONS = {"publish": "Publish to a topic", "subscribe": "Subscribe to a filter"}


@console_page("/authorization", "Authorization test")
async def authorization(view: View) -> None:
    """Check an action against the rules of stored credentials."""
    page_head(
        "Authorization test",
        "Check whether credentials allow an action, and by which rule.",
    )
    with ui.element("form").props("novalidate").classes("card").style("max-width: 640px; gap: 14px") as form:
        credentials = text_field("Credentials name", view.query.get("credentials", ""), required=True)
        with ui.element("div").classes("split"):
            client_id = text_field("Client ID", required=True)
            username = text_field("User name", hint="Defaults to the credentials' user name")
        action = choice_field("Action", _ACTIONS, "publish")
        topic = text_field("Topic or filter", required=True, mono=True)
        with ui.element("div").classes("buttons"):
            ui.button("Test").props("unelevated no-caps text-color=on-accent type=submit")
    result = ui.element("div").style("max-width: 640px").props("aria-live=polite")

    async def test() -> None:
        result.clear()
        with result, view.showing_errors():
            found = await view.calls.send(
                "POST",
                "/authorization-test",
                {
                    "credentials": credentials.value,
                    "client_id": client_id.value,
                    "username": typed(username.value),
                    "action": action.value,
                    "topic": topic.value,
                },
            )
            if found["allowed"]:
                notice(f"Allowed by rule {rule_text(found['rule'])}", "good")
            else:
                notice("Denied: no rule of these credentials allows it, or a deny rule applies.", "bad")

    form.on("submit.prevent", test)
