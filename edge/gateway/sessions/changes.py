"""Applies an administrator's subscription changes as if the connected client had sent them."""

from functools import partial

from edge.gateway.connections.connection import Connection
from edge.gateway.connections.registry import ConnectionRegistry
from edge.gateway.subscriptions.node_subscriptions import NodeSubscriptions
from edge.gateway.subscriptions.packet_handler import Answer
from edge.mqtt.events import SubscribeReceived, UnsubscribeReceived
from edge.mqtt.packets import Subscribe, Subscription, Unsubscribe
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.states import State
from sluicemq.contracts import command_answer, session_event
from sluicemq.contracts.command_answer import DONE, MOVED, CommandAnswer
from sluicemq.contracts.link.port import Link, Log
from sluicemq.contracts.session_event import ChangeWanted


class Changes:
    """Executes the commands that session owners forward."""

    def __init__(self, link: Link, registry: ConnectionRegistry, subscribing: NodeSubscriptions) -> None:
        self._link = link
        self._registry = registry
        self._subscribing = subscribing

    def apply(self, wanted: ChangeWanted) -> None:
        """Change the subscriptions, then answer. If the client leaves meanwhile, the command may time out."""
        connection = self._registry.get(wanted.connection)
        if connection is None or connection.core.state is not State.CONNECTED:
            self._answer(CommandAnswer(wanted.command, MOVED))
            return
        parts = len(wanted.subscriptions) + bool(wanted.filters)
        found: dict[int, list[int]] = {}

        def answered(part: int, reasons: list[int]) -> None:
            found[part] = reasons
            if len(found) == parts:
                codes = tuple(reason for number in range(parts) for reason in found[number])
                self._answer(CommandAnswer(wanted.command, DONE, codes))

        for part, subscription in enumerate(wanted.subscriptions):
            self._subscribe(connection, subscription, partial(answered, part))
        if wanted.filters:
            packet = Unsubscribe(0, wanted.filters)
            last = partial(answered, parts - 1)
            self._subscribing.unsubscribe(connection, UnsubscribeReceived(packet), last)

    def _subscribe(
        self, connection: Connection, wanted: session_event.Subscription, answered: Answer
    ) -> None:
        # One packet each: a subscription identifier applies to a whole packet.
        identifier = wanted.subscription_id
        properties = (
            NO_PROPERTIES if identifier is None else Properties(subscription_identifiers=(identifier,))
        )
        options = Subscription(
            wanted.filter, wanted.qos, wanted.no_local, wanted.retain_as_published, wanted.retain_handling
        )
        packet = Subscribe(0, (options,), properties)
        self._subscribing.subscribe(connection, SubscribeReceived(packet), answered)

    def _answer(self, answer: CommandAnswer) -> None:
        self._link.append(
            Log.COMMAND_ANSWERS, command_answer.encode_key(answer), command_answer.encode_value(answer)
        )
