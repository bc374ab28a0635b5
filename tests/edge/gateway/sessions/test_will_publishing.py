"""Will publishing, with a fake session owner and stall watchdog."""

from __future__ import annotations

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

import pytest

from contracts.link.port import Result
from contracts.session_event import WillBegun
from edge.gateway.connections.connection import Connection
from edge.gateway.sessions.will_publishing import WillPublishing
from edge.mqtt.packets import Publish

WILL = Publish("t", b"gone", 1)


class Stage:
    """The fakes around the will publisher."""

    def __init__(self) -> None:
        self.happened: list[str] = []
        self.durable: list[Callable[..., None]] = []
        self.has_stood_still = False
        self.client = SimpleNamespace(
            client_id="id", handle=SimpleNamespace(id="c1"), is_given_up=False, is_will_left=False
        )
        self.wills = WillPublishing(self.notify, lambda *_: self.happened.append("submitted"), self.check)

    def notify(self, client_id: str, event: Any, durable: Callable[..., None] | None) -> None:
        assert client_id == "id"
        assert isinstance(event, WillBegun)
        assert event.connection == "c1"
        assert durable is not None
        self.happened.append("told")
        self.durable.append(durable)

    def check(self) -> None:
        self.client.is_given_up |= self.has_stood_still

    def publish(self) -> None:
        """A will becomes due."""
        client = cast(Connection, self.client)
        self.wills.publish(client, WILL, lambda: self.happened.append("called back"))


@pytest.fixture
def stage() -> Stage:
    return Stage()


def test_the_owner_is_notified_before_the_will_is_published(stage: Stage) -> None:
    stage.publish()
    assert stage.happened == ["told"]
    stage.durable[0](Result())
    assert stage.happened == ["told", "submitted", "called back"]
    assert not stage.client.is_will_left


def test_a_stalled_gateway_leaves_the_will_to_the_owner(stage: Stage) -> None:
    stage.has_stood_still = True
    stage.publish()
    assert stage.happened == ["called back"]
    assert stage.client.is_will_left


def test_a_stall_during_the_announcement_leaves_the_will_to_the_owner(stage: Stage) -> None:
    stage.publish()
    stage.has_stood_still = True
    stage.durable[0](Result())
    assert stage.happened == ["told", "called back"]
    assert stage.client.is_will_left


def test_a_will_whose_announcement_is_rejected_is_left_to_the_owner(stage):
    stage.publish()
    stage.durable[0](Result("rejected"))
    assert "submitted" not in stage.happened
    assert stage.client.is_will_left
