"""A client that keeps reconnecting, taking its session from node to node, and records what happens to it."""

import asyncio
import socket
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from edge.client import Client, ConnectionLostError, new_session
from edge.mqtt.inflight import Session as Flows
from edge.mqtt.packets import Connect, Publish, Will
from edge.mqtt.properties import NO_PROPERTIES, Properties
from tests.chaos.context import RunContext, until
from tests.chaos.history import (
    ABANDONED,
    CLOSED,
    DISCONNECTED,
    DROPPED,
    GIVEN_UP,
    Arrival,
    Connection,
    Message,
    Session,
)
from tests.chaos.plan import V5, WILLS, ClientPlan

_TIMEOUT = 8.0
"""Seconds to wait for CONNACK or SUBACK before trying another node. Retries wait twice as long, because a
saturated machine would otherwise spend its time on connections that their clients have given up."""
_ROUND_TRIPS = 20
"""Added to that while Kafka is slow: a CONNECT at an edge needs 14 in series."""
_SESSION_EXPIRY = 86_400  # seconds; longer than any run
_RETRY_SECONDS = 0.3
_GIVING_UP = 0.15
"""The share of a roaming client's CONNECTs that it abandons."""
_PATIENCE = (0.0, 0.002, 0.02, 0.1)
"""Seconds after which it does: before the node has read the CONNECT, while the session moves, or just afterwards."""


class Roamer:
    """Keeps one client id connected most of the time."""

    def __init__(self, context: RunContext, plan: ClientPlan) -> None:
        self.plan = plan
        self.name = plan.name
        self.node = ""
        """The node of the current connection or attempt."""
        self.visits: list[Connection] = []
        """The accepted connections."""
        self.client: Client | None = None
        """The current connection, once it is prepared."""
        self._context = context
        self._timeline = context.timeline
        self._history = context.history
        self._choice = context.options.random(plan.name)
        self._attempts = 0
        self._is_retrying = False
        self._session = self._new_session()
        self._flows = new_session()
        self._latest: Client | None = None
        self._abandoned: list[Client] = []
        self._moving = asyncio.Event()
        self._will_topic = context.options.scoped(f"{WILLS}/{plan.name}")
        if plan.has_will:
            self._history.wills[self._will_topic] = []

    @property
    def is_ready(self) -> bool:
        """Whether it is connected and not about to move."""
        return self.client is not None and not self._moving.is_set()

    @property
    def is_drained(self) -> bool:
        """Whether it waits for no acknowledgement or PUBREL."""
        return True

    async def roam(self) -> None:
        """Connect, stay for a while and leave, until cancelled."""
        while True:
            client = self.client = await self._connect_anywhere()
            self._moving.clear()
            self._context.present.add(self.name)
            async with asyncio.TaskGroup() as group:
                working = group.create_task(self._work(client))
                await self._stay(client)
                await self._await_turn(client)
                self._context.present.discard(self.name)
                working.cancel()
            self.client = None
            await self._leave(client)
            if not self._moving.is_set() and self.visits[-1].end != ABANDONED and self._context.is_roaming:
                with suppress(TimeoutError):
                    async with asyncio.timeout(self._choice.uniform(*self.plan.offline)):
                        await self._context.draining.wait()

    def move(self) -> None:
        """Reconnect now, to another node if possible."""
        self._moving.set()

    def close(self) -> None:
        """Drop all connections, without recording that."""
        for client in filter(None, (*self._abandoned, self._latest)):
            client.ended.cancel()
            client.drop()

    async def _prepare(self, client: Client, session_present: bool) -> None:
        """Called after each CONNACK. May raise `ConnectionLostError`."""

    async def _work(self, client: Client) -> None:
        """Called after `_prepare`, and cancelled when the client leaves."""

    @property
    def _label(self) -> str:
        return f"{self.name}/{self._attempts}@{self.node}"

    def _record(self, event: str) -> None:
        self._timeline.record(f"{self._label} {event}")

    def _receive(self, packet: Publish) -> None:
        pause = 0.0
        if self.plan.pause is not None and not self._context.draining.is_set():
            pause = max(self.plan.pause, self._context.least_pause)
        record_arrival(self._context, self._session, self._label, packet, pause)
        if self._latest and pause:
            self._latest.pause_reading()  # The next message waits in the socket, unacknowledged.
            asyncio.get_running_loop().call_later(pause, self._latest.resume_reading)

    def _ended(self, how: str) -> None:
        connection = self._session.connections[-1]
        connection.ended_at, connection.end = self._timeline.now(), how
        self._record(how)

    def _closed(self, connection: Connection, label: str, ended: asyncio.Future[int | None]) -> None:
        if not ended.cancelled():
            connection.closed_at = self._timeline.now()
            if connection.end == ABANDONED:
                self._timeline.record(f"{label} closed after being abandoned")

    def _destinations(self) -> Sequence[str]:
        if self.plan.home:
            return [self.plan.home]
        nodes, visited = self._history.nodes, {visit.node for visit in self.visits}
        # An edge that spools QoS 2 requires that its clients use no other node.
        names = [name for name, node in nodes.items() if 2 not in node.spools]
        if spooling := [name for name in names if nodes[name].spools and name not in visited]:
            return spooling
        if not (self._moving.is_set() and self.visits):
            return names
        last = self.visits[-1].node
        others = [name for name in names if name != last] or names
        if not self._context.draining.is_set():
            return others
        return [name for name in others if nodes[name].is_edge != nodes[last].is_edge] or others

    async def _connect_anywhere(self) -> Client:
        self._is_retrying = False
        while True:
            try:
                if self._context.is_roaming and self._choice.random() < _GIVING_UP:
                    await self._give_up(self._choice.choice(self._destinations()))
                return await self._connect(self._choice.choice(self._destinations()))
            except (ConnectionLostError, OSError) as error:
                self._ended(f"failed: {error!r}")
                self._is_retrying = True
                await asyncio.sleep(_RETRY_SECONDS)

    async def _give_up(self, node: str) -> None:
        """Send a CONNECT, and close the connection without reading the answer."""
        connection = self._begin(node)
        client = Client(self._connect_packet(connection, 0), self._receive)
        client.ignore()
        await self._dial(client, connection)
        try:
            await asyncio.sleep(self._choice.choice(_PATIENCE))
        finally:
            client.drop()
        self._ended(GIVEN_UP)

    async def _connect(self, node: str) -> Client:
        connection = self._begin(node)
        client = await self._open(connection)
        self._flows = client.session
        connection.accepted_at = self._timeline.now()
        present = connection.session_present = client.connected.result().session_present
        self._record(f"CONNACK session_present={present:d}")
        self.visits.append(connection)
        try:
            async with asyncio.timeout(self._timeout()):
                await self._prepare(client, present)
        except BaseException:
            client.drop()
            raise
        return client

    def _begin(self, node: str) -> Connection:
        self.node = node
        self._attempts += 1
        connection = Connection(node, self._timeline.now())
        if self._context.options.presence:
            connection.user = f"{self.name}/{self._attempts}"
        if self.plan.has_will:
            wills = self._history.wills[self._will_topic]
            connection.will = Message(self._will_topic, len(wills), 2, connection.opened_at, [node])
            connection.will.delay = self.plan.will_delay
            connection.will.tenant = self._context.tenant
            wills.append(connection.will)
        if self._session.is_lasting and self._session.connections:
            self._session.connections.append(connection)
        else:
            self._session = self._new_session(connection)
            self._history.sessions.append(self._session)
        self._record(f"CONNECT will={connection.will}" if connection.will else "CONNECT")
        return connection

    def _new_session(self, *connections: Connection) -> Session:
        plan = self.plan
        return Session(
            plan.name,
            plan.is_persistent,
            list(connections),
            receive_maximum=plan.receive_maximum,
            is_application=plan.is_application,
            skips_copies=plan.has_options,
        )

    def _new_client(self, packet: Connect, flows: Flows | None) -> Client:
        return Client(packet, self._receive, flows)

    def _connect_packet(self, connection: Connection, keep_alive: int) -> Connect:
        packet = connect_packet(
            self.plan, keep_alive, connection.will, self._context.password, connection.user
        )
        if tenant := self._context.tenant:
            return replace(packet, user_name=connection.user or self.plan.user_name, password=tenant.encode())
        return packet

    def _timeout(self) -> float:
        return _TIMEOUT * (2 if self._is_retrying else 1) + _ROUND_TRIPS * self._context.round_trip

    async def _dial(self, client: Client, connection: Connection) -> None:
        node, loop = self._history.nodes[self.node], asyncio.get_running_loop()
        client.ended.add_done_callback(partial(self._closed, connection, self._label))
        async with asyncio.timeout(self._timeout()):  # A lost host refuses no connection.
            transport, _ = await loop.create_connection(
                lambda: client, node.host, node.port, ssl=self._context.tls
            )
        if opened := transport.get_extra_info("socket"):  # Nor does it close an abandoned one.
            opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    async def _open(self, connection: Connection) -> Client:
        keep_alive = self._choice.choice((0, 5))  # Only some clients detect a frozen gateway.
        flows = self._flows if self.plan.is_persistent else None
        client = self._latest = self._new_client(self._connect_packet(connection, keep_alive), flows)
        await self._dial(client, connection)
        await await_connack(client, self._timeout())
        return client

    async def _stay(self, client: Client) -> None:
        moving = asyncio.ensure_future(self._moving.wait())
        events: set[asyncio.Future[Any]] = {client.ended, moving}
        try:
            while True:
                seconds = self._choice.uniform(*self.plan.online)
                done, _ = await asyncio.wait(events, timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
                if done or self._context.is_roaming:
                    return
        finally:
            moving.cancel()

    async def _await_turn(self, client: Client) -> None:
        if partner := self.plan.partner:
            await until(lambda: partner in self._context.present or client.ended.done())

    async def _leave(self, client: Client) -> None:
        if client.ended.done():
            reason = client.ended.result()
            self._ended(CLOSED if reason is None else f"{CLOSED} ({reason:#04x})")
            return
        self._ended(how := self._choice.choice((DROPPED, DISCONNECTED, ABANDONED)))
        if how == ABANDONED:
            client.ignore()
            self._abandoned.append(client)
        elif how == DISCONNECTED:
            await client.disconnect()
        else:
            client.drop()
            await client.ended


def connect_packet(
    plan: ClientPlan,
    keep_alive: int = 0,
    will: Message | None = None,
    password: bytes | None = None,
    user: str | None = None,
) -> Connect:
    """A client's CONNECT. `user` is its user name if it has no password."""
    properties = Properties(
        session_expiry_interval=_SESSION_EXPIRY if plan.is_persistent else None,
        receive_maximum=plan.receive_maximum,
    )
    return Connect(
        plan.name,
        plan.version,
        clean_start=not plan.is_persistent,
        keep_alive=keep_alive,
        user_name=plan.user_name if password else user,
        password=password,
        will=_as_will(will) if will else None,
        properties=properties if plan.version is V5 else NO_PROPERTIES,
    )


def _as_will(message: Message) -> Will:
    properties = Properties(will_delay_interval=message.delay) if message.delay else NO_PROPERTIES
    return Will(message.topic, message.payload, message.qos, properties=properties)


def record_arrival(
    context: RunContext, session: Session, label: str, packet: Publish, pause: float = 0.0
) -> None:
    """Add a PUBLISH on a session's latest connection to the history and the timeline."""
    message, now = context.history.identify(packet.topic, packet.payload), context.timeline.now()
    identifiers = packet.properties.subscription_identifiers
    context.timeline.record(
        f"{label} received {message or (packet.topic, packet.payload)} id={packet.packet_id} qos={packet.qos}"
        f" dup={packet.dup:d} retain={packet.retain:d}{f' for {identifiers}' if identifiers else ''}"
    )
    number, connection = message.number if message else -1, len(session.connections) - 1
    is_copy = packet.retain and not session.skips_copies
    arrival = Arrival(packet.topic, number, packet.qos, now, connection, is_copy, packet.dup, pause)
    keeps_retain = packet.retain and session.skips_copies
    session.arrivals.append(replace(arrival, identifiers=identifiers, keeps_retain=keeps_retain))
    if packet.qos and context.expect_acknowledgement:
        context.expect_acknowledgement(session, packet.packet_id)
    if message and not is_copy:
        message.delivered_at = min(message.delivered_at, now)


async def await_connack(client: Client, seconds: float) -> None:
    """Drop the connection if it has no CONNACK after this time.

    Cancelling the wait instead could miss a simultaneous CONNACK, and the messages resent after it.

    Raises:
        ConnectionLostError: It was dropped, or the node closed or refused it.
    """
    await asyncio.wait([client.connected], timeout=seconds)
    if not client.connected.done():
        client.drop()
    await client.connected
