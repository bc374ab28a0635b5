"""What goes wrong in a seed. A fault is a coroutine function that takes a `Stage`, and returns once it is lifted."""

import asyncio
import signal
from collections.abc import Callable
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace

from admin.clients.errors import ClusterTimeoutError, NotReadyError
from admin.cluster.questions import Questions
from coordinator.fencing import node_transactional_id
from edge.client import Client, ConnectionLostError
from edge.mqtt.packets import Connect, Subscription
from sluicemq.contracts.cluster_version import UNNUMBERED
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.contracts.state_record import GatewayState
from sluicemq.contracts.syncing import FLUSH, SYNCED
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.contracts.trace_record import TraceSwitch, encode_switch
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.kafka_io import KafkaException
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.writing import Writer
from tests.chaos.context import until
from tests.chaos.history import EDGE, GATEWAY, KAFKA, NEVER, ROUTER, SINK, STORE, Failure
from tests.chaos.traffic import Publisher, Subscriber
from tests.simulation import retention, store, upgrading
from tests.simulation.cluster import KAFKA as KAFKA_ADDRESS
from tests.simulation.growing import try_to_grow
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.event_loop import send_signal
from tests.simulation.machine.scheduler import scheduler

_DURATIONS = ((0.2, 2.0), (2.0, 8.0), (8.0, 18.0))
"""Seconds below, around and beyond a session timeout or a lease."""
_TAKEOVER = (1.0, 4.0)
"""Seconds after which a standby router starts."""
_UNTIL_LOST = ((11.0, 16.0),)
"""Seconds in which a gateway is declared lost, and its clients continue elsewhere."""
_LONG_STAY = (45.0, 60.0)
_MOVING_SECONDS = 15.0
_LATE_READER = 0.3
_UNEVEN = (0.0, 0.0, 0.01, 0.04)
"""Seconds each way. They are more than a write takes, and less than any fault."""
_NOTICED = 6.0
"""Seconds of an outage of Kafka after which every coordinator knows of it."""
_SLOW_LEADER = (0.0, 0.05, 0.2)
_UNWRITTEN = (0.01, 1.0, 30.0)
"""Seconds. Linux writes a file back within 30."""
_IN_USE = 2.0
"""A Kafka client that has made a request within so many seconds is worth slowing down."""


@dataclass(frozen=True)
class Fault:
    inject: Callable
    weight: float = 1.0
    is_possible: Callable = lambda _layout: True


FAULTS, BACKGROUND = {}, {}


def fault(weight=1.0):
    def register(inject):
        FAULTS[inject.__name__] = Fault(inject, weight)
        return inject

    return register


def node_fault(inject):
    """It becomes two faults: one for the nodes with a coordinator, and one for remote edges."""
    name = inject.__name__
    FAULTS[f"{name}_gateway"] = Fault(partial(inject, role=GATEWAY), weight=2.0)
    FAULTS[f"{name}_edge"] = Fault(partial(inject, role=EDGE), is_possible=lambda layout: layout.edges > 0)
    return inject


def background(run):
    BACKGROUND[run.__name__] = run
    return run


class Stage:
    """What faults act on, and where they are recorded."""

    def __init__(self, contexts, cluster, clients):
        """There is a context for each tenant. They share their lists of faults."""
        self.context, self.cluster, self.random = contexts[0], cluster, contexts[0].options.random("faults")
        self._contexts, self._clients = contexts, clients

    def sessions(self):
        """Of all tenants, each with its client id in the cluster."""
        for context in self._contexts:
            for session in context.history.sessions:
                yield context.cluster_id(session.client), session

    def node(self, role):
        cluster = self.cluster
        return self.random.choice(
            cluster.edges if role == EDGE else [*cluster.gateways, *cluster.coordinators]
        )

    async def gather_at(self, node, is_wanted):
        """Move some of the roaming clients to a node, where they then stay for long."""

        async def move(client):
            plan = client.plan
            client.plan = replace(plan, home=node, online=_LONG_STAY)
            client.move()
            try:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_MOVING_SECONDS):
                        await until(lambda: client.is_ready and client.node == node)
            finally:
                client.plan = plan

        wanted = filter(is_wanted, self._clients)
        await asyncio.gather(*(move(client) for client in wanted if not client.plan.home))

    def fullest(self, nodes):
        """The one with the most clients."""
        return max(nodes, key=lambda node: sum(client.node == node for client in self._clients))

    def process(self, name):
        return self.cluster.components[name].process

    async def stop(self, name, number=signal.SIGTERM):
        """Send a component a signal, and wait until that process has ended."""
        send_signal(process := self.process(name), number)
        async with self.context.expecting(f"{name} to stop"):
            await until(lambda: process.is_dead)

    @asynccontextmanager
    async def failing(self, role, name, how, *, only_delays=False):
        """Record a fault, until the cluster works again. With `only_delays`, it excuses no loss or duplicate."""
        timeline, history = self.context.timeline, self.context.history
        failure = Failure(role, name, timeline.now())
        (history.stalls if only_delays else history.failures).append(failure)
        timeline.announce(f"FAULT {name} {how}")
        yield failure
        timeline.announce(f"FAULT {name} is left alone again")
        async with self.context.expecting(f"the cluster to recover from the fault of {name}"):
            await until(self.cluster.has_started)
            await self._new_delivery()
        failure.ended_at = timeline.now()
        timeline.announce(f"FAULT {name} is over")

    async def hold(self, node=None, durations=_DURATIONS):
        """Let a fault last, while most of a node's clients lose their patience and move."""
        seconds = self.random.uniform(*self.random.choice(durations))
        await asyncio.sleep(patience := self.random.uniform(0, min(seconds, 2.0)))
        for client in self._clients:
            if client.is_ready and client.node == node and self.random.random() < 0.6:
                client.move()
        await asyncio.sleep(seconds - patience)

    async def busy_moment(self, name, every=0.004):
        """Soon after a process has sent a request to Kafka. A random moment would find most of them idle."""
        clients, since = broker.links[name].clients, scheduler.now
        for _ in range(500):
            await asyncio.sleep(self.random.uniform(0, every))
            if any(client.used_at > since and hasattr(client, "produce") for client in clients):
                return

    async def publishing_node(self, role):
        """The next node to which a client sends a publish. None if none with that role gets any."""
        topics, since = self.context.history.published.values(), self.context.timeline.now()
        nodes = self.cluster.edges if role == EDGE else self.cluster.gateways
        for _ in range(1_000):
            await asyncio.sleep(self.random.uniform(0, 0.004))
            for message in (messages[-1] for messages in topics if messages):
                if message.sent_at > since and message.sent_through[-1] in nodes:
                    return message.sent_through[-1]
        return None

    async def committing_node(self):
        """The next gateway that works on a transaction for its clients, such as a QoS 2 publish. None if none does."""
        cluster, since = self.cluster, scheduler.now
        for _ in range(1_000):
            await asyncio.sleep(self.random.uniform(0, 0.004))
            for name in cluster.gateways:
                own_id = node_transactional_id(cluster.topics, name)
                used = (client for client in broker.links[name].clients if client.used_at > since)
                if any(client.config.get("transactional.id") == own_id for client in used):
                    return name
        return None

    async def _new_delivery(self):
        topics, since = self.context.history.published.values(), self.context.timeline.now()

        def is_delivered(messages):
            return any(
                message.sent_at > since and message.delivered_at < NEVER for message in messages[-200:]
            )

        await until(lambda: not topics or any(map(is_delivered, topics)))


@contextmanager
def _frozen(process):
    process.freeze()
    yield
    process.resume()


def _readers(name):
    return [
        client for client in broker.links[name].clients if hasattr(client, "assign") and not client.is_closed
    ]


async def _recover_unevenly(stage, name):
    """Each Kafka client has its own connection. So a node can write for a while before it reads that it was lost."""
    late = [reader for reader in _readers(name) if stage.random.random() < 0.7]
    for reader in late:
        reader.delay = _LATE_READER
    await asyncio.sleep(2.0)
    for reader in late:
        reader.delay = 0.0


@asynccontextmanager
async def _cut_off(stage, name, *, may_stall=True):
    link, is_stall = broker.links[name], may_stall and stage.random.random() < 0.5
    stage.context.timeline.announce(f"FAULT {name}'s connections {'stall' if is_stall else 'are reset'}")
    link.stalls, link.resets = int(is_stall), int(not is_stall)
    yield
    link.stalls = link.resets = 0
    link.release()


@node_fault
async def kill(stage, role):
    """Half of the kills hit a node as it writes a publish. It loses Kafka first, so its last requests never arrive."""
    aims_at_publish = stage.random.random() < 0.5
    name = await stage.publishing_node(role) if aims_at_publish else None
    if name is None:
        await stage.busy_moment(name := stage.node(role))
    else:
        await stage.busy_moment(name, every=broker.speed.latency / 2)
    component = stage.cluster.components[name]
    component.restart_seconds = stage.random.choice((0.2, 3.0, 12.0))
    async with stage.failing(role, name, "is killed"):
        if aims_at_publish:
            async with _cut_off(stage, name, may_stall=False):
                await asyncio.sleep(stage.random.uniform(0.5, 2.0))
                component.process.kill()
        else:
            component.process.kill()


@node_fault
async def restart(stage, role):
    name = stage.node(role)
    async with stage.failing(role, name, "gets SIGTERM", only_delays=True):
        await stage.stop(name)


@node_fault
async def freeze(stage, role):
    """Half of the freezes begin in a gateway's transaction or an edge's publish, and last until the node is lost."""
    name, durations = None, _UNTIL_LOST
    if stage.random.random() < 0.5:
        name = await (stage.committing_node() if role == GATEWAY else stage.publishing_node(role))
    if name is None:
        name, durations = stage.node(role), _DURATIONS
        await stage.busy_moment(name)
    async with stage.failing(role, name, "is frozen"):
        with _frozen(stage.process(name)):
            await stage.hold(name, durations)
        await _recover_unevenly(stage, name)


@node_fault
async def cut_off(stage, role):
    await stage.busy_moment(name := stage.node(role))
    async with stage.failing(role, name, "is cut off from Kafka"), _cut_off(stage, name):
        await stage.hold(name)


def _is_clean_subscriber(client):
    return type(client) is Subscriber and not client.plan.is_persistent


async def late_writer(stage):
    """A lost gateway writes what it still had, while an edge that has its clients now cannot answer that."""
    name, nodes = stage.fullest(stage.cluster.gateways), stage.context.history.nodes
    edge = min(stage.cluster.edges, key=lambda edge: len(nodes[edge].spools))
    await stage.gather_at(name, _is_clean_subscriber)
    async with stage.failing(GATEWAY, name, "is cut off until it is lost"), AsyncExitStack() as later:
        async with _cut_off(stage, name):
            if 2 not in nodes[edge].spools:  # or its clients must use no other node
                await stage.gather_at(edge, _is_clean_subscriber)
            healthy = next(gateway for gateway in stage.cluster.gateways if gateway != name)
            await stage.gather_at(healthy, lambda client: type(client) is Publisher)
            await stage.hold(name, _UNTIL_LOST)  # also until messages no longer carry the new routes
            await later.enter_async_context(stage.failing(EDGE, edge, "is cut off as that gateway returns"))
            await later.enter_async_context(_cut_off(stage, edge))
        await asyncio.sleep(stage.cluster.layout.settings["lease"] * 0.6)


FAULTS["late_writer"] = Fault(
    late_writer, is_possible=lambda layout: layout.gateways > 1 and layout.edges > 0
)


@fault(weight=0.0)
async def offline_site(stage):
    """The spooling edge loses its lease, and joins again with the clients that it has accepted meanwhile."""
    name, lease = stage.cluster.edges[-1], stage.cluster.layout.settings["lease"]
    async with stage.failing(EDGE, name, "is cut off for longer than its lease"), _cut_off(stage, name):
        await stage.hold(name, [(lease + 2.0, lease + 10.0)])


@fault(weight=4.0)
async def slow_kafka_client(stage):
    """One reader or writer falls behind all others of its node."""
    role = EDGE if stage.cluster.edges and stage.random.random() < 0.25 else GATEWAY
    name = stage.node(role)
    clients = [client for client in broker.links[name].clients if not client.is_closed]
    busy = [client for client in clients if client.used_at > scheduler.now - _IN_USE] or clients
    slow, delay = stage.random.choice(busy), stage.random.choice((0.1, 0.3, 0.8))
    async with stage.failing(role, name, f"has a slow {slow.label}, by {delay} s each way", only_delays=True):
        slow.delay = delay
        await asyncio.sleep(stage.random.uniform(5.0, 15.0))
        slow.delay = 0.0


@fault(weight=2.0)
async def kafka_outage(stage):
    is_crash = stage.random.random() < 0.5
    async with stage.failing(KAFKA, "kafka", "is down" if is_crash else "is frozen") as outage:
        broker.is_down, broker.is_frozen = is_crash, not is_crash
        await stage.hold()
        late = stage.node(GATEWAY)
        if stage.context.timeline.now() - outage.began_at < _NOTICED:
            broker.recover()
        else:  # Each node finds Kafka again at its own next attempt, and one may first wait for a timeout.
            lateness = Failure(GATEWAY, late, outage.began_at, follows_outage=True)
            stage.context.history.failures.append(lateness)
            async with _cut_off(stage, late):
                broker.recover()
                await asyncio.sleep(stage.random.uniform(2.0, 14.0))
            lateness.ended_at = stage.context.timeline.now()
        if not is_crash:
            await _recover_unevenly(stage, late)


@fault(weight=3.0)
async def store_outage(stage):
    is_crash = stage.random.random() < 0.5
    async with stage.failing(STORE, "store", "is down" if is_crash else "is frozen") as outage:
        outage.is_transactional = True
        store.server.is_down, store.server.is_frozen = is_crash, not is_crash
        await stage.hold()
        store.server.recover()


@fault()
async def kill_sink(stage):
    async with stage.failing(SINK, "sink", "is killed"):
        stage.process("sink").kill()


@fault(weight=2.0)
async def kill_router(stage):
    stage.cluster.components["router"].restart_seconds = stage.random.uniform(*_TAKEOVER)
    await stage.busy_moment("router")
    async with stage.failing(ROUTER, "router", "is killed"):
        stage.process("router").kill()


@fault(weight=2.0)
async def replace_router(stage):
    """A standby takes over. The former router returns with its old table, and routes until it notices."""
    former = stage.process("router")
    await stage.busy_moment("router")
    async with stage.failing(ROUTER, "router", "is frozen, and a standby takes over"):
        with _frozen(former):
            await asyncio.sleep(stage.random.uniform(*_TAKEOVER))
            stage.cluster.launch("router")
            await stage.hold()
        if stage.random.random() < 0.5:  # The standby is the one that yields, and the former router stays.
            await asyncio.sleep(stage.random.uniform(0, 1.0))
            former, stage.cluster.components["router"].process = stage.process("router"), former
        else:
            await asyncio.sleep(stage.random.uniform(*_TAKEOVER))
        former.kill()


@fault(weight=0.0)
async def grow(stage):
    """`tbmq.msg.all` gets more partitions, and perhaps rules, by the manual. A seed has this last, or not at all."""
    cluster, timeline = stage.cluster, stage.context.timeline
    nodes = [cluster.components[name] for name in (*cluster.gateways, *cluster.coordinators)]
    router = cluster.components["router"]
    partitions = cluster.layout.partitions + stage.random.choice((1, 2, 4))
    rules = OrderingRules(("sim/{feature}/#",)) if partitions % 2 else None
    async with AsyncExitStack() as paused:
        await paused.enter_async_context(stage.failing(ROUTER, "router", "will be stopped", only_delays=True))
        for node in nodes:
            await paused.enter_async_context(
                stage.failing(GATEWAY, node.name, "gets SIGTERM", only_delays=True)
            )
            node.restart_seconds = None
            send_signal(node.process, signal.SIGTERM)
        async with stage.context.expecting("the coordinators to stop"):
            await until(lambda: all(node.process.is_dead for node in nodes))
        await asyncio.to_thread(router.process.router.store_position)
        router.restart_seconds = None
        router.process.kill()
        has_grown = await asyncio.to_thread(try_to_grow, KAFKA_ADDRESS, cluster.topics, partitions, rules)
        timeline.announce(f"FAULT growing to {partitions} partitions is {'done' if has_grown else 'refused'}")
        await asyncio.sleep(stage.random.uniform(0, 8.0))
        for component in (router, *nodes):
            component.restart_seconds = 1.0
            cluster.launch(component.name)


@fault(weight=0.0)
async def power_cut(stage):
    """Kafka's machine has all components but the edges. Each partition that is not synced loses some of its end.

    Kafka's own logs and the store keep everything; tests/admin/stack/test_power_cut.py has those.
    """
    cluster = stage.cluster
    roles = dict.fromkeys((*cluster.gateways, *cluster.coordinators), GATEWAY) | {
        "router": ROUTER,
        "sink": SINK,
    }
    overrides = TopicOverrides.beside_broker(cluster.gateways)
    await stage.busy_moment(stage.node(GATEWAY))
    async with AsyncExitStack() as dark:
        for name, role in {"kafka": KAFKA, **roles}.items():
            await dark.enter_async_context(stage.failing(role, name, "loses power"))
        broker.is_down = True
        for name in roles:
            cluster.components[name].restart_seconds = None
            stage.process(name).kill()
        for topic in broker.topics.values():
            if (topic.settings | overrides.of(topic.name))[FLUSH] != SYNCED:
                for partition in topic.partitions:
                    partition.lose_since(scheduler.now - stage.random.choice(_UNWRITTEN))
        await stage.hold()
        broker.recover()
        for name in roles:
            cluster.components[name].restart_seconds = 1.0
            cluster.launch(name)


@fault(weight=0.0)
async def upgrade(stage):
    """The cluster is stopped, upgraded and started. The spooling edge stays up, and is upgraded some time later."""
    cluster, context = stage.cluster, stage.context
    *edges, site = cluster.edges
    roles = dict.fromkeys(edges, EDGE) | dict.fromkeys((*cluster.gateways, *cluster.coordinators), GATEWAY)
    stopped = [cluster.components[name] for name in (*roles, "router", "sink")]
    async with AsyncExitStack() as paused:
        await paused.enter_async_context(stage.failing(EDGE, site, "stays at an earlier version"))
        upgrading.make_older(stage.process(site))
        for component in stopped:
            name = component.name
            component.restart_seconds = None
            if name in roles:
                how = stage.failing(roles[name], name, "gets SIGTERM", only_delays=True)
                await paused.enter_async_context(how)
                await stage.stop(name)
            else:
                await paused.enter_async_context(
                    stage.failing(ROUTER if name == "router" else SINK, name, "is killed")
                )
                await stage.stop(name, signal.SIGKILL)
        await asyncio.to_thread(SettingsLog(KAFKA_ADDRESS, cluster.topics).write_version, UNNUMBERED)
        cluster.launch(early := stage.node(GATEWAY))
        async with context.expecting(f"{early} to exit, because the cluster is not upgraded"):
            await until(lambda: stage.process(early).is_dead)
        assert "sluicemq cluster upgrade" in cluster.crashes.pop()
        await asyncio.to_thread(upgrading.upgrade, KAFKA_ADDRESS, cluster.topics)
        for component in stopped:
            component.restart_seconds = 1.0
            cluster.launch(component.name)
        async with context.expecting(f"{site} to be refused"):
            while not await asyncio.to_thread(upgrading.is_refused, KAFKA_ADDRESS, cluster.topics, site):  # noqa: ASYNC110
                await asyncio.sleep(1.0)
        await stage.hold(site)
        await stage.stop(site)


@background
async def lagging_sink(stage, random):
    while True:
        await asyncio.sleep(random.uniform(0, 10.0))
        stage.context.timeline.announce("FAULT the sink pauses")
        with _frozen(stage.process("sink")):
            await asyncio.wait(
                [asyncio.ensure_future(stage.context.draining.wait())], timeout=random.uniform(3, 20)
            )
        stage.context.timeline.announce("FAULT the sink continues")
        if stage.context.draining.is_set():
            return


@background
async def short_retention(stage, random):
    age = random.choice((2.0, 10.0))
    while True:
        await asyncio.sleep(random.uniform(0.5, 3.0))
        retention.clean_up(stage, age)


@background
async def uneven_leaders(stage, random):
    """One topic's leader is slow for a node, so that the node's later records in other topics overtake."""
    cluster, topics = stage.cluster, stage.cluster.topics
    names = (
        topics.subscriptions,
        topics.persisted,
        topics.publishes,
        topics.retained,
        topics.session_requests,
    )
    while True:
        for name in (*cluster.gateways, *cluster.coordinators):
            broker.links[name].write_delays = {random.choice(names): random.choice(_SLOW_LEADER)}
        await asyncio.sleep(random.uniform(2.0, 6.0))


@background
async def uneven_readers(stage, random):
    """Otherwise a node has read a record by the time that its writer has the acknowledgement, and no barrier waits."""
    cluster = stage.cluster
    while True:
        for name in (*cluster.gateways, *cluster.coordinators, *cluster.edges):
            for reader in _readers(name):
                if reader.delay in _UNEVEN:  # or a fault has set it
                    reader.delay = random.choice(_UNEVEN)
        await asyncio.sleep(random.uniform(2.0, 6.0))


@background
async def skewed_clocks(stage, random):
    """An edge's clock may be wrong by any amount, and jump. The others must be synchronized."""
    for name, component in stage.cluster.components.items():
        most = random.choice((2.0, 86_400.0)) if name in stage.cluster.edges else 0.1
        component.clock_offset = component.process.clock_offset = random.uniform(-most, most)
        stage.context.timeline.record(f"{name}'s clock is set by {component.clock_offset:+.2f} s")


@background
async def presence_watchers(stage, random):
    """With `full_headers`, their routes do not fit, so that an owner has to fence the router."""
    context = stage.context
    nodes = [node for node in context.history.nodes.values() if not node.spools]

    async def watch(name, node):
        with suppress(ConnectionLostError, OSError):
            client = await Client.connect(node.host, node.port, Connect(name, keep_alive=0))
            try:
                await client.subscribe(Subscription(PRESENCE, 0))
                await client.disconnect()
            finally:
                client.drop()

    while context.options.presence and not context.draining.is_set():
        await asyncio.sleep(random.uniform(1.0, 6.0))
        await asyncio.gather(*(watch(f"watcher-{node.port}", node) for node in nodes))


@background
async def inquiries(stage, random):
    """An operator traces clients, and asks any node about them, whatever state they are in."""
    context, topics = stage.context, stage.cluster.topics
    reports = [GatewayState(name, 0, 5.0, "", 0) for name in context.history.nodes]
    running = SimpleNamespace(running_nodes=lambda: reports)
    questions, writer = Questions(KAFKA_ADDRESS, topics, running), Writer(KAFKA_ADDRESS)

    def inquire(node, client_id):
        switch = TraceSwitch("inquiry", client_id, None, epoch_ms() + 10_000)
        writer.write(topics.traces, *encode_switch(switch))
        return questions.activity(node, client_id, "sim/any").traffic

    while not context.draining.is_set():
        await asyncio.sleep(random.uniform(1.0, 6.0))
        client_id = random.choice([client_id for client_id, _ in stage.sessions()] or ["nobody"])
        with suppress(ClusterTimeoutError, NotReadyError, KafkaException):
            if traffic := await asyncio.to_thread(inquire, random.choice(reports).node, client_id):
                assert (traffic.oldest is not None) == (traffic.in_flight > 0), traffic
                assert traffic.bytes_in > traffic.messages_in, traffic
