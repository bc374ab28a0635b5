"""Queues overflow a store of a few messages. Only a limit drops any, never for a connected client, and counts them."""

import asyncio
from collections import Counter
from random import Random

import pytest

from coordinator.forwarding.backlogs import owed_messages
from edge.gateway.connections.session_handle import SessionHandle
from edge.gateway.matching.local import Subscription
from edge.mqtt.packets import Publish, PubRel
from sluicemq.contracts.persisted_record import EventKind
from sluicemq.stores import Limits, open_store
from tests.coordinator.forwarding.harness import TOPICS, Edge
from tests.coordinator.shares.test_dispatch import message
from tests.sluicemq.stores.servers import running

LIMIT = 6
LIMITS = (16, 1, 16, 16, 6, 16)
"""For each seed. Only a backlog above the edge's buffer depends on the next forwarder."""
GROUP = "$share/g/a"


@pytest.fixture(scope="module", params=["redis", "sqlite"])
def server(request):
    with running(request.param) as server:
        yield server


@pytest.fixture
def limit():
    return LIMIT


@pytest.fixture
def is_cache():
    """Whether the user has set no limit."""
    return False


@pytest.fixture
async def client(world, server, limit, is_cache, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.overflows.INTERVAL", 0)
    monkeypatch.setattr("coordinator.forwarding.catch_up._SLICE", 7)
    monkeypatch.setattr("coordinator.forwarding.ranges._SEARCHED", 40)
    world.store.close()
    world.store = open_store(**server.fresh(), limits=Limits(cached=limit) if is_cache else Limits(limit))
    world.move_partition()
    return Client(world, limit, is_cache)


class Client:
    """It has a window of two, and its edge a buffer of ten."""

    replay_lag = -1
    """Unless it is negative, a second generation of the router repeats each message after so many others."""

    def __init__(self, world, limit, is_cache):
        self.world, self.edge = world, Edge(world, max_queued=4)
        self.is_connected, self.sent, self.has_qos_2 = False, (), False
        self.plain, self.shared, self.acknowledged = [], [], Counter()
        self.limit, self.is_cache, self.queued = limit, is_cache, []
        self.owed_from = 0
        """Its connection must get all of `queued` from here on, whatever the store trims or counts."""

    def publish(self, count, qos=1):
        self.has_qos_2 |= qos == 2
        for _ in range(count):
            self.plain += self.world.route(1, qos)
            self.queued.append(self.plain[-1])
            if len(self.plain) > self.replay_lag >= 0:
                self.world.route(1, qos, first=len(self.plain) - 1 - self.replay_lag)

    def dispatch(self, count, qos=1):
        for number in range(len(self.shared), len(self.shared) + count):
            self.shared.append(b"shared %d" % number)
            self.queued.append(self.shared[-1])
            self.world.append(b"c", self.shared[-1], message(qos, f"1000001:{number}", GROUP))

    async def connect(self):
        self.owed_from = 0 if self.is_cache else max(len(self.queued) - self.limit, 0)
        self.edge.open(receive_maximum=2, sent_at_qos_2=self.sent if self.has_qos_2 else ())
        self.edge.local.add(self.edge.client, GROUP, Subscription(2))
        self.edge.devices.attach(self.edge.client, self.sent)
        self.is_connected = True
        await self.world.run()

    async def leave(self):
        sent = await self.edge.disconnect()
        self.is_connected, self.sent = False, self.sent if sent is None else tuple(sent)

    async def read(self, rounds):
        for _ in range(rounds):
            self.take(self.edge.acknowledge(await self.edge.next()))

    async def drain(self):
        self.take(await self.edge.drain())
        assert self.missing(len(self.queued)) == []

    def take(self, payloads):
        for payload in payloads:
            position = self.queued.index(payload)
            assert self.missing(position) == []
            assert self.acknowledged.keys().isdisjoint(self.queued[position:]), "repeated or out of order"
            self.acknowledged[payload] += 1

    def missing(self, end):
        return [message for message in self.queued[self.owed_from : end] if message not in self.acknowledged]

    async def look(self):
        await self.world.run()  # in `INTERVAL`, a forwarder has time for this
        self.world.forwarders[0].tick(asyncio.get_running_loop().time())
        await self.world.run()

    async def dropped(self):
        for _ in range(3):
            self.world.sink()
            await self.look()
        self.world.sink()
        return self.world.store.counts().dropped


@pytest.mark.integration
async def test_what_a_connected_client_still_gets_is_not_counted(client):
    await client.connect()
    client.publish(30)
    assert await client.dropped() == 0
    await client.drain()
    assert list(client.acknowledged) == client.plain
    await client.leave()
    assert (await client.dropped(), client.world.store.overflows(0)) == (0, {})


@pytest.mark.integration
@pytest.mark.parametrize("returns", [False, True])
async def test_an_offline_clients_loss_is_counted_whether_or_not_it_returns(client, returns):
    client.publish(30)
    client.world.sink()
    if returns:
        await client.connect()
    assert (await client.dropped(), client.world.store.overflows(0)) == (30 - LIMIT, {})


@pytest.mark.parametrize("cause", ["a new forwarder", "a silent edge"])
@pytest.mark.parametrize(
    "end", [{"lease_ms": 60_000, "next_offset": 6}, {"lease_ms": 0}], ids=["read", "lost"]
)
async def test_nothing_is_counted_while_acknowledgements_may_wait_in_an_uplink(client, cause, end):
    world = client.world
    await client.look()
    await client.connect()
    client.publish(LIMIT + 10)
    await world.run()
    world.held.add(TOPICS.attachments)
    world.edges.clear()  # nothing of it arrives any more
    world.uplink_end = 5
    world.lease("gw1", lease_ms=60_000, next_offset=5)
    if cause == "a new forwarder":
        world.move_partition()
    else:
        world.forwarders[0].tick(asyncio.get_running_loop().time() + 31)
        world.forwarders[0]._overflows._due_at = 0
    assert await client.dropped() == 0
    world.event(EventKind.ACKED, 0, 1, 2)
    world.lease("gw1", **end)
    assert await client.dropped() == 7


@pytest.mark.integration
@pytest.mark.parametrize("qos", [1, 2])
async def test_a_member_that_returns_gets_all_shared_messages_in_order(client, qos):
    await client.connect()
    client.dispatch(40, qos)
    await client.read(4)
    await client.leave()
    assert await client.dropped() == 0
    await client.connect()
    await client.drain()
    assert list(client.acknowledged.elements()) == client.shared
    if qos == 1:
        await client.leave()  # which writes the PUBACKs that the edge has collected
    assert (await client.dropped(), client.world.store.overflows(0)) == (0, {})


@pytest.mark.integration
@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize("abandons", [False, True])
async def test_an_open_exchange_is_released_although_its_message_is_dropped(client, is_lost, abandons):
    await client.connect()
    client.publish(30, 2)
    await client.read(8)
    open_ids = {message.packet_id for message in await client.edge.next() if isinstance(message, Publish)}
    assert len(open_ids) == 2
    await client.leave()
    client.sent = None if is_lost else client.sent
    lost = await client.dropped()
    if abandons:
        client.edge.open(sent_at_qos_2=client.sent)
        await client.world.run()
        await client.leave()
        await client.dropped()
    await client.connect()
    while packets := await client.edge.next():
        open_ids -= {packet.packet_id for packet in packets if isinstance(packet, PubRel)}
        client.acknowledged.update(client.edge.acknowledge(packets))
    assert open_ids == set()
    assert await client.dropped() == lost == 30 - len(client.acknowledged)


@pytest.mark.integration
@pytest.mark.parametrize("has_shares", [False, True])
@pytest.mark.parametrize("is_rewritten", [False, True])
async def test_skipped_messages_do_not_return_when_the_store_is_rolled_back(
    client, server, is_rewritten, has_shares
):
    """The sink then reads them with the acknowledgements of the others, so they fit into the queue."""
    client.dispatch(2 * has_shares)
    client.publish(2 * LIMIT)
    client.world.sink()
    await client.connect()
    await client.drain()
    await client.leave()
    client.world.store.close()
    client.world.store = open_store(**server.fresh(), limits=Limits(LIMIT))
    client.world.move_partition()
    if is_rewritten:
        client.world.sink()
    await client.connect()
    await client.drain()
    await client.leave()
    assert list(client.acknowledged.elements()) == client.shared + client.plain[LIMIT:]
    assert await client.dropped() == LIMIT


async def test_a_new_session_gets_nothing_of_the_previous_ones_overflow(client):
    client.dispatch(20)
    client.world.sink()
    client.world.event(EventKind.CLEARED)
    client.queued.clear()
    await client.connect()
    client.dispatch(1)
    await client.drain()
    assert list(client.acknowledged) == client.shared[-1:]


@pytest.mark.integration
@pytest.mark.parametrize("cause", ["no forwarder", "a slow load", "a late request"])
async def test_what_is_trimmed_between_connack_and_load_arrives(client, cause, monkeypatch):
    world = client.world
    client.publish(2 * LIMIT)
    assert await client.dropped() == LIMIT
    if cause == "no forwarder":
        world.close()
    elif cause == "a late request":
        world.held.add(TOPICS.attachments)
        monkeypatch.setattr("coordinator.forwarding.attachment._LATE_MS", -1)
    else:
        world.held.add(TOPICS.persisted)
        world.route(1, client_id="other")  # the load waits for the cursor
    await client.connect()
    client.publish(3 * LIMIT)
    world.sink()
    world.held.clear()
    if cause == "no forwarder":
        world.add_forwarder()
    await client.drain()
    await client.leave()
    assert (list(client.acknowledged), await client.dropped()) == (client.plain[LIMIT:], LIMIT)


@pytest.mark.integration
async def test_drops_count_at_once_although_the_sink_trims_more_just_after_the_load(client, monkeypatch):
    monkeypatch.setattr("edge.gateway.delivery.devices.acknowledgements.UNHURRIED", 0)
    world = client.world
    client.publish(10 + LIMIT)
    world.sink()
    client.publish(20)
    before_load = len(world.log)
    await client.connect()
    world.sink(before_load)
    await (
        client.drain()
    )  # one batch has the load's events, and the acknowledgements of what was trimmed since
    assert (list(client.acknowledged), await client.dropped()) == (client.plain[10:], 10)


@pytest.mark.integration
@pytest.mark.parametrize("replay_lag", [0, 3, 20])
async def test_a_search_of_the_log_skips_duplicates_of_earlier_messages(client, replay_lag):
    world, client.replay_lag = client.world, replay_lag
    client.publish(30 + LIMIT)
    world.sink()
    client.publish(2)
    before_load = len(world.log)
    await client.connect()
    world.sink(before_load)  # so the overflow outlasts the load, and then begins at a duplicate
    await client.drain()
    await client.leave()
    world.close()
    await client.connect()
    client.publish(2 * LIMIT)
    world.sink()
    world.add_forwarder()
    await client.drain()
    assert list(client.acknowledged) == client.plain[30:]


async def test_what_is_trimmed_between_an_offline_edges_connack_and_the_grant_arrives(client):
    client.publish(3 * LIMIT)
    client.world.sink()
    await client.edge.connect(handle=SessionHandle("c", is_provisional=True))
    assert await client.edge.drain() == client.plain


@pytest.mark.integration
@pytest.mark.parametrize("keeps_offsets", [True, False], ids=["offsets", "reload"])
@pytest.mark.parametrize(("seed", "limit"), list(enumerate(LIMITS)))
@pytest.mark.parametrize("is_cache", [False, True], ids=["limit", "cache"])
async def test_a_connection_misses_nothing_and_the_rest_is_counted(client, seed, keeps_offsets, monkeypatch):
    """After a move, a backlog is reloaded if its edge has no offsets, because it is very long."""
    if not keeps_offsets:
        monkeypatch.setattr("coordinator.forwarding.backlog._MOST_ENCODED", -1)
    chance, qos = Random(seed), 1 + seed % 2
    sources = [[client.publish], [client.dispatch], [client.publish, client.dispatch]][seed % 3]
    world = client.world
    world.companions = "bd"[: (seed + keeps_offsets) % 3]
    client.replay_lag = (-1, 0, 3)[(seed // 2 + keeps_offsets) % 3]

    async def do(*steps):
        for step in steps:
            if step == "publish":
                chance.choice(sources)(chance.choice((2, client.limit - 1, client.limit + 3)), qos)
            elif step == "sink":
                world.sink()
            elif step == "look":
                await client.look()
            elif step == "read":
                await client.read(chance.randrange(4))
            else:
                world.move_partition() if step == "move" else client.edge.change_coordinator()
                await world.run()

    for visits_left in reversed(range(3)):
        await do("publish", *chance.choices(["publish", "sink", "look", "move"], [1, 2, 3, 1], k=4))
        if has_no_forwarder := chance.random() < 0.3:
            world.close()
        await client.connect()
        if has_no_forwarder:
            await do("publish", "sink", "move")
        steps = ["publish", "sink", "move"]
        for step in (*steps, "look", "read", "change coordinator"):
            steps.insert(chance.randrange(len(steps) + 1), step)
        await do(*steps)
        await (client.read(chance.randrange(8)) if visits_left and chance.random() < 0.7 else client.drain())
        await client.leave()
    assert set(client.acknowledged.values()) == {1}
    assert [message for message in client.acknowledged if message in client.shared] == client.shared
    of_companions = 0 if client.is_cache else len(world.companions) * max(len(client.plain) - client.limit, 0)
    assert await client.dropped() - of_companions == len(set(client.plain) - client.acknowledged.keys())
    assert client.world.store.overflows(0) == {}


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [True])
@pytest.mark.parametrize("replay_lag", [-1, 3, 25])
async def test_without_a_limit_each_visit_goes_on_where_the_last_has_ended(client, replay_lag):
    store, client.replay_lag = client.world.store, replay_lag
    client.publish(60, 2)
    for _ in range(4):
        assert await client.dropped() == 0
        assert store.counts().messages == LIMIT
        waiting, finished = store.waiting(0, "c"), len(client.acknowledged)
        assert waiting.messages == 60 - finished
        await client.connect()
        await client.read(8)
        await client.leave()
        client.world.sink()
        assert store.backlog(0, "c").overflow.owed_from >= finished
    await client.connect()
    await client.drain()
    await client.leave()
    assert (await client.dropped(), store.lost["ttl"], store.backlog(0, "c").overflow) == (0, 0, None)


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [True])
@pytest.mark.parametrize("is_trimmed", [False, True], ids=["before the overflow", "within it"])
@pytest.mark.parametrize(
    "companions", [("", ""), ("bd", "bd"), ("", "bd")], ids=["alone", "list", "new list"]
)
@pytest.mark.parametrize("flagger", ["nobody", "the forwarder", "its successor"])
async def test_a_duplicate_of_a_deleted_message_is_not_delivered(client, is_trimmed, companions, flagger):
    """It follows a message of another source, so no message in the rest of the log shows that it is one."""
    world = client.world
    world.companions = companions[0]
    client.publish(1, 2)
    if not is_trimmed:
        world.event(EventKind.ACKED, 0)
    start = len(world.log)
    client.dispatch(1, 2)
    world.companions = companions[1]
    world.route(1, 2, first=0)
    client.publish(2 * LIMIT, 2)
    world.sink()
    await world.run()
    world.log_start = start
    if flagger == "its successor":
        world.move_partition()
    if flagger != "nobody":
        await client.look()
        world.sink()
        assert world.store.partition_position(0).duplicates == ""
    if is_trimmed:
        world.event(EventKind.ACKED, 0)
    client.take(client.queued[:1])
    await client.connect()
    await client.drain()


async def test_flags_are_written_again_only_if_they_may_be_lost(world):
    world.route(2)
    world.route(2, first=0)
    await world.run()
    for now in (0, 1, 2):
        world.forwarders[0].tick(now)
    assert len(world.log) == 5
    world.log.pop()
    world.forwarders[0].tick(60)
    await world.run()
    world.forwarders[0].tick(120)
    world.sink()
    assert (len(world.log), world.store.partition_position(0).duplicates) == (5, "")


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [True])
@pytest.mark.parametrize("is_flagged", [False, True])
async def test_a_backup_gets_the_owed_messages_without_duplicates(client, is_flagged, monkeypatch):
    world = client.world
    monkeypatch.setattr("coordinator.forwarding.backlogs.OffsetRangeReader", lambda *_: world._ranges)
    client.publish(1)
    world.event(EventKind.ACKED, 0)
    client.dispatch(1)
    world.route(1, first=0)
    client.publish(LIMIT + 1)
    if is_flagged:
        await client.look()
    world.sink()
    overflow = world.store.backlog(0, "c").overflow
    world.event(EventKind.CLEARED)
    world.sink()
    owed = owed_messages("unused", TOPICS.persisted, 0, "c", overflow, world.store.partition_position(0))
    assert [message.value for message in owed] == client.queued[1:3]


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [True])
async def test_repeated_acknowledgements_cost_no_owed_message(client):
    client.publish(LIMIT + 3)
    for _ in range(4):
        client.world.sink()
        client.world.event(EventKind.ACKED, 0)
    client.take(client.plain[:1])
    await client.dropped()
    assert client.world.store.backlog(0, "c").overflow.unsettled == 0
    await client.connect()
    await client.drain()


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [True])
@pytest.mark.parametrize("old", [10, 30 - LIMIT])
async def test_trimmed_messages_past_their_time_to_live_are_counted_instead(client, old):
    store = client.world.store
    client.publish(30)
    client.world.sink()
    counted = store.expire_overflows(0, old)
    await client.connect()
    assert await client.edge.drain() == client.plain[old:]
    await client.leave()
    assert (await client.dropped(), counted + store.lost["ttl"]) == (0, old)


@pytest.mark.integration
@pytest.mark.parametrize("is_cache", [False, True], ids=["limit", "cache"])
@pytest.mark.parametrize("is_connected", [False, True])
async def test_the_only_copy_of_a_message_stays_unless_a_limit_drops_it(client, is_connected, monkeypatch):
    monkeypatch.setattr("coordinator.forwarding.loading.PAGE_BYTES", 1)
    world = client.world
    client.edge = Edge(world, "gw2", max_queued=1, max_bytes=1)
    client.publish(LIMIT)
    world.sink()
    await world.run()
    world.log_start = len(world.log)
    if is_connected:
        await client.connect()
    client.publish(LIMIT + 2)
    await client.dropped()  # which only trims the spared ones
    dropped = await client.dropped()
    if not is_connected:
        await client.connect()
    await client.drain()
    assert dropped == (0 if is_connected or client.is_cache else LIMIT + 2)
    assert list(client.acknowledged) == client.plain[dropped:]


@pytest.mark.parametrize("is_cache", [True])
async def test_a_long_search_holds_up_no_shorter_one(client):
    world, edge = client.world, client.edge
    client.publish(2 * LIMIT)
    world.route(2_000, client_id="others")
    world.route(2 * LIMIT, client_id="recent")
    world.sink()
    world.move_partition()
    edge.open()
    edge.open(client_id="recent")
    away, recent = edge.devices._buffers.values()
    while recent.backlog is None:
        await world.run(1)
    assert away.backlog is None


async def test_a_fleet_with_trimmed_queues_shares_the_passes_over_the_log(client):
    """Their node was lost, so each needs a search for the QoS 2 exchanges that may be open (I27)."""
    world, fleet = client.world, [f"device{number}" for number in range(40)]
    for client_id in fleet * 2 * LIMIT:
        world.route(1, client_id=client_id)
    world.sink()
    world.move_partition()
    edge = client.edge
    for client_id in fleet:
        edge.open(client_id=client_id, sent_at_qos_2=None)
    while not all(buffer.backlog for buffer in edge.devices._buffers.values()):
        await world.run(10)
    assert 0 < world.reread <= 3 * len(world.log)
