"""The dialog that shows a message's payload and properties."""

import json
from collections.abc import Sequence
from typing import Any

from nicegui import ui

from admin.console.dialogs import show_dialog
from admin.console.listing import Cell
from admin.console.pages.clients import client_cell
from admin.console.widgets import facts
from admin.formatting import size, timestamp

_MAX_PAYLOAD_CHARS = 20_000
"""Longer payloads are truncated for display."""


def show_message(title: str, message: dict[str, Any], about: Sequence[tuple[str, str]] = ()) -> None:
    """Open a message from the API; `about` has further facts."""

    def fill() -> None:
        _payload(message["payload"])
        facts([*about, *_properties(message)])

    show_dialog(title, fill)


def _payload(payload: dict[str, Any]) -> None:
    if payload["is_json"]:
        text = json.dumps(payload["json"], indent=2, ensure_ascii=False)
    elif payload["text"] is not None:
        text = payload["text"]
    else:
        ui.label("Binary payload, shown as Base64.").classes("soft")
        text = payload["base64"]
    with ui.element("pre").classes("payload").props("tabindex=0"):
        ui.label(text[:_MAX_PAYLOAD_CHARS])
    if len(text) > _MAX_PAYLOAD_CHARS:
        ui.label(f"The first {_MAX_PAYLOAD_CHARS:,} characters of {len(text):,}.").classes("soft")


def _properties(message: dict[str, Any]) -> list[tuple[str, Cell | str]]:
    properties = message["properties"]
    items: list[tuple[str, Cell | str]] = [
        ("QoS", str(message["qos"])),
        ("Size", size(message["size"])),
        ("Published", timestamp(message["published_at_ms"])),
        ("Publisher", client_cell(message["client_id"]) if message.get("client_id") else ""),
        ("Expires", timestamp(message.get("expires_at_ms"))),
        ("Content type", properties["content_type"] or ""),
        ("Response topic", Cell(properties["response_topic"] or "", mono=True)),
        ("Correlation data", Cell(properties["correlation_data"] or "", mono=True)),
    ]
    return items + [(name, Cell(value)) for name, value in properties["user_properties"]]
