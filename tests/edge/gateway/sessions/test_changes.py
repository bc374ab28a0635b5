"""How a gateway applies and answers administrative commands."""

from collections.abc import Callable
from types import SimpleNamespace
from typing import Any, cast

from edge.gateway.connections.connection import Connection
from edge.gateway.sessions.changes import Changes
from edge.mqtt.events import SubscribeReceived, UnsubscribeReceived
from edge.mqtt.packets import Subscribe
from edge.mqtt.properties import NO_PROPERTIES
from edge.mqtt.states import State
from sluicemq.contracts import command_answer
from sluicemq.contracts.command_answer import DONE, MOVED, CommandAnswer
from sluicemq.contracts.link.port import Log
from sluicemq.contracts.session_event import ChangeWanted, Subscription

Answer = Callable[[list[int]], None]


class Harness:
    """Changes, with fakes for subscribing and Kafka."""

    def __init__(self) -> None:
        self.asked: list[tuple[Any, Answer]] = []
        self.answers: list[CommandAnswer] = []
        self.registry = {"c": connection(), "closed": connection(State.CLOSED)}
        subscribing: Any = SimpleNamespace(subscribe=self.ask, unsubscribe=self.ask)
        self.changes = Changes(self, self.registry, subscribing)

    def ask(
        self, _connection: Connection, event: SubscribeReceived | UnsubscribeReceived, answer: Answer
    ) -> None:
        self.asked.append((event.packet, answer))

    def append(self, log, key, value):
        assert log is Log.COMMAND_ANSWERS
        self.answers.append(command_answer.decode(key, value))


def connection(state: State = State.CONNECTED) -> Connection:
    return cast(Connection, SimpleNamespace(core=SimpleNamespace(state=state)))


TWO = (Subscription("a", 1, True, True, 2, 7), Subscription("b", 2))


def test_changes_are_answered_in_order_once_durable() -> None:
    harness = Harness()
    harness.changes.apply(ChangeWanted("id", "c", "k", TWO, ("x", "y")))
    (first, tell_first), (second, tell_second), (gone, tell_gone) = harness.asked
    assert isinstance(first, Subscribe)
    [added] = first.subscriptions
    assert (added.filter, added.qos, added.no_local, added.retain_as_published, added.retain_handling) == (
        "a", 1, True, True, 2,
    )  # fmt: skip
    assert first.properties.subscription_identifiers == (7,)  # a packet's, so each has its own
    assert second.properties is NO_PROPERTIES
    assert gone.filters == ("x", "y")
    tell_gone([0x00, 0x11])
    tell_second([0x97])
    assert harness.answers == []
    tell_first([1])
    assert harness.answers == [CommandAnswer("k", DONE, (1, 0x97, 0x00, 0x11))]


def test_a_change_for_an_absent_client_is_to_be_retried() -> None:
    harness = Harness()
    for absent in ("unknown", "closed"):
        harness.changes.apply(ChangeWanted("id", absent, "k", TWO))
    assert harness.answers == [CommandAnswer("k", MOVED)] * 2
    assert harness.asked == []
