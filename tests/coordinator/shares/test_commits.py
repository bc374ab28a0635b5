"""A commit rechecks the members, reserves sequence numbers, and follows appended deliveries on a timer."""

from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest

from coordinator.shares.commits import INTERVAL, Commits, MembersChangedError
from coordinator.shares.partition import DispatchedPartition
from coordinator.shares.writing import Records
from coordinator.subscriptions.groups import ShareGroups
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.share_strategies import Strategies
from sluicemq.contracts.shared_record import RESERVED, decode_state
from sluicemq.contracts.subscription_record import DEVICE_KIND, SubscriptionRecord
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import RoundTrip
from tests.coordinator.shares.test_dispatch import G, message
from tests.sluicemq.kafka_io.groups.batches import batch_on

TOPICS = KafkaTopics("p")


class Recorder:
    """A producer that records its calls."""

    def __init__(self) -> None:
        self.said: list[str] = []
        self.records: list[tuple[str, bytes]] = []

    def produce(self, topic: str, value: bytes, key: bytes, *_: Any, **__: Any) -> None:
        self.records.append((topic, key))
        self.last_value = value

    def flush(self, _seconds: float) -> int:
        self.said.append("flush")
        return 0

    def begin_transaction(self) -> None:
        self.said.append("begin")
        self.records.clear()

    def abort_transaction(self, _seconds: float) -> None:
        self.said.append("abort")

    def send_offsets_to_transaction(self, offsets: list[Any], _group: object, _seconds: float) -> None:
        self.said.append(f"offsets {[(offset.partition, offset.offset) for offset in offsets]}")

    def commit_transaction(self, _seconds: float) -> None:
        self.said.append("commit")


class View:
    """A view whose members change as it catches up."""

    def __init__(self) -> None:
        self.groups = ShareGroups()
        self.news: list[Callable[[], None]] = []

    def catch_up(self) -> None:
        if self.news:
            self.news.pop(0)()


def joined(client_id: str, online: bool = True) -> SubscriptionRecord:
    return SubscriptionRecord(client_id, "t", "n", 1, "g", kind=DEVICE_KIND, online=online)


@pytest.fixture
def view() -> View:
    return View()


@pytest.fixture
def recorder():
    return Recorder()


@pytest.fixture
def clock():
    return Mock(return_value=0.0)


@pytest.fixture
def commits(view, clock):
    records = Records(TOPICS, Mock(unavailable=lambda _: {TOPICS.share_downlink("offline")}))
    made = Commits(records, view, RoundTrip(10), 6.0, clock)
    yield made
    made.close()


@pytest.fixture
def batch(recorder, partition):
    return batch_on(recorder, {3: partition})


@pytest.fixture
def commit(commits, batch, partition):
    return lambda writes: commits.commit(batch, [(partition, writes)])


@pytest.fixture
def partition() -> DispatchedPartition:
    made = DispatchedPartition(3, Strategies())
    made.resume(0, 0, None)
    made.dispatch.take(0, b"", message())
    return made


@pytest.fixture
def plan(commit, partition, view, recorder):
    """Plans one more message at a QoS, after a first commit."""
    dispatch = partition.dispatch
    view.groups.put(joined("a"))
    first = dispatch.plan(view.groups.members)
    assert not partition.may_append(first)
    commit(first)
    dispatch.planned()
    recorder.said.clear()

    def plan_one(qos=1):
        dispatch.take(partition.next_offset, b"", message(qos, f"0:{partition.next_offset}"))
        writes = dispatch.plan(view.groups.members)
        dispatch.planned()
        return writes

    return plan_one


@pytest.mark.parametrize("news", ["left", "offline", "nothing"])
def test_a_commit_revalidates_the_chosen_members(
    view: View, commit, recorder, partition: DispatchedPartition, news: str
) -> None:
    view.groups.put(joined("a"))
    view.groups.put(joined("b"))
    dispatch = partition.dispatch
    chosen = dispatch.plan(view.groups.members)
    [name] = [write.member.client_id for write in chosen if hasattr(write, "member")]
    change = {
        "left": lambda: view.groups.remove(name, G),
        "offline": lambda: view.groups.put(joined(name, False)),
    }
    view.news = [change.get(news, lambda: None)]
    if news == "nothing":
        commit(chosen)
        assert recorder.said == ["begin", "flush", "offsets [(3, 1)]", "flush", "commit"]
        assert recorder.records == [("p.msg.persisted", name.encode()), ("p.msg.shared.state", b"3")]
        return
    with pytest.raises(MembersChangedError):
        commit(chosen)
    assert recorder.said == ["begin", "flush", "abort"]
    dispatch.undo()
    commit(dispatch.plan(view.groups.members))
    [other] = {"a", "b"} - {name}
    assert recorder.records[0] == ("p.msg.persisted", other.encode())


def test_a_commit_without_chosen_members_skips_revalidation(
    commit, recorder, partition: DispatchedPartition, view: View
) -> None:
    view.groups.put(joined("a", online=False))
    commit(partition.dispatch.plan(view.groups.members))
    assert recorder.said == ["begin", "offsets [(3, 1)]", "flush", "commit"]
    assert recorder.records == [
        ("p.msg.shared.state", f"3\0{G}".encode()), ("p.msg.persisted", G.encode()), ("p.msg.shared.state", b"3"),
    ]  # fmt: skip


def test_an_unavailable_downlink_stays_out_of_the_transaction(commit, recorder, partition, view):
    view.groups.put(SubscriptionRecord("a", "t", "offline", 1, "g"))
    assert commit(partition.dispatch.plan(view.groups.members)) == ["$share/g/t"]
    assert recorder.records == [("p.msg.shared.state", b"3")]
    assert recorder.said[-1] == "commit"


@pytest.mark.parametrize("qos", range(3))
def test_only_qos_2_needs_a_transaction_even_for_a_member_at_qos_1(plan, partition, qos):
    assert partition.may_append(plan(qos)) is (qos < 2)


def test_only_the_first_parked_message_needs_a_transaction(plan, partition, view):
    view.groups.put(joined("a", online=False))
    assert [partition.may_append(plan()) for _ in range(2)] == [False, True]


def test_appends_stay_below_the_sequence_that_a_successor_begins_with(plan, partition, recorder):
    stored = decode_state(recorder.last_value).sequence
    assert stored == 1 + RESERVED
    partition.dispatch.state.sequence = stored - 1
    assert [partition.may_append(plan()) for _ in range(2)] == [True, False]


def test_positions_are_committed_on_a_timer(plan, commits, batch, recorder, clock, partition):
    for now in (0, INTERVAL / 2, INTERVAL):
        assert not recorder.said
        clock.return_value = now
        plan()
        commits.commit_if_due(batch)
    commits.close()
    commits.check(batch)
    for clock.return_value in (2 * INTERVAL, 4 * INTERVAL):
        commits.commit_if_due(batch)
    assert recorder.said == ["begin", "offsets [(3, 4)]", "flush", "commit"]
    assert (partition.committed_offset, partition.reserved) == (4, 4 + RESERVED)


def test_a_failed_background_commit_fails_the_next_batch(plan, commits, batch, recorder, partition):
    plan()
    recorder.commit_transaction = Mock(side_effect=KafkaNotReadyError("injected"))
    commits.hand_over(batch)
    later = batch_on(recorder, {3: partition})
    with pytest.raises(KafkaNotReadyError):
        commits.check(later)
    assert later.changed == {3}
    assert (partition.committed_offset, partition.reserved) == (1, 1 + RESERVED)


def test_a_dispatcher_that_has_stalled_appends_nothing_until_it_has_committed(
    plan, commit, commits, batch, clock, partition
):
    clock.return_value = 4.0
    for _ in range(2):
        commits.check(batch)
        writes = plan()
        assert not partition.may_append(writes)
    commit(writes)
    commits.check(batch)
    assert partition.may_append(plan())


@pytest.mark.parametrize(("offset", "end", "written"), [(1, 9, 3), (1, 2, 0), (0, 0, 0), (0, 9, 0)])
def test_a_reload_skips_what_was_written_unless_the_offsets_went_back(
    plan, partition, recorder, offset, end, written
):
    plan(), plan()
    partition.written()
    stored = Mock(key=lambda: b"3", value=lambda: recorder.last_value)
    again = DispatchedPartition(3, Strategies(), [stored])
    again.resume(offset, end, partition)
    assert again.dispatch.written_offset == written
    assert (again.dispatch.state.source == partition.dispatch.state.source) is (offset == 1)
