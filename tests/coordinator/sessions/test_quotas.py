"""Session quotas: existing sessions may reconnect, and new ones need free capacity."""

from dataclasses import replace

import pytest

from coordinator.sessions.effects import Answer
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.quotas import Quotas
from sluicemq.contracts.session_census import Census, decode, encode
from sluicemq.contracts.session_event import (
    APPLICATION,
    DEVICE,
    ConnectionEnded,
    ConnectRequested,
    Granted,
    Rejected,
)
from sluicemq.contracts.will_record import Will


class Setting:
    """One partition, and the session count of the others."""

    def __init__(self, sessions: int = 0, applications: int = 0, will_bytes=0) -> None:
        self.quotas = Quotas(sessions, applications, will_bytes)
        self.ownership = Ownership(quotas=self.quotas)
        self.elsewhere = Census()
        self.number = 0

    def connect(
        self, client_id: str, expiry: int = 60, type: str = DEVICE, clean: bool = False, will=None
    ) -> int | None:
        """The reason code of a rejection; None for a grant, -1 while a takeover is pending."""
        self.number += 1
        event = ConnectRequested("gw1", "boot", f"c{self.number}", clean, expiry, 5, type, 0, will=will)
        effects = self.ownership.apply(client_id, event, 0, self.elsewhere)
        answers = [effect.answer for effect in effects if isinstance(effect, Answer)]
        own = [answer for answer in answers if answer.connection == event.connection]
        if not own:
            return -1
        return own[0].reason_code if isinstance(own[0], Rejected) else None

    def end(self, client_id: str) -> list[object]:
        """End the client's connection; returns the effects."""
        session = self.ownership.session(client_id)
        assert session is not None
        ended = ConnectionEnded("gw1", "boot", session.connection, None, 0)
        effects = self.ownership.apply(client_id, ended, 0)
        return [effect.answer for effect in effects if isinstance(effect, Answer)]


def test_a_full_quota_admits_only_existing_sessions() -> None:
    setting = Setting(sessions=3)
    setting.elsewhere = Census(1)
    assert [setting.connect(client) for client in ("a", "b", "c")] == [None, None, 0x97]
    assert setting.ownership.census == Census(2)
    setting.end("a")
    assert setting.connect("c") == 0x97  # its offline session still counts
    assert setting.connect("a") is None
    assert setting.connect("a", clean=True) == -1  # a takeover
    [granted] = setting.end("a")
    assert isinstance(granted, Granted)
    setting.ownership.apply("b", ConnectionEnded("gw1", "boot", "c2", 0, 0), 0)
    assert setting.connect("c") is None
    setting.elsewhere = Census(0)
    assert setting.connect("d", expiry=0) is None
    assert setting.connect("e", expiry=0) == 0x97
    setting.end("d")
    assert setting.connect("e", expiry=0) is None


def test_applications_have_a_quota_of_their_own() -> None:
    setting = Setting(applications=1)
    assert setting.connect("a", type=APPLICATION) is None
    assert setting.connect("b", type=APPLICATION) == 0x97
    assert setting.connect("b", type=APPLICATION, expiry=0) is None  # costs no Kafka topic
    assert setting.connect("c") is None
    setting.end("c")
    assert setting.connect("c", type=APPLICATION) == 0x97  # a DEVICE until now
    assert setting.connect("c") is None  # the rejection leaves its session intact
    setting.end("a")
    assert setting.connect("a", type=APPLICATION) is None
    setting.end("a")
    assert setting.connect("a") is None  # a DEVICE from now on
    assert setting.ownership.census == Census(3, 0)
    setting.end("c")
    assert setting.connect("c", type=APPLICATION) is None


def test_a_successor_restores_the_session_count() -> None:
    setting = Setting()
    setting.connect("a", type=APPLICATION)
    setting.connect("b")
    setting.connect("c", expiry=0)
    successor = Ownership()
    for client in "abc":
        successor.restore(client, None, setting.ownership.session(client))
    assert successor.census == setting.ownership.census == Census(3, 1)
    session = setting.ownership.session("a")
    assert session is not None
    successor.restore("a", None, replace(session, client_type=DEVICE))
    assert successor.census == Census(3, 0)
    successor.restore("b", None, None)
    assert successor.census == Census(2, 0)


def test_the_session_count_round_trips_through_offset_metadata() -> None:
    census = Census(12, 3)
    assert encode(census) == "sessions=12 applications=3"
    assert decode(encode(census)) == census


@pytest.mark.parametrize(
    "metadata",
    ["", "sessions=1", f"sessions={'9' * 5_000} applications=0", "sessions=-1 applications=0", "x" * 4_096],
)
def test_foreign_offset_metadata_counts_as_no_sessions(metadata: str) -> None:
    assert decode(metadata) == Census()


@pytest.mark.parametrize(
    "large", [Will("w", bytes(60_000)), Will("w", b"", (("correlation-data", bytes(60_000)),))]
)
def test_only_further_large_wills_are_rejected_above_their_quota(large):
    here = Setting(will_bytes=130_000)
    assert [here.connect(name, will=large) for name in "abc"] == [None, None, 0x97]
    assert here.connect("a", will=large) == -1  # it replaces its own
    assert here.connect("c", will=Will("w", bytes(900))) is None
    here.end("a")
    here.end("b")
    assert here.connect("d", will=large) is None
    for name in "acd":
        here.end(name)
    assert here.ownership.will_bytes == 0
