"""The records of a failed run."""

import pytest
from confluent_kafka import Producer

from tests.chaos.history import Message
from tests.chaos.kafka_dump import dump_kafka


def test_a_message_is_found_by_its_name(tmp_path):
    producer = Producer({"test.mock.num.brokers": 1, "log_level": 0})
    message = Message("a/b", 7, 1, 0, [])
    producer.produce("log", message.payload, b"a\nb", partition=1, headers={"node": b"gw1"})
    assert producer.flush(60) == 0
    (broker,) = producer.list_topics().brokers.values()
    dump_kafka(f"{broker.host}:{broker.port}", tmp_path / "records", pytest.fail)
    (line,) = (tmp_path / "records" / "log.txt").read_text().splitlines()
    assert {"1@0", str(message), "node=b'gw1'"} <= set(line.split())
