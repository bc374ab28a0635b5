"""End offsets in a busy event loop."""

import asyncio
import time
from unittest.mock import Mock

from sluicemq.kafka_config.timeouts import RoundTrip
from sluicemq.kafka_io import KafkaError, end_offsets
from sluicemq.kafka_io.end_offsets import EndOffsets


async def test_a_stalled_loop_is_not_blamed_on_kafka(monkeypatch, caplog):
    """Kafka has answered long ago, but the timer runs before the callback that says so."""
    ends, clients = {("log", 0): 7}, Mock(round_trip=RoundTrip(10))
    query = Mock(
        age=9.0, began_at=time.monotonic() - 9, topics=["log"], error=KafkaError(KafkaError._TIMED_OUT)
    )
    query.advance.return_value = ends
    monkeypatch.setattr(end_offsets, "shared_clients", lambda _: clients)
    monkeypatch.setattr(end_offsets, "OffsetQuery", Mock(return_value=query))
    answer = asyncio.get_running_loop().create_future()
    EndOffsets("kafka").get(list(ends), answer.set_result)
    assert await answer == ends
    assert caplog.messages == []
    clients.failing_since.assert_not_called()
