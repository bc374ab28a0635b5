"""Exchanges messages with another MQTT broker. Each side's PUBACK waits for the other's."""

import asyncio
import secrets
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import override

from edge.integrations.connection import Connection
from edge.integrations.echoes import Echoes
from edge.integrations.endpoint import Endpoint
from edge.integrations.errors import ConnectionEndedError, IntegrationError, RejectedError
from edge.integrations.integration import Integration
from edge.integrations.policy import RefusalPolicy
from edge.integrations.receiver import MAX_HELD_BYTES, Message, Receiver
from edge.integrations.retries import STEADY_SECONDS, keep_trying, until_first
from edge.integrations.sender import Publication, Sender
from edge.integrations.subscriber import Subscriber, require
from edge.integrations.topic_map import TopicMap
from edge.mqtt.packets import Connect, Publish, Subscription, Will
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.configuration.integrations.bridge import Bridge, Broker
from sluicemq.contracts.dead_letter import INBOUND, Document
from sluicemq.contracts.session_event import NEVER
from sluicemq.formats.topics import parse_share
from sluicemq.telemetry.integrations import RUNNING, IntegrationStats

_CATCH_UP_SECONDS = 30.0
# In seconds. Such a session holds nothing, but shows whether the broker has lost its state.
_OUTBOUND_EXPIRY = 7 * 86_400
_LONGEST_RESTORE_PAUSE = 3_600  # seconds
_UP, _DOWN = b"1", b"0"
_UNKNOWN_PROTOCOL = (
    ReasonCode.UNSUPPORTED_PROTOCOL_VERSION,
    ReasonCode.MALFORMED_PACKET,
    ReasonCode.PROTOCOL_ERROR,
    None,
)
"""How a broker ends a connection of a version that it lacks. An MQTT 3 CONNACK is malformed in MQTT 5."""


class BridgeIntegration(Integration):
    """The remote connection is repeated for as long as the local one lasts."""

    def __init__(self, name: str, settings: Bridge, broker: Broker) -> None:
        self._settings = settings
        self._remote = Endpoint(settings)
        self._outbound = TopicMap(settings.topics, "out")
        self._inbound = TopicMap(settings.topics, "in")
        stats = IntegrationStats(name, "bridge", str(self._remote))
        policy = RefusalPolicy(stats, "messages", max_disconnects=settings.max_disconnects)
        will = Will(settings.local_state_topic, _DOWN, 1, retain=True) if settings.local_state_topic else None
        super().__init__(
            stats,
            broker,
            _subscriptions(self._outbound, is_v5=True),
            settings.dead_letter_topic,
            policy,
            will,
        )
        self._is_v5 = settings.version == "5"
        self._remote_subscriber = Subscriber(_subscriptions(self._inbound, self._is_v5), stats)
        self._has_connected = self._owes_retained = False
        self._refusals_in_a_row = 0
        """Connections that one message or filter may have ended."""
        self._clear()

    @override
    def backlog(self, end_offset: int | None) -> int | None:
        outbound = super().backlog(end_offset)
        return None if outbound is None else outbound + self._receiver.held

    @override
    async def check_target(self) -> str:
        # A broker may admit only the configured client id. Its session must stay as it is.
        is_own = self._settings.client_id is not None
        packet = replace(self._packet(), will=None)
        if not is_own:
            packet = Connect(f"sluicemq{secrets.token_hex(6)}", packet.version)
        for _ in self._remote.each_address():
            with closing(await self._connect(packet, lambda *_: None)) as connection:
                await require(connection, [] if is_own else _subscriptions(self._inbound, self._is_v5))
        return str(self._remote)

    @override
    def _clear(self) -> None:
        self._sender = Sender(self._policy, self._settings.max_in_flight, self._settings.max_rate)
        self._is_announcing = False
        self._receiver = Receiver(self._accept_remote, self.stats, is_local=False)
        self._draining: list[Receiver] = []
        """Those of earlier connections."""
        self._echoes: Echoes | None = None

    @override
    def _accept(self, message: Message) -> None:
        if message.letter is not None and self._was_inbound(message.letter):
            message.is_inbound = True
            self._pass_on(message, self._inbound, self.session.sender)
        else:
            self._pass_on(message, self._outbound, self._sender)

    def _was_inbound(self, letter: Document) -> bool:
        if letter.direction is not None:
            return letter.direction == INBOUND
        if self._inbound.qos(letter.topic) is None or self._outbound.qos(letter.topic) is None:
            return self._inbound.qos(letter.topic) is not None
        return not any(str(url) in (letter.error or "") for url in self._settings.url)

    def _accept_remote(self, message: Message) -> None:
        packet = message.packet
        # An echo has no RETAIN flag: only the answer to a SUBSCRIBE does.
        if (
            self._echoes
            and not packet.retain
            and self._echoes.take(packet.topic, packet.payload, packet.qos, time.monotonic())
        ):
            message.finish()
        else:
            self._pass_on(message, self._inbound, self.session.sender)

    def _pass_on(self, message: Message, topics: TopicMap, sender: Sender) -> None:
        packet = message.packet
        done = partial(self.session.settle, message)
        try:
            topic = topics.translate(packet.topic)
        except RejectedError as error:
            done(str(error))
            return
        if topic is None:
            self.session.drop(message)  # its filter was removed from the file
            return
        qos = min(packet.qos, 1)
        retain = packet.retain and (message.is_inbound or self._settings.retain)
        sender.send(
            Publication(topic, done, qos, packet.payload, retain, packet.properties, message.expires_at)
        )

    @override
    async def _forward(self) -> None:
        self._announce_here(_DOWN)
        await keep_trying(self._attempt_exchange, self.stats, "remote")

    async def _attempt_exchange(self, connected: Callable[[], None]) -> None:
        try:
            await self._exchange(connected)
        except IntegrationError as error:
            self._refusals_in_a_row = self._refusals_in_a_row + 1 if error.may_be_refusal else 0
            if not error.may_be_refusal:
                self._policy.target_failed(asyncio.get_running_loop().time())
            raise

    async def _exchange(self, connected: Callable[[], None]) -> None:
        self._draining = [receiver for receiver in self._draining if not receiver.is_empty.is_set()]
        if sum(receiver.held_bytes for receiver in self._draining) > MAX_HELD_BYTES:
            await self._draining[-1].is_empty.wait()  # otherwise a flapping link would pile up messages
        self._echoes = None
        with closing(await self._connect(self._packet(), self._receiver.receive)) as connection:
            if self._inbound.filters and not (self._is_v5 or connection.is_bridge):
                self._echoes = Echoes()
            self._announce_here(_UP)
            try:
                if not (is_resumed := connection.accepted.result().session_present):
                    await self._begin_session(connection)
                self._has_connected = True
                self._announce_there()
                self._sender.attach(connection, self._expect_echo if self._echoes else None)
                self.stats.role = RUNNING
                connected()
                await until_first(
                    connection.wait(),
                    self._keep_subscribed(connection, is_resumed),
                    self._restore_retained(connection),
                )
            except ConnectionEndedError as error:
                self._sender.explain(connection, error)
                raise
            finally:
                self._announce_here(_DOWN)
                self._draining.append(self._receiver)
                self._receiver = self._receiver.successor()

    async def _begin_session(self, connection: Connection) -> None:
        if self._remote_subscriber.has_subscribed:
            self.stats.note(
                f"{connection.name} has lost the bridge's session, with any messages that it had queued"
            )
        # A new session here has just been sent the retained messages.
        self._owes_retained |= (
            self._has_connected or self.session.connection.accepted.result().session_present
        )
        await self._remote_subscriber.subscribe(connection)

    async def _keep_subscribed(self, connection: Connection, is_resumed: bool) -> None:
        """The file may have new filters, and an attempt whose CONNACK was lost can leave a session without any."""
        if is_resumed and self._inbound.filters:
            if self._remote_subscriber.has_subscribed:  # so that a suspect can be sent alone first
                await asyncio.sleep(STEADY_SECONDS)
            if not self._is_v5:
                # MQTT 3 sends the retained messages again. They must not be older than those that wait here.
                await _caught_up(self.session.receiver)
            await self._remote_subscriber.subscribe(connection)
        await self._remote_subscriber.retry(connection)

    async def _restore_retained(self, connection: Connection) -> None:
        """A broker that has lost the session may have lost those too. SluiceMQ queues them in order (I9)."""
        if self._owes_retained and self._settings.retain and connection.may_retain and self._subscriptions:
            # If the broker keeps no session and disconnects on one of them, each restore causes the next.
            await asyncio.sleep(min(2 ** min(self._refusals_in_a_row, 12) - 1, _LONGEST_RESTORE_PAUSE))
            if self._inbound.filters:  # its own values, if it still has them, may be newer
                await _caught_up(self._receiver)
            await self.session.connection.subscribe(
                [replace(subscription, retain_handling=0) for subscription in self._subscriptions]
            )
        self._owes_retained = False
        await connection.wait()

    def _announce_here(self, state: bytes) -> None:
        if topic := self._settings.local_state_topic:
            self.session.sender.send(Publication(topic, lambda _: None, 1, state, retain=True))

    def _announce_there(self) -> None:
        def done(rejection: str | None) -> None:
            self._is_announcing = False
            if rejection:
                self.stats.note(f"the state_topic is refused: {rejection}")

        if (topic := self._settings.state_topic) and not self._is_announcing:
            self._is_announcing = True
            self._sender.send(Publication(topic, done, 1, _UP, self._settings.retain))

    def _expect_echo(self, sent: Publication) -> None:
        if self._echoes and (qos := self._inbound.qos(sent.topic)) is not None:
            self._echoes.expect(sent.topic, sent.payload, min(qos, sent.qos), time.monotonic())

    def _packet(self) -> Connect:
        settings = self._settings
        is_inbound = bool(self._inbound.filters)
        will = Will(settings.state_topic, _DOWN, 1, settings.retain) if settings.state_topic else None
        packet = Connect(settings.client_id or self.client_id, clean_start=False, will=will)
        if not self._is_v5:
            return replace(packet, is_bridge=settings.try_private and is_inbound)
        properties = Properties(
            session_expiry_interval=NEVER if is_inbound else _OUTBOUND_EXPIRY,
            receive_maximum=self._receiver.window,
        )
        return replace(packet, version=ProtocolVersion.V5, properties=properties)

    async def _connect(
        self, packet: Connect, on_publish: Callable[[Connection, Publish], None]
    ) -> Connection:
        try:
            connection = await self._remote.connect(packet, on_publish)
        except ConnectionEndedError as error:
            if error.reason_code not in _UNKNOWN_PROTOCOL:
                raise
            if not packet.is_bridge:
                hint = ', and try version = "3.1.1"' if self._is_v5 else ""
                raise IntegrationError(f"{error}; if it is running, check the TLS settings{hint}") from None
            connection = await self._connect(replace(packet, is_bridge=False), on_publish)
        if connection.accepted.result().properties.maximum_qos == 0 and any(self._outbound.filters.values()):
            connection.close()
            raise IntegrationError(
                f"{connection.name} acknowledges no messages: set qos = 0 to use it anyway"
            )
        return connection


async def _caught_up(receiver: Receiver) -> None:
    with suppress(TimeoutError):
        async with asyncio.timeout(_CATCH_UP_SECONDS):
            await receiver.caught_up()


def _subscriptions(topics: TopicMap, is_v5: bool) -> list[Subscription]:
    """Retained messages cross when a filter is new, not at each connection."""
    return [
        Subscription(
            filter,
            qos,
            no_local=is_v5 and not parse_share(filter),  # [MQTT-3.8.3-4]
            retain_as_published=is_v5,
            retain_handling=int(is_v5),
        )
        for filter, qos in topics.filters.items()
    ]
