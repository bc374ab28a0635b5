"""A late message loses RETAIN to a newer value, and to nothing else."""

from concurrent.futures import Future
from contextlib import contextmanager
from dataclasses import replace
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock, patch

import pytest
from confluent_kafka import KafkaException
from hypothesis import given
from hypothesis import strategies as st

from coordinator.publishing import latest_values, value_searches
from coordinator.publishing.late_values import LateValues
from coordinator.publishing.records import Prepared
from coordinator.retained.quota import RetainedQuota
from sluicemq.contracts import deletion_times, publish_record, retained_record, retained_view
from sluicemq.contracts.hooked_record import AWAITED_PAYLOAD, Notice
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


def late_values(view, catch_up=lambda: None, *, is_loading=False, is_for_queue=False):
    context = SimpleNamespace(kafka=None, topics=KafkaTopics(), partitions={KafkaTopics().retained: 1})
    quota = RetainedQuota(view, 0, 0, Counters())
    quota.allowance.is_loading = is_loading
    retained = SimpleNamespace(
        view=view, quota=quota, awaited=quota.awaited, barrier=lambda _: SimpleNamespace(catch_up=catch_up)
    )
    searches = value_searches.ValueSearches(context, quota, bool)
    latest = latest_values.LatestValues(retained, searches, bool, is_for_queue=is_for_queue)
    return LateValues(latest.of, searches.ahead)


class Log:
    """Stands in for the retained log's reader and offsets, and for the workers."""

    def __init__(self):
        self.written, self.searches, self.reads = [], [], 0

    def append(self, key, payload, headers, at_ms):
        fields = {"key": key, "value": payload or None, "headers": headers, "timestamp": (1, at_ms)}
        self.written.append(SimpleNamespace(**{name: Mock(return_value=got) for name, got in fields.items()}))

    def at_time(self, _topic, at_ms, _partitions):
        later = (offset for offset, record in enumerate(self.written) if record.timestamp()[1] >= at_ms)
        return {0: next(later, len(self.written))}

    def ends(self, *_):
        return {0: len(self.written)}

    def records(self, _topic, _partition, start, end):
        self.reads += 1
        return self.written[start:end]

    def submit(self, search, since):
        self.searches.append((Future(), search(since)))
        return self.searches[-1][0]

    def finish_searches(self, error=None):
        while self.searches:
            future, found = self.searches.pop()
            future.set_exception(error) if error else future.set_result(found)

    @contextmanager
    def in_use(self):
        """The view keeps one deletion, and takes every topic for deleted."""
        stand_ins = dict.fromkeys(("Offsets", "RangeReader", "ThreadPoolExecutor"), lambda *_, **__: self)
        with (
            patch.multiple(value_searches, **stand_ins),
            patch.object(retained_view, "_DELETIONS", 1),
            patch.object(deletion_times, "_CELLS", 1),
        ):
            yield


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


@pytest.mark.parametrize(("is_for_queue", "expected"), [(True, [2, 2, 4]), (False, [2, 4, 6])])
def test_a_nodes_own_queue_catches_up_once_a_second_and_a_spool_each_time(is_for_queue, expected):
    catch_up, counts = Mock(), []
    late = late_values(RetainedView(), catch_up, is_for_queue=is_for_queue)
    for now in (0.0, 0.5, 1.5):
        with patch.object(latest_values, "time", SimpleNamespace(monotonic=Mock(return_value=now))):
            late.sort_out([value(1, "gw1", 1_000)])
        counts.append(catch_up.call_count)
    assert counts == expected


DELETIONS = st.lists(st.tuples(st.sampled_from("tuv"), st.integers(0, 3_000)), max_size=3)


@given(
    st.lists(st.tuples(DELETIONS, DELETIONS, DELETIONS, st.integers(1, 12_000)), max_size=3), st.booleans()
)
def test_a_forgotten_deletion_counts_exactly_and_a_shared_loop_reads_nothing(rounds, asks_ahead):
    log, view, deleted_at = Log(), RetainedView(), {}

    def delete(deletions):
        for topic, pause_ms in deletions:
            at_ms = deleted_at[topic] = deleted_at.get(topic, 0) + pause_ms
            record = replace(record_of(topic, b"", at_ms), offset=len(log.written))
            log.append(topic.encode(), b"", retained_record.encode_headers(record), at_ms)
            view.take(record, 0)

    with log.in_use():
        late = late_values(view)
        for before, during_search, before_write, at_ms in rounds:
            publish = value(1, "edge1", at_ms)
            publish.message.accepted = publish.accepted
            delete(before)
            outcomes = [None, KafkaException("a failed search is repeated")]
            while asks_ahead and late.undecided([publish.message]):
                delete(during_search)
                log.finish_searches(outcomes.pop())
            delete(before_write)
            log.reads = 0
            sorted_out = [(message.payload, message.retain) for message, *_ in late.sort_out([publish])]
            is_late = deleted_at.get("t", 0) > at_ms + 1_000
            assert sorted_out == ([(b"1", False), (b"", False)] if is_late else [(b"1", True)])
            assert not (asks_ahead and log.reads)


@pytest.mark.parametrize("is_dropped", [False, True])
def test_a_loading_node_finds_a_value_in_the_hooks(is_dropped):
    log = Log()
    *headers, accepted, id = retained_record.encode_headers(record_of("t", b"2", 9_000))
    key, settled = Notice("t", 0, 0, is_settled=True).encode()
    log.append(key, None, [*headers, (AWAITED_PAYLOAD, b"2"), accepted, id], 9_000)
    if is_dropped:
        log.append(key, None, settled, 9_000)
    with log.in_use():
        sorted_out = late_values(RetainedView(), is_loading=True).sort_out([value(1, "edge1", 1_000)])
    expected = [(b"1", True)] if is_dropped else [(b"1", False), (b"2", False)]
    assert [(message.payload, message.retain) for message, *_ in sorted_out] == expected
