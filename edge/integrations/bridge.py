"""Exchanges messages with another MQTT broker. Each side's PUBACK waits for the other's."""

from __future__ import annotations

import asyncio
import secrets
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial

from typing_extensions import override

from configuration.integrations.bridge import Bridge, Broker
from contracts.session_event import NEVER
from edge.integrations.connection import Connection
from edge.integrations.echoes import Echoes
from edge.integrations.endpoint import Endpoint
from edge.integrations.errors import ConnectionEndedError, IntegrationError, RejectedError
from edge.integrations.integration import Integration
from edge.integrations.receiver import WINDOW, Message, Receiver
from edge.integrations.retries import keep_trying, until_first
from edge.integrations.sender import Publication, Sender
from edge.integrations.topic_map import TopicMap
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from telemetry.integrations import RUNNING, IntegrationStats

_CATCH_UP_SECONDS = 30.0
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
        self._settings, self._remote = settings, Endpoint(settings)
        self._outbound, self._inbound = TopicMap(settings.topics, "out"), TopicMap(settings.topics, "in")
        stats = IntegrationStats(name, "bridge", str(self._remote))
        super().__init__(
            stats, broker, _subscriptions(self._outbound, is_v5=True), settings.dead_letter_topic
        )
        self._is_v5 = settings.version == "5"
        self._was_subscribed = False
        self._clear()

    @override
    def backlog(self, end_offset: int | None) -> int | None:
        outbound = super().backlog(end_offset)
        return None if outbound is None else outbound + self._receiver.held

    @override
    async def check_target(self) -> str:
        # A broker may admit only the configured client id. Its session must stay as it is.
        is_own = self._settings.client_id is not None
        packet = self._packet()
        if not is_own:
            packet = Connect(f"sluicemq{secrets.token_hex(6)}", packet.version)
        for _ in self._remote.each_address():
            with closing(await self._connect(packet, lambda *_: None)) as connection:
                await connection.require([] if is_own else _subscriptions(self._inbound, self._is_v5))
        return str(self._remote)

    @override
    def _clear(self) -> None:
        self._sender = Sender(self._settings.max_in_flight, self._settings.max_disconnects)
        self._receiver = Receiver(self._accept_remote, self.stats, is_local=False)
        self._echoes: Echoes | None = None

    @override
    def _accept(self, message: Message) -> None:
        self._pass_on(message, self._outbound, self._sender)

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
        packet, done = message.packet, partial(self.session.settle, message)
        try:
            topic = topics.translate(packet.topic)
        except RejectedError as error:
            done(str(error))
            return
        if topic is None:
            self.session.drop(message)  # its filter was removed from the file
            return
        qos = min(packet.qos, 1)
        sender.send(
            Publication(
                topic, packet.payload, done, qos, packet.retain, packet.properties, message.expires_at
            )
        )

    @override
    async def _forward(self) -> None:
        await keep_trying(self._exchange, self.stats, "remote")

    async def _exchange(self, connected: Callable[[], None]) -> None:
        await self._receiver.is_empty.wait()  # otherwise a flapping link would pile up repeats
        packet, self._echoes = self._packet(), None
        window = packet.properties.receive_maximum or WINDOW
        self._receiver = Receiver(self._accept_remote, self.stats, is_local=False, window=window)
        with closing(await self._connect(packet, self._receiver.receive)) as connection:
            if self._inbound.filters and not (self._is_v5 or connection.is_bridge):
                self._echoes = Echoes()
            if is_resumed := connection.accepted.result().session_present:
                self._sender.attach(connection, self._expect_echo if self._echoes else None)
            else:
                await self._begin_session(connection)
            self.stats.role = RUNNING
            connected()
            try:
                if is_resumed:
                    await self._subscribe_again(connection)
                await connection.wait()
            except ConnectionEndedError as error:
                raise self._sender.explain(error) from None

    async def _begin_session(self, connection: Connection) -> None:
        if self._was_subscribed:
            self.stats.note(
                f"{connection.name} has lost the bridge's session, with any messages that it had queued"
            )
        await self._subscribe(connection)
        self._sender.attach(connection, self._expect_echo if self._echoes else None)

    async def _subscribe_again(self, connection: Connection) -> None:
        """The file may have new filters, and an attempt whose CONNACK was lost can leave a session without any."""
        if not self._is_v5:
            # MQTT 3 sends the retained messages again. They must not be older than those that wait here.
            with suppress(TimeoutError):
                async with asyncio.timeout(_CATCH_UP_SECONDS):
                    await until_first(connection.wait(), self.session.receiver.caught_up())
        await self._subscribe(connection)

    async def _subscribe(self, connection: Connection) -> None:
        await connection.require(_subscriptions(self._inbound, self._is_v5))
        self._was_subscribed = bool(self._inbound.filters)

    def _expect_echo(self, sent: Publication) -> None:
        if self._echoes and (qos := self._inbound.qos(sent.topic)) is not None:
            self._echoes.expect(sent.topic, sent.payload, min(qos, sent.qos), time.monotonic())

    def _packet(self) -> Connect:
        client_id, is_clean = self._settings.client_id or self.client_id, not self._inbound.filters
        if not self._is_v5:
            return Connect(
                client_id, clean_start=is_clean, is_bridge=self._settings.try_private and not is_clean
            )
        properties = Properties(
            session_expiry_interval=0 if is_clean else NEVER, receive_maximum=self._receiver.next_window
        )
        return Connect(client_id, ProtocolVersion.V5, is_clean, properties=properties)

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


def _subscriptions(topics: TopicMap, is_v5: bool) -> list[Subscription]:
    """Retained messages cross when a filter is new, not at each connection."""
    return [
        Subscription(filter, qos, no_local=is_v5, retain_as_published=is_v5, retain_handling=int(is_v5))
        for filter, qos in topics.filters.items()
    ]
