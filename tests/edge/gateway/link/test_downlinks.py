"""An edge's busy topic never waits behind the long fetch of its idle ones."""

import asyncio

import pytest

from edge.gateway.link.downlinks import open_downlinks
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.clients import PREFETCHED_RECORDS, new_producer
from sluicemq.kafka_io.topics import create_topics
from tests.new_topics import await_leaders

pytestmark = pytest.mark.integration

# Without a backoff, librdkafka looks at a full queue all the time, so a reader often empties it between two partitions.
RACING = {"fetch.queue.backoff.ms": 0, "fetch.wait.max.ms": 120_000, "socket.timeout.ms": 150_000}
BURST = 10 * PREFETCHED_RECORDS


@pytest.mark.parametrize("kind", ["messages", "answers"])
async def test_no_burst_waits_for_the_fetch_of_other_topics(kafka, unique, kind):
    topics = KafkaTopics(unique("bursts"))
    own = [topic for topic in topics.of_edge("edge") if topic.name != topics.uplink("edge")]
    create_topics(kafka.bootstrap, own, replication=1)
    await_leaders(kafka.bootstrap, own)
    messages, answers = open_downlinks(
        kafka.bootstrap, topics, "edge", [record.name for record in own], RACING
    )
    downlinks = messages if kind == "messages" else answers
    producer, arrived = new_producer(kafka.bootstrap), asyncio.Queue()

    for name in downlinks.starts:
        downlinks.follow(name, arrived.put_nowait)
    downlinks.start()
    try:
        async with asyncio.timeout(60):
            unread = set(downlinks.starts)
            while unread:  # The first fetches lack the topics whose leaders are not known yet.
                for name in downlinks.starts:
                    producer.produce(name, b"")
                unread.discard((await arrived.get())[0].topic())
        for name in sorted(list(downlinks.starts) * 60):
            for _ in range(BURST):
                producer.produce(name, b"reading")
            await asyncio.to_thread(producer.flush)
            missing = BURST
            async with asyncio.timeout(30):
                while missing:
                    missing -= sum(record.value() == b"reading" for record in await arrived.get())
    finally:
        await asyncio.to_thread(downlinks.stop)
