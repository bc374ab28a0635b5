"""The grant of a large session is read over several loop iterations, in order (I10)."""

from unittest.mock import Mock

from coordinator.sessions.transactions import parts_of
from edge.gateway.sessions.answers import Answers
from sluicemq.contracts.session_event import Granted, Subscription, encode
from sluicemq.kafka_io import Message
from tests.edge.gateway.access.harness import until


async def test_one_large_part_per_iteration():
    context, granted = Mock(), []
    Answers(context, Mock(granted=granted.append), Mock(), Mock(), Mock())
    _, take = context.control.follow.call_args.args
    parts = parts_of(Granted("id", "c", True, 9, tuple(Subscription(f"{n:0100}") for n in range(4_000))))
    for batch in (parts[:2], parts[2:]):
        take([Message(topic="answers", value=encode(part)) for part in batch])
    assert len(granted) == 1
    await until(lambda: len(granted) == len(parts))
    assert granted == parts
