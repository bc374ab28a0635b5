"""The clients that only seeds have. The others are those of a chaos run."""

import asyncio
import itertools
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial

from admin.clients.commands import Commands
from admin.clients.errors import ClusterTimeoutError, NotReadyError
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Publish, Subscription
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import PacketType
from edge.mqtt.reason_codes import FAILURE
from edge.mqtt.writing import write_packet
from sluicemq.contracts import session_event
from sluicemq.contracts.command_answer import MOVED
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_event import CHANGE, DISCONNECT
from sluicemq.formats.mount_points import MountPoint
from sluicemq.kafka_io.writing import Writer
from tests.chaos import history
from tests.chaos.history import DISCONNECTED, NEVER, Change, Wait
from tests.chaos.plan import V4, V5, PublisherPlan, SubscriberPlan
from tests.chaos.traffic import Publisher, Subscriber
from tests.chaos.workload import client_of
from tests.simulation.hasty_clients import HASTY_CLIENTS
from tests.simulation.omissions import omit_packets

ADMINISTRATORS_KAFKA = "kafka-of-the-administrator.invalid:9092"
_FORGETTING = 0.25
_MOST_FORGOTTEN = 2
"""In one connection. More would fill a small window, and MQTT then requires the broker to wait."""
_HANGING_SECONDS = 2.0
_DISCONNECTING = 0.2
"""The share of an administrator's commands."""
_RETRY_SECONDS = 0.2
_PATIENCE = 20.0
"""Seconds after which a bystander gives a visit up."""


@dataclass(frozen=True)
class ForgetfulPlan(SubscriberPlan):
    """It omits a PUBACK now and then, as when a handler raises."""


class Forgetful(Subscriber):
    def _new_client(self, packet, flows):
        client, self._forgotten = super()._new_client(packet, flows), []
        forgotten = self._forgotten
        omit_packets(client, lambda frame: _acknowledged_by(frame) in forgotten)
        return client

    def _receive(self, packet):
        super()._receive(packet)
        may_forget = self._context.is_roaming and packet.qos == 1 and len(self._forgotten) < _MOST_FORGOTTEN
        # The client has already written the PUBACKs of the messages that it has read together with the CONNACK.
        is_acknowledged = self.client is None
        if may_forget and self._choice.random() < _FORGETTING and not is_acknowledged:
            self._forgotten.append(packet.packet_id)
            self._session.arrivals[-1] = replace(self._session.arrivals[-1], is_forgotten=True)
            self._record(f"forgets the PUBACK id={packet.packet_id}")


def _acknowledged_by(frame):
    return int.from_bytes(frame[2:4]) if frame[0] >> 4 == PacketType.PUBACK else None


@dataclass(frozen=True)
class HangingPlan(SubscriberPlan):
    """Its handler hangs before it leaves, so it has QoS 2 messages for which it never sends PUBREC."""


class Hanging(Subscriber):
    async def _leave(self, client):
        if self._context.is_roaming:
            omit_packets(client, lambda frame: frame[0] >> 4 == PacketType.PUBREC)
            await asyncio.wait([client.ended], timeout=_HANGING_SECONDS)
        await super()._leave(client)


@dataclass(frozen=True)
class CarelessPlan(PublisherPlan):
    """It ends its connections with a packet that the broker must refuse."""


_UNTIL_REFUSED = 30.0
"""Seconds. A node may hold packets back for 10, and then wait as long for their answers."""


class Careless(Publisher):
    async def _work(self, client):
        await asyncio.sleep(self._choice.uniform(*self.plan.online) / 2)
        if not self._context.is_roaming or client.ended.done():
            return
        if len(self._in_flight) < self._history.limits.in_flight:
            self.publish_next(*self._choice.choice(self.plan.topics))
        wildcard = write_packet(Publish("bad/x", b"", qos=1, packet_id=60_000), self.plan.version)
        kind, packet = self._choice.choice(
            (
                ("a wildcard in its topic", wildcard.replace(b"bad/x", b"bad/#")),
                ("2 MiB", b"\x30\x80\x80\x80\x01" + bytes(100)),
                ("a reserved type", b"\x00\x00"),
            )
        )
        self._session.connections[-1].bad_packet_at = self._timeline.now()
        self._record(f"sent a packet with {kind}")
        self.client = None  # Nothing follows it.
        client._transport.write(packet)

    async def _stay(self, client):
        """It leaves the closing to the node. A client that closes first cannot expect answers."""
        await super()._stay(client)
        if self._session.connections[-1].bad_packet_at < NEVER:
            await asyncio.wait([client.ended], timeout=_UNTIL_REFUSED)


@dataclass(frozen=True)
class RestartingPlan(SubscriberPlan):
    """It gives its persistent session up now and then, by Clean Start or a short expiry, and begins another."""

    _: KW_ONLY
    other_filters: tuple[str, ...] = ()
    """It subscribes to them in one packet, after `filter`."""
    restarts: float = 0.4
    """The share of its connections that are their session's last."""


class Restarting(Subscriber):
    def __init__(self, context, plan):
        super().__init__(context, plan)
        self._replaced = None
        """The session that it has given up, until the next one has begun."""

    async def _leave(self, client):
        is_last = self._context.is_roaming and self._choice.random() < self.plan.restarts
        if is_last and not client.ended.done() and self._choice.random() < 0.5:
            expiry = self._choice.choice((0, 1, 3))
            self._ended(DISCONNECTED)
            self._record(f"lets its session expire in {expiry} s")
            client.core.disconnect(properties=Properties(session_expiry_interval=expiry))
            client._handle_events()
            await client.ended
        else:
            await super()._leave(client)
        if is_last:
            self._replaced, self._flows = self._session, None
            self._session.discarded_at = self._timeline.now()

    def _connect_packet(self, connection, keep_alive):
        connection.has_clean_start = self._replaced is not None
        return replace(
            super()._connect_packet(connection, keep_alive), clean_start=connection.has_clean_start
        )

    async def _prepare(self, client, session_present):
        if self._replaced is not None:
            self._replaced.discarded_at, self._replaced = self._timeline.now(), None
        await super()._prepare(client, session_present)
        confirmed = {change.filter for change in self._session.changes if change.acknowledged_at < NEVER}
        if missing := [filter for filter in self.plan.other_filters if filter not in confirmed]:
            await self._subscribe_all(client, missing)

    async def _subscribe_all(self, client, filters):
        changes = [Change(filter, self.plan.qos, self._timeline.now()) for filter in filters]
        self._session.changes += changes
        self._record(f"SUBSCRIBE {len(filters)} filters")
        reasons = await client.subscribe(*(Subscription(filter, self.plan.qos) for filter in filters))
        self._record(f"SUBACK {sorted(set(reasons))}")
        if set(reasons) != {self.plan.qos}:
            client.drop()
            raise ConnectionLostError(f"{self.name} got {set(reasons)} for its filters.")
        for change in changes:
            change.acknowledged_at = self._timeline.now()


@dataclass(frozen=True)
class SweepingPlan(PublisherPlan):
    """It publishes on all its topics at once, and then pauses."""


class Sweeping(Publisher):
    async def publish(self):
        while not self._context.draining.is_set():
            for topic, qos in self.plan.topics:
                while len(self._in_flight) >= self._history.limits.in_flight:  # noqa: ASYNC110 - no event
                    await asyncio.sleep(0.02)
                self.publish_next(topic, qos)
            await asyncio.sleep(self._choice.uniform(4.0, 12.0))


@dataclass(frozen=True)
class ConversingPlan(PublisherPlan, SubscriberPlan):
    """It subscribes to topics on which it also publishes. A clean session can only publish at QoS 0."""


class Conversing(Publisher, Subscriber):
    @property
    def is_drained(self):
        return Publisher.is_drained.fget(self) and Subscriber.is_drained.fget(self)

    async def _prepare(self, client, session_present):
        await Publisher._prepare(self, client, session_present)
        await Subscriber._prepare(self, client, session_present)


@dataclass(frozen=True)
class AdministeredPlan(SubscriberPlan):
    """An administrator makes its changes, whether it is connected or not, and disconnects it now and then."""


class Administered(Subscriber):
    async def roam(self):
        await asyncio.gather(super().roam(), self._administer())

    async def _work(self, _client):
        pass

    async def _administer(self):
        commands = Commands(ADMINISTRATORS_KAFKA, KafkaTopics(), Writer(ADMINISTRATORS_KAFKA))
        while True:
            await asyncio.sleep(self._choice.uniform(*self.plan.between_changes))
            if not self._context.is_roaming:
                continue
            if self._choice.random() < _DISCONNECTING:
                self._record("is disconnected by an administrator")
                await self._command(partial(commands.send, self._context.cluster_id(self.name), DISCONNECT))
                continue
            change = Change(*self._choice.choice(self.plan.changes), self._timeline.now())
            self._session.changes.append(change)
            self._record(f"is given {change.filter} qos={change.qos} by an administrator")
            await self._command(partial(self._send_change, commands, change))
            change.acknowledged_at = self._timeline.now()

    def _send_change(self, commands, change):
        tenant, client_id = self._context.tenant, self._context.cluster_id(self.name)
        filter = MountPoint(tenant).filter(change.filter) if tenant else change.filter
        if change.qos is None:
            return commands.send(client_id, CHANGE, filters=[filter])
        floors = commands.newest_publishes()
        wanted = session_event.Subscription(filter, change.qos, floors=floors, by_administrator=True)
        return commands.send(client_id, CHANGE, [wanted])

    async def _command(self, send):
        """Repeat it until it is carried out, as the errors advise."""
        while True:
            with suppress(NotReadyError, ClusterTimeoutError):
                answer = await asyncio.to_thread(send)
                self._record(f"has the administrator's answer: {answer.outcome} {list(answer.reasons)}")
                if answer.outcome != MOVED and max(answer.reasons, default=0) < FAILURE:
                    return
            await asyncio.sleep(_RETRY_SECONDS)


_CLIENTS = {
    AdministeredPlan: Administered,
    ForgetfulPlan: Forgetful,
    HangingPlan: Hanging,
    CarelessPlan: Careless,
    ConversingPlan: Conversing,
    RestartingPlan: Restarting,
    SweepingPlan: Sweeping,
    **HASTY_CLIENTS,
}


def any_client_of(context, plan):
    return _CLIENTS.get(type(plan), client_of)(context, plan)


class Bystanders:
    """New clean clients, one after the other. Each sends itself a message, directly and through a share group."""

    def __init__(self, context, pause):
        """`pause` is the mean time between two of them, in seconds."""
        self._context, self._pause = context, pause
        self._choice = context.options.random("bystanders")
        self._are_pipelining = context.options.random("pipelining").random() < 0.3
        """Whether they publish without waiting for their SUBACK (I15)."""
        context.history.waits = []

    async def run(self):
        """Until the faults are over."""
        context = self._context
        nodes = [name for name, node in context.history.nodes.items() if not node.spools]
        async with asyncio.TaskGroup() as visits:
            for number in itertools.count():
                await asyncio.sleep(self._choice.uniform(0, 2 * self._pause))
                if context.draining.is_set():
                    return
                if context.is_roaming:
                    visits.create_task(self._visit(f"bystander-{number}", self._choice.choice(nodes)))

    async def _visit(self, name, node):
        address, inbox = self._context.history.nodes[node], {}
        packet = Connect(name, self._choice.choice((V4, V5)), keep_alive=0)

        def arrival(topic):
            return inbox.setdefault(topic, asyncio.get_running_loop().create_future())

        def receive(message):
            if not arrival(message.topic).done():
                arrival(message.topic).set_result(None)

        async def wait_for(answer, awaitable):
            timeline = self._context.timeline
            self._context.history.waits.append(wait := Wait(name, node, answer, timeline.now()))
            timeline.record(f"{name}@{node} waits for its {answer}")
            result = await asyncio.wait_for(awaitable, _PATIENCE)
            wait.ended_at = timeline.now()
            timeline.record(f"{name}@{node} has its {answer}")
            return result

        with suppress(ConnectionLostError, OSError):
            client = await wait_for(
                history.CONNACK, Client.connect(address.host, address.port, packet, receive)
            )
            try:
                filters = Subscription(f"{name}/own", 1), Subscription(f"$share/{name}/{name}/shared", 1)
                subscribing = asyncio.ensure_future(client.subscribe(*filters))
                if self._are_pipelining:
                    await asyncio.sleep(0)
                    client.publish(f"{name}/own", b"", 0)
                await wait_for(history.SUBACK, subscribing)
                if self._are_pipelining:
                    await wait_for(history.MESSAGE, arrival(f"{name}/own"))
                    inbox.clear()
                for topic, answer in ((f"{name}/own", history.MESSAGE), (f"{name}/shared", history.SHARED)):
                    await wait_for(history.PUBACK, client.publish(topic, b"", 1))
                    await wait_for(answer, arrival(topic))
                await client.disconnect()
            finally:
                client.drop()
