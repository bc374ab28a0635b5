"""The group loop on a real broker, with a role that collects records."""

import asyncio
import threading
from contextlib import ExitStack, closing
from random import Random
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from bench.relay import KafkaRelay
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaError, KafkaException, TopicPartition
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.destinations import DestinationLostError
from sluicemq.kafka_io.groups import members, rejoining, stalls, worker, writers
from sluicemq.kafka_io.groups.assignment import Assignment
from sluicemq.kafka_io.groups.members import GroupDescriber
from sluicemq.kafka_io.groups.role import GroupRole, GroupSpec
from sluicemq.kafka_io.groups.worker import GroupWorker
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.transactions import Transaction
from tests.live.peers import eventually
from tests.new_topics import await_leaders
from tests.sluicemq.kafka_io.mock_cluster import MockCluster

pytestmark = pytest.mark.integration


class Collector(GroupRole):
    def __init__(
        self,
        kafka,
        topic,
        before_load=lambda _: None,
        before_commit=lambda: None,
        session_ms=120_000,
        **fields,
    ):
        self.values, self.loads, self.rebalances = [], [], 0
        self.topic, self.before_load, self.before_commit = topic, before_load, before_commit
        spec = GroupSpec(
            name="Collector",
            kafka=kafka,
            group=topic,
            topic=topic,
            session_timeout_ms=session_ms,
            transactional_id=lambda number: f"{topic}-{number}",
            **{"client_id": "collector"} | fields,
        )
        self.worker = GroupWorker(spec, self)

    def load(self, takeover):
        self.before_load(takeover.partition)
        self.loads.append(takeover.partition)
        return SimpleNamespace(next_offset=max(takeover.committed.offset, 0))

    def process(self, batch):
        for number, records in batch.records.items():
            end = batch.states[number].next_offset = records[-1].offset() + 1
            batch.commit([TopicPartition(self.topic, number, end)], lambda _: self.before_commit())
            self.values += [record.value() for record in records]

    def idle_seconds(self, _states):
        return 0.05

    def rebalanced(self, **_):
        self.rebalances += 1


class Group:
    def __init__(self, kafka, topic):
        self.kafka, self.topic, self.collectors = kafka, topic, []
        self.release = threading.Event()
        self._producer = new_producer(kafka)

    def create(self, partitions):
        topics = [KafkaTopic(self.topic, partitions, {})]
        create_topics(self.kafka, topics, replication=1)
        await_leaders(self.kafka, topics)

    def join(self, kafka=None, **hooks):
        self.collectors.append(collector := Collector(kafka or self.kafka, self.topic, **hooks))
        collector.worker.start()
        return collector

    def write(self, *values, partition=0):
        for value in values:
            self._producer.produce(self.topic, value, partition=partition)
        assert self._producer.flush(60) == 0


@pytest.fixture
def group(kafka, unique):
    made = Group(kafka.bootstrap, unique("worker"))
    yield made
    made.release.set()
    for collector in made.collectors:
        collector.worker.stop()


async def test_a_slow_load_holds_back_only_its_partition(group):
    group.create(2)
    collector = group.join(before_load=lambda number: number == 1 or group.release.wait())
    group.write(b"slow")
    group.write(b"fast", partition=1)
    await eventually(lambda: collector.values == [b"fast"], "the loaded partition")
    group.release.set()
    await eventually(lambda: collector.values == [b"fast", b"slow"], "both partitions")


async def test_a_briefly_blocked_id_is_not_bypassed(group, monkeypatch):
    allowed, fence = [], writers.fencing_producer

    def blocked(*arguments, spare_ids, **options):
        allowed.append(spare_ids > 0)
        if not spare_ids:
            raise KafkaNotReadyError("a transaction is in progress")
        return fence(*arguments, **options)

    monkeypatch.setattr(writers, "fencing_producer", blocked)
    group.create(1)
    collector = group.join()
    await eventually(lambda: collector.loads, "the load")
    assert allowed[:3] == [False, False, True]


async def test_only_an_id_that_lost_a_destination_may_be_bypassed_at_once(group, monkeypatch):
    fence = Mock(wraps=writers.fencing_producer)
    monkeypatch.setattr(writers, "fencing_producer", fence)
    group.create(1)
    collector = group.join(before_commit=Mock(side_effect=[DestinationLostError, KafkaNotReadyError, None]))
    group.write(b"value")
    await eventually(lambda: collector.values == [b"value"], "the third attempt")
    assert [call.kwargs["spare_ids"] > 0 for call in fence.call_args_list[-2:]] == [True, False]


async def test_a_blocked_batch_is_reported_and_rebalances_are_still_served(group, monkeypatch):
    monkeypatch.setattr(stalls, "STALLED_SECONDS", 0.0)
    monkeypatch.setattr(stalls, "_PROBATION", 0.0)
    group.create(1)
    first = group.join(before_commit=group.release.wait)
    await eventually(lambda: first.loads and first.worker.failure() is None, "a healthy worker")
    group.write(b"1")
    await eventually(lambda: "no progress" in str(first.worker.failure()), "the stall")
    group.write(b"2")
    before = first.rebalances
    group.join()
    await eventually(lambda: first.rebalances > before, "a rebalance during the batch")
    group.release.set()
    await eventually(lambda: first.values == [b"1", b"2"], "each record once")
    await eventually(lambda: first.worker.failure() is None, "the recovery")


@pytest.mark.long_repeats
@pytest.mark.parametrize("until", ["it has recovered", "the other leaves"])
async def test_a_member_that_was_cut_off_stays_out_of_a_working_group(group, monkeypatch, until):
    group.create(2)
    cut_off, describe = threading.Event(), Mock(wraps=rejoining._is_needed)
    monkeypatch.setattr(rejoining, "_is_needed", describe)
    monkeypatch.setattr(rejoining, "_RECOVERY_REQUESTS", 1_000)
    monkeypatch.setattr(rejoining, "time", clock := Mock(monotonic=lambda: 0))
    other = group.join()
    await eventually(lambda: len(other.loads) == 2, "the first member")
    returning = group.join(client_id="returning", is_cut_off=cut_off.is_set)
    await eventually(lambda: returning.loads, "the second member")
    cut_off.set()
    await eventually(lambda: len(other.loads) > 2, "the takeover")
    returning.loads.clear()
    cut_off.clear()
    await eventually(lambda: describe.call_count > 2, "several chances to join")
    assert (returning.loads, returning.worker.failure()) == ([], None)
    if until == "the other leaves":
        other.worker.stop()
    else:
        clock.monotonic = lambda: 1e9
    await eventually(lambda: returning.loads, "its return")


async def test_a_member_leaves_a_frozen_leader_without_a_timeout(monkeypatch):
    for name in ("topic.metadata.refresh.interval.ms", "socket.timeout.ms"):
        monkeypatch.setitem(worker._SETTINGS, name, 300_000)
    with closing(MockCluster()) as cluster, ExitStack() as cleanup:
        cluster.create("t", 2)
        cluster.elect("t", 2, partition=1)
        for kind, key in (("group", "t"), ("transaction", "t-0"), ("transaction", "t-1")):
            cluster.coordinate(kind, key, 2)
        collector = Collector(cluster.bootstrap, "t")
        collector.worker.start()
        cleanup.callback(collector.worker.stop)
        cluster.write("t", [(None, b"1")])
        await eventually(lambda: collector.values == [b"1"], "the first record")
        cluster.freeze(1)
        cluster.elect("t", 2)
        cluster.write("t", [(None, b"2")])
        await eventually(lambda: b"2" in collector.values, "the new leader's record")


class StuckConsumer:
    """Reports some rebalance events, and then never joins the group."""

    def __init__(self, consumer, events):
        self._consumer, self._events = consumer, events

    def subscribe(self, _topics, **callbacks):
        for event in self._events:
            callbacks[event](self._consumer, [])

    def __getattr__(self, name):
        return getattr(self._consumer, name)


@pytest.mark.parametrize(
    ("events", "keeps_id"),
    [((), True), (("on_assign", "on_lost"), True), (("on_assign", "on_revoke"), False)],
)
async def test_a_consumer_that_never_joins_is_replaced(group, monkeypatch, events, keeps_id):
    instances, create = [], worker.new_consumer

    def stuck_once(kafka, settings, **options):
        instances.append(settings["group.instance.id"])
        is_first = len(instances) == 1
        monkeypatch.setattr(worker, "_JOIN_POLL_INTERVALS", 0 if is_first else 2)
        consumer = create(kafka, settings, **options)
        return StuckConsumer(consumer, events) if is_first else consumer

    monkeypatch.setattr(worker, "new_consumer", stuck_once)
    group.create(1)
    collector = group.join()
    group.write(b"1")
    await eventually(lambda: collector.values == [b"1"], "the record")
    assert (instances[1] == instances[0]) == keeps_id


class FencedConsumer:
    """Once frozen, it serves no revocation, so a rebalance stops halfway. Once fenced, it can no longer leave."""

    def __init__(self, consumer):
        self._consumer = consumer
        self.freeze, self.is_frozen, self.fence = threading.Event(), threading.Event(), threading.Event()

    def consume(self, *arguments):
        if not self.freeze.is_set():
            return self._consumer.consume(*arguments)
        self.is_frozen.set()
        self.fence.wait()
        raise KafkaException(KafkaError(KafkaError._FATAL, KafkaError(KafkaError.FENCED_INSTANCE_ID).str()))

    def poll(self, seconds):
        return next(iter(self.consume(1, seconds)), None)

    def memberid(self):
        return None

    def unsubscribe(self):
        pass

    close = unsubscribe

    def __getattr__(self, name):
        return getattr(self._consumer, name)


async def test_a_member_that_is_fenced_in_a_rebalance_leaves_no_partition_without_an_owner(
    group, monkeypatch
):
    group.create(2)
    create = worker.new_consumer
    with ExitStack() as stack:

        def fenced_once(*arguments, **options):
            monkeypatch.setattr(worker, "new_consumer", create)
            fenced.append(FencedConsumer(stack.enter_context(closing(create(*arguments, **options)))))
            return fenced[0]

        fenced = []
        monkeypatch.setattr(worker, "new_consumer", fenced_once)
        first = group.join(session_ms=6_000)
        await eventually(lambda: len(first.loads) == 2, "both partitions")
        stack.callback(fenced[0].fence.set)
        fenced[0].freeze.set()
        await eventually(fenced[0].is_frozen.is_set, "the freeze")
        second = group.join(session_ms=6_000)
        await eventually(lambda: second.rebalances, "the first half of the rebalance")
        fenced[0].fence.set()
        for partition in range(2):
            group.write(b"%d" % partition, partition=partition)
        await eventually(lambda: {*first.values, *second.values} == {b"0", b"1"}, "both records")


async def test_a_failed_batch_reloads_only_its_partition_and_that_of_the_producer(group):
    failures = [KafkaNotReadyError("expected"), ValueError("a bug")]

    def fail():
        if failures:
            raise failures.pop()

    group.create(3)
    collector = group.join(before_commit=fail)
    await eventually(lambda: len(collector.loads) == 3, "the loads")
    group.write(b"1")
    await eventually(lambda: collector.values == [b"1"], "the record")
    assert collector.loads.count(0) == 3
    assert len(collector.loads) <= 3 + 2 * 2


async def test_a_rebalance_that_takes_no_partition_fails_no_batch(group):
    group.create(1)
    started = threading.Event()
    first = group.join(before_commit=lambda: (started.set(), group.release.wait()))
    group.write(b"1")
    await eventually(started.is_set, "the batch")
    before = first.rebalances
    second = group.join()
    await eventually(lambda: first.rebalances > before and second.rebalances, "a rebalance during the batch")
    group.release.set()
    await eventually(lambda: first.values == [b"1"], "the commit")
    assert first.loads == [0]


async def test_a_transaction_that_a_rebalance_aborts_is_repeated_without_a_reload(group, monkeypatch):
    group.create(1)
    attempts, send = [], Transaction.send_offsets

    def send_late(transaction, offsets, membership):
        attempts.append(membership)
        group.release.wait()
        send(transaction, offsets, membership)

    monkeypatch.setattr(Transaction, "send_offsets", send_late)
    first = group.join()
    group.write(b"1")
    await eventually(lambda: attempts, "the transaction")
    group.write(b"2")
    before, second = first.rebalances, group.join()
    await eventually(lambda: first.rebalances > before and second.rebalances, "a rebalance during the batch")
    group.release.set()
    await eventually(lambda: first.values == [b"1", b"2"], "each record once")
    assert attempts[0] != attempts[1]
    assert first.loads == [0]


async def test_a_batch_that_a_revocation_waits_for_commits_in_the_new_generation(group, monkeypatch):
    group.create(2)
    started, handed_over = threading.Event(), []
    update, hand_over = Assignment.update_membership, worker._Member._hand_over
    monkeypatch.setattr(worker._Member, "_hand_over", lambda member: (group.release.set(), hand_over(member)))
    first = group.join(before_commit=lambda: (started.set(), group.release.wait()))
    first.hand_over = lambda batch: handed_over.append(sorted(batch.states))
    await eventually(lambda: len(first.loads) == 2, "both loads")
    group.write(b"1")
    await eventually(started.is_set, "the batch")
    # The generation and the revocation arrive within one poll.
    monkeypatch.setattr(
        Assignment, "update_membership", lambda assignment: group.release.is_set() and update(assignment)
    )
    second = group.join()
    await eventually(lambda: second.loads, "the takeover")
    assert (first.values, handed_over, len(first.loads)) == ([b"1"], [[0, 1]], 2)


@pytest.mark.parametrize(("count", "size"), [(3 * worker.BATCH, 1), (60, 500_000)], ids=["many", "large"])
async def test_more_than_a_batch_arrives_during_a_slow_one(group, monkeypatch, count, size):
    group.create(1)
    paused, pause = threading.Event(), Assignment.pause
    monkeypatch.setattr(Assignment, "pause", lambda assignment: (pause(assignment), paused.set()))
    collector = group.join(before_commit=group.release.wait)
    values = [Random(number).randbytes(size) + b"%d" % number for number in range(count)]
    group.write(*values)
    await eventually(paused.is_set, "the pause")
    group.release.set()
    await eventually(lambda: len(collector.values) >= len(values), "all records")
    assert collector.values == values


async def test_a_member_that_loses_its_producers_partition_commits_for_the_other(group):
    group.create(2)
    first = group.join()
    await eventually(lambda: len(first.loads) == 2, "both loads")
    second = group.join()
    await eventually(lambda: second.loads, "the takeover")
    for partition in (0, 1):
        group.write(b"1", partition=partition)
    await eventually(lambda: first.values == second.values == [b"1"], "a commit of each member")
    assert (len(first.loads), len(second.loads)) == (2, 1)


@pytest.mark.long
async def test_a_member_joins_loads_and_commits_at_a_round_trip_of_two_seconds(group, caplog):
    group.create(1)
    group.write(b"1")
    with KafkaRelay(group.kafka, round_trip=2.1) as relay:
        await asyncio.to_thread(Offsets(relay.bootstrap, timeout=120).end, group.topic)
        collector = group.join(relay.bootstrap, session_ms=6_000)
        await eventually(lambda: collector.values == [b"1"], "the record", 150)
        assert (collector.rebalances, collector.loads) == (1, [0])
        assert "retrying" not in caplog.text
        relay.round_trip = 0
        await asyncio.to_thread(collector.worker.stop)


async def test_stopped_members_leave_without_waiting_for_the_session_timeout(group, monkeypatch):
    monkeypatch.setattr(members, "_DESCRIBE", 60.0)
    group.create(1)
    collectors = [group.join(), group.join()]
    await eventually(lambda: all(collector.rebalances for collector in collectors), "both members")
    describer = GroupDescriber(group.kafka, group.topic, group.topic)
    await eventually(describer.describe, "a description")
    assert describer.describe().client_ids == {"collector"}
    await asyncio.gather(*(asyncio.to_thread(collector.worker.stop) for collector in collectors))
    await eventually(lambda: not describer.describe().client_ids, "an empty group")
