"""Only a router's own records show that it works."""

import pytest

from routing.supervision.queue_watch import QueueWatch
from sluicemq.contracts.retained_record import COPIES

pytestmark = pytest.mark.integration


def test_records_of_coordinators_do_not_count(broker):
    watch = QueueWatch(broker.bootstrap, broker.topics, lambda: False)

    def is_seen(*records):
        for headers in records:
            broker.producer.produce(broker.topics.persisted, b"", b"device", headers=headers)
        broker.flush()
        return watch.has_new_records(())

    routed, copy = ([("topic", b"t"), ("id", b"%d:5" % source), ("filter", b"t")] for source in (1, COPIES))
    acknowledgement = [("event", b"acked")]
    assert not is_seen()
    assert is_seen(routed)
    assert not is_seen(copy, acknowledgement)
    assert is_seen(routed, acknowledgement)
    assert not is_seen()
