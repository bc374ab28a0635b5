"""A late message loses RETAIN to a newer value, and to nothing else."""

from itertools import count

from hypothesis import given
from hypothesis import strategies as st

from coordinator.publishing.late_values import LateValues
from coordinator.publishing.records import Prepared
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import publish_record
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


def published(values, batch):
    """The records as subscribers get them, and the payload that stays retained."""
    view, offsets, records = RetainedView(), count(), []
    late = LateValues(RetainedQuota(view, 0, 0, Counters()), lambda: None)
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
