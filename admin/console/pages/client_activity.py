"""The part of a client's page that its node supplies: traffic, drops and refusals."""

from typing import Any

from nicegui import ui

from admin.cluster.drops import amount
from admin.console.calls import ApiError
from admin.console.listing import Cell
from admin.console.view import View
from admin.console.widgets import card, facts
from admin.formatting import ago, counted, size
from sluicemq.contracts.wall_clock import epoch_ms

Facts = list[tuple[str, Cell | str]]


async def show_activity(view: View, client_id: str, place: ui.element) -> None:
    """Ask the client's node, and replace what `place` shows."""
    try:
        found = await view.calls.get("/client/activity", client_id=client_id)
    except ApiError as problem:
        with place.clear():
            _card("Activity", [], f"Unknown: {problem.detail.rstrip('.')}.")
        return
    with place.clear():
        _card("Activity", _traffic(found["traffic"]) if found["traffic"] else [], "It is not connected.")
        _card("Refused and dropped", _losses(found), "Its node has refused nothing, and dropped nothing.")


def _card(title: str, items: Facts, if_empty: str) -> None:
    with card(title):
        if items:
            facts(items)
        else:
            ui.label(if_empty).classes("soft")


def _traffic(traffic: dict[str, Any]) -> Facts:
    items: Facts = [
        ("Last packet", ago(traffic["last_packet_at_ms"], epoch_ms())),
        (
            "From the client",
            _direction(traffic["messages_in"], traffic["bytes_in"], traffic["last_in_at_ms"]),
        ),
        (
            "To the client",
            _direction(traffic["messages_out"], traffic["bytes_out"], traffic["last_out_at_ms"]),
        ),
        ("In flight", f"{traffic['in_flight']:,} of at most {traffic['window']:,}"),
        ("Waiting for the window", f"{traffic['queued']:,}" if traffic["queued"] else ""),
        ("Socket", Cell("full: QoS 0 is dropped", tone="bad") if traffic["is_slow"] else ""),
    ]
    if oldest := traffic["oldest"]:
        note = f"QoS {oldest['qos']}, packet {oldest['packet_id']}, {ago(oldest['since_ms'], epoch_ms())}"
        items.append(("Oldest unacknowledged", Cell(oldest["topic"], mono=True, note=note)))
    return items


def _direction(messages: int, octets: int, last_at_ms: int | None) -> Cell:
    note = None if last_at_ms is None else f"last message {ago(last_at_ms, epoch_ms())}"
    return Cell(f"{counted(messages, 'message')}, {size(octets)}", note=note)


def _losses(found: dict[str, Any]) -> Facts:
    items: Facts = []
    for refusal in found["refusals"]:
        times = counted(refusal["count"], "time")
        when = ago(refusal["last_at_ms"], epoch_ms())
        note = f"{refusal['reason'].replace('_', ' ')}: {times}, last {when}"
        items.append((f"{refusal['action'].upper()} refused", Cell(refusal["name"], mono=True, note=note)))
    for drops in found["drops"]:
        note = f"{drops['description']}; last {ago(drops['last_at_ms'], epoch_ms())}"
        items.append(("Messages lost", Cell(amount(drops["reason"], drops["count"]), note=note)))
    return items
