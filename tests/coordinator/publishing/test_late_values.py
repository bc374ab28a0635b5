"""A late message loses RETAIN to a newer value, and to nothing else."""

from itertools import count
from types import SimpleNamespace
from unittest.mock import DEFAULT, patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.publishing import latest_values
from coordinator.publishing.late_values import LateValues
from coordinator.publishing.records import Prepared
from coordinator.retained.awaited import AwaitedValues
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import publish_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.port import InboundMessage
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import Acceptance, RetainedRecord
from sluicemq.contracts.retained_view import RetainedView
from sluicemq.telemetry.counters import Counters

SKEW = st.integers(-500, 500)
NODES = st.sampled_from(("", "gw1", "edge1"))
BATCH = st.integers(1, 4)


def value(number, node, at_ms, qos=1, *, was_due=False, payload=None):
    record = PublishRecord("t", b"%d" % number if payload is None else payload, "c", node, qos, True)
    message = InboundMessage("t", record.payload, qos, True, publish_record.encode_headers(record))
    return Prepared(message, accepted=Acceptance(at_ms, was_due))


def late_values(view, catch_up=lambda: None):
    context = SimpleNamespace(kafka=None, topics=KafkaTopics(), partitions={KafkaTopics().retained: 1})
    retained = SimpleNamespace(
        view=view,
        quota=RetainedQuota(view, 0, 0, Counters()),
        awaited=AwaitedValues(),
        barrier=lambda _: SimpleNamespace(catch_up=catch_up),
    )
    with patch.multiple(latest_values, Offsets=DEFAULT, RangeReader=DEFAULT):
        return LateValues(latest_values.LatestValues(context, retained, lambda: False).of)


def record_of(topic, payload, at_ms):
    return RetainedRecord(PublishRecord(topic, payload, "c", "gw1", 1, True), 0, 0, Acceptance(at_ms))


def published(values, batch):
    """The records as subscribers get them, and the payload that stays retained."""
    view, offsets, records = RetainedView(), count(), []
    late = late_values(view)
    for start in range(0, len(values), batch):
        for message, _, accepted, *_ in late.sort_out(values[start : start + batch]):
            records.append(publish_record.decode(b"t", message.payload, message.headers))
            assert records[-1].retain == message.retain == (accepted is not None)
            if accepted is not None:
                view.take(RetainedRecord(records[-1], 0, next(offsets), accepted), 0)
    return records, view.winner("t").record.payload


@given(st.permutations(range(5)), st.lists(SKEW, min_size=5, max_size=5), BATCH, st.booleans())
def test_the_newest_wins_in_any_order_of_arrival(order, skews, batch, is_deletion):
    newest = b"" if is_deletion else b"4"
    payloads = [b"0", b"1", b"2", b"3", newest]
    values = [value(0, f"edge{n}", 3_000 * (n + 1) + skews[n], payload=payloads[n]) for n in order]
    records, stored = published(values, batch)
    assert stored == records[-1].payload == newest
    assert {record.payload for record in records} == set(payloads)
    assert all(publish.message.retain for publish in values), "a retry must decide again"


@given(st.lists(st.tuples(NODES, st.integers(0, 50), SKEW), min_size=1, max_size=6), BATCH)
def test_a_quick_succession_is_never_reversed(steps, batch):
    now_ms, values = 1_000, []
    for number, (node, pause_ms, skew_ms) in enumerate(steps):
        now_ms += pause_ms
        values.append(value(number, node, now_ms + skew_ms))
    assert [record.retain for record in published(values, batch)[0]] == [True] * len(steps)


@given(NODES, st.lists(st.integers(1, 1 << 40), min_size=1, max_size=6), BATCH)
def test_one_nodes_messages_keep_their_order_whatever_its_clock_does(node, times, batch):
    values = [value(number, node, at_ms) for number, at_ms in enumerate(times)]
    assert [record.retain for record in published(values, batch)[0]] == [True] * len(times)


def test_a_will_stays_although_its_clients_earlier_message_follows():
    values = [value(2, "edge1", 9_000, was_due=True), value(1, "edge1", 1_000)]
    assert published(values, 1)[1] == b"2"


def test_a_value_at_qos_2_is_not_repeated():
    records, stored = published([value(2, "gw1", 9_000, qos=2), value(1, "edge1", 1_000)], 1)
    assert ([record.payload for record in records], stored) == ([b"2", b"1"], b"2")


def test_a_value_counts_if_only_its_intent_was_written_at_first():
    view = RetainedView()
    log = [[], [record_of("t", b"2", 9_000)]]
    late = late_values(view, lambda: [view.take(record, 0) for record in log.pop(0)])
    sorted_out = late.sort_out([value(1, "edge1", 1_000)])
    assert [(message.payload, message.retain) for message, *_ in sorted_out] == [(b"1", False), (b"2", False)]


@pytest.mark.parametrize(("at_ms", "is_retained"), [(7_000, False), (9_000, True)])
def test_a_deletion_of_which_only_the_time_is_left_is_logged_and_not_repeated(at_ms, is_retained, caplog):
    view = RetainedView()
    for topic in ("t", *map(str, range(10_000))):
        view.take(record_of(topic, b"", 9_000 if topic == "t" else 20_000), 0)
    [publish] = late_values(view).sort_out([value(1, "edge1", at_ms)])
    assert publish.message.retain == is_retained == ("'t', seem to have been deleted" not in caplog.text)
