"""A client is accepted only after its subscriptions are rerouted."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import pytest

from edge.gateway.delivery.persistent_sessions import PersistentSessions
from edge.mqtt.limits import ServerLimits
from edge.mqtt.states import State
from sluicemq.contracts.session_event import APPLICATION, DEVICE, Granted

GRANTED = Granted("c", "handle", session_present=True, expiry=60, moved=True)


class Resuming:
    """One connection, with fakes whose operations the test completes."""

    def __init__(
        self, client_type: str = DEVICE, *, is_persistent: bool = True, state=State.AWAITING_ACCEPT
    ) -> None:
        self.done: list[str] = []
        self.waiting: list[Callable[[], None]] = []
        feeding = SimpleNamespace(
            resume=self._resume,
            open=lambda *_: None,
            when_confirmed=lambda _, ready: ready(),
            attach=lambda *_: self.done.append("attached"),
        )
        parts: Any = {
            "subscribing": SimpleNamespace(resume=self._serve, leave=None),
            "devices": feeding,
            "applications": feeding,
            "limits": ServerLimits(),
        }
        connection: Any = SimpleNamespace(
            core=SimpleNamespace(state=state), is_persistent=False,
            handle=SimpleNamespace(client_type=client_type, is_persistent=is_persistent),
        )  # fmt: skip
        kept = PersistentSessions(**parts)
        self.connection = connection
        kept.resume(connection, GRANTED, lambda _flows: self.done.append("accepted"))

    def make_ready(self) -> None:
        """Complete the session lookup."""
        if self.waiting and self.connection.handle.client_type == APPLICATION:
            self.finish()

    def finish(self) -> None:
        """Complete the latest operation."""
        self.waiting.pop()()

    def _serve(self, _connection: object, _granted: Granted, done: Callable[[], None]) -> None:
        self.done.append("served")
        self.waiting.append(done)

    def _resume(self, *args: Any) -> None:
        ready = args[-1]
        self.waiting.append(lambda: ready(GRANTED))


@pytest.mark.parametrize("client_type", [DEVICE, APPLICATION])
def test_a_client_is_accepted_after_its_subscriptions_are_rerouted(client_type: str) -> None:
    """Its feed starts only then: messages fed before acceptance would never be sent."""
    resuming = Resuming(client_type)
    resuming.make_ready()
    assert resuming.done == ["served"]
    assert resuming.connection.is_persistent
    resuming.finish()
    assert resuming.done == ["served", "attached", "accepted"]


def test_a_non_persistent_resume_also_waits_for_rerouting() -> None:
    resuming = Resuming(is_persistent=False)
    assert resuming.done == ["served"]
    assert not resuming.connection.is_persistent
    resuming.finish()
    assert resuming.done == ["served", "accepted"]


@pytest.mark.parametrize("client_type", [DEVICE, APPLICATION])
def test_a_client_that_disconnected_meanwhile_is_not_served(client_type: str) -> None:
    resuming = Resuming(client_type, state=State.CLOSED)
    resuming.make_ready()
    assert resuming.done == []


@pytest.mark.parametrize("client_type", [DEVICE, APPLICATION])
def test_a_client_that_disconnects_during_rerouting_gets_no_feed(client_type: str) -> None:
    resuming = Resuming(client_type)
    resuming.make_ready()
    resuming.connection.core.state = State.CLOSED
    resuming.finish()
    assert resuming.done == ["served"]
