"""A gateway's transactions fail at each step, and every write still takes effect at most once."""

import asyncio
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from coordinator.fencing import node_transactional_id
from coordinator.publishing.fenced_writer import FencedWriter
from coordinator.publishing.node_transactions import NodeTransactions, Record
from coordinator.publishing.records import Prepared
from sluicemq.contracts.link.port import FENCED
from sluicemq.contracts.session_event import DisconnectWanted, encode_disconnect
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.topics import create_topics
from sluicemq.kafka_io.transactions import fencing_producer, transaction
from tests.coordinator.publishing.test_batch_publisher import batch_publisher, publication, records
from tests.live.peers import within

pytestmark = pytest.mark.integration


@pytest.fixture
async def write(cluster):
    create_topics(cluster.kafka, cluster.topics.of_node("gw1"), replication=1)
    context = SimpleNamespace(
        kafka=cluster.kafka, topics=cluster.topics, node="gw1", round_trip=round_trip(cluster.kafka)
    )
    writer = FencedWriter(
        lambda is_stopping: NodeTransactions(context, batch_publisher(cluster), is_stopping)
    )
    writer.start()

    def write_one(item, connection_id="staying"):
        result = asyncio.get_running_loop().create_future()
        if isinstance(item, bytes):
            item = Prepared(publication("t", item, exchange=1))
        writer.write(connection_id, item, result.set_result)
        return within(result)

    yield write_one
    await writer.stop()


async def test_failed_transactions_are_resolved_and_only_superseded_writes_are_dropped(
    cluster, write, monkeypatch
):
    topics = cluster.topics

    def lose_response():
        raise KafkaNotReadyError("no response to the commit")

    def act_as_owner():
        owner = new_producer(cluster.kafka)
        owner.produce(
            topics.disconnects("gw1"), encode_disconnect(DisconnectWanted("c", "moved", is_lost=True))
        )
        assert not owner.flush(60)
        fencing_producer(cluster.kafka, node_transactional_id(topics, "gw1"))

    before_commit, after_commit = [], [lose_response]

    @contextmanager
    def interrupted(producer, kafka):
        with transaction(producer, kafka):
            yield
            while before_commit:
                before_commit.pop()()
        while after_commit:
            after_commit.pop()()

    monkeypatch.setattr("coordinator.publishing.node_transactions.transaction", interrupted)
    first = await write(b"1")

    before_commit.append(act_as_owner)
    discards = [
        write(Record(topics.persisted, b"", name.encode(), []), name) for name in ("moved", "staying")
    ]
    late_discard, _, late, second = await asyncio.gather(*discards, write(b"late", "moved"), write(b"2"))
    assert late == late_discard == FENCED

    oversize, third = await asyncio.gather(write(bytes(4 << 20)), write(b"3"))
    assert "too large" in oversize.error

    published = [(record.value(), record.offset()) for record in records(cluster, topics.publishes)]
    assert published == [(b"1", first.offset), (b"2", second.offset), (b"3", third.offset)]
    assert len(records(cluster, topics.session_requests)) == len(published)
    assert [record.key() for record in records(cluster, topics.persisted)] == [b"staying"]
