"""Adding partitions has moved a topic. Its copies and live messages keep their order, whatever their offsets."""

import pytest

from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from tests.edge.gateway.subscriptions.retained.harness import Setting

TOPIC, PARTITIONS = "t/a", 5
BEFORE, AFTER = (0, 600), (partition_of(TOPIC.encode(), PARTITIONS), 0)
"""The positions of its last message before the growth, and of its first one afterwards."""

either_order = pytest.mark.parametrize(
    ("retained_at", "live_at", "expected"),
    [(BEFORE, AFTER, []), (AFTER, BEFORE, [1])],
    ids=["older", "newer"],
)


def retain(here, position):
    here.coordinator.append(RetainedRecord(PublishRecord(TOPIC, b"1", "p", qos=1), *position))


@either_order
@pytest.mark.parametrize("live_filter", ["t/#", "t/+"], ids=["repeated", "overlapping"])
async def test_only_a_newer_copy_follows_a_live_message(retained_at, live_at, expected, live_filter):
    here = Setting(partitions=PARTITIONS)
    await here.subscribed(live_filter)
    retain(here, retained_at)
    here.order.admit(*live_at, live_filter, TOPIC, True, {})
    for partition, offset in (BEFORE, AFTER):
        here.order.reached(partition, offset + 1)
    assert await here.subscribed("t/#") == expected
