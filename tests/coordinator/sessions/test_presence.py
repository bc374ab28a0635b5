"""The reasons in presence messages. test_random_walk.py checks their order."""

from dataclasses import replace

import pytest

from coordinator.sessions.effects import PublishPresence
from coordinator.sessions.ownership import Ownership
from sluicemq.contracts.session_event import (
    APPLICATION,
    CLEAR,
    DEVICE,
    CommandGiven,
    ConnectionEnded,
    ConnectRequested,
)

FIRST = ConnectRequested("gw1", "boot", "a", False, 60, 5, DEVICE, 0)
SECOND = replace(FIRST, node="gw2", connection="b")
END = ConnectionEnded("gw1", "boot", "a", 60, 0, reason="normal")
DELETE = CommandGiven("k", CLEAR)


def presence(effects):
    return [effect for effect in effects if isinstance(effect, PublishPresence)]


@pytest.mark.parametrize(
    ("events", "reasons"),
    [
        ([FIRST, SECOND], ""),
        ([END], "normal expired"),
        ([replace(END, reason="")], "unknown expired"),
        ([replace(END, expiry=0), SECOND], "normal expired new_session"),
        ([replace(END, at_ms=-60_000), SECOND], "normal expired new_session"),
        ([SECOND, END], "normal resumed"),
        ([SECOND, replace(END, boot="")], "node_lost resumed"),
        ([replace(SECOND, node="gw1", boot="next")], "node_lost resumed"),
        ([END, replace(SECOND, clean_start=True)], "normal clean_start new_session"),
        ([END, replace(SECOND, client_type=APPLICATION)], "normal client_type_changed new_session"),
        ([END, DELETE], "normal deleted"),
        ([DELETE, replace(END, reason="kicked")], "kicked deleted"),
    ],
)
def test_each_change_has_its_reason_and_the_setting_changes_nothing_else(events, reasons):
    def effects_of(owner):
        return [
            effect for event in (FIRST, *events) for effect in owner.apply("id", event, 0)
        ] + owner.expire(60_000)

    effects = effects_of(Ownership(has_presence=True))
    assert [change.change.reason for change in presence(effects)] == ["new_session", *reasons.split()]
    assert effects_of(Ownership()) == [effect for effect in effects if effect not in presence(effects)]


def test_long_client_ids_of_a_lost_node_are_spread_over_transactions():
    owner = Ownership(has_presence=True)
    for number in range(200):
        owner.apply(f"{number:65535}", replace(FIRST, connection=str(number)), 0)
    first, second = (presence(owner.lose(("gw1", "boot"), 0)) for _ in range(2))
    assert second
    assert [effect.change.reason for effect in first + second] == ["node_lost"] * 200
