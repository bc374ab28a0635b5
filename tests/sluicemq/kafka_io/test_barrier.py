"""A barrier while Kafka is unresponsive; coordinator/subscriptions/test_tail.py uses a real broker."""

import asyncio
from contextlib import closing
from types import SimpleNamespace

import pytest

from sluicemq.kafka_io import KafkaError
from sluicemq.kafka_io.barrier import LogBarrier
from tests.live.peers import eventually, within
from tests.sluicemq.kafka_io.mock_cluster import MockCluster


@pytest.mark.integration
async def test_a_barrier_outlasts_an_outage_and_logs_each_cause_once(monkeypatch, caplog):
    monkeypatch.setattr("sluicemq.kafka_io.end_offsets._WARN_AFTER", 0.0)
    released = asyncio.Queue()

    def told(cause):
        return sum(cause in line for line in caplog.messages if "waiting for the end offsets of t" in line)

    with closing(MockCluster()) as brokers:
        brokers.create("t")
        brokers.fail_topic("t", KafkaError.TOPIC_AUTHORIZATION_FAILED)
        tail = SimpleNamespace(when_reached=lambda _, reached: reached())
        barrier = LogBarrier(brokers.bootstrap, "t", 1, tail, released.put_nowait)
        for item in "abc":
            barrier.enter(item)
            await asyncio.sleep(0)
        await eventually(lambda: told("authorization"), "the first cause")
        brokers.fail_topic("t", KafkaError.UNKNOWN_TOPIC_OR_PART)
        await eventually(lambda: told("Unknown topic"), "the second cause")
        assert released.empty()
        brokers.fail_topic("t", 0)
        assert [await within(released.get()) for _ in range(2)] == [["a"], ["b", "c"]]
        assert (told("authorization"), told("Unknown topic")) == (1, 1)
        barrier.stop()
