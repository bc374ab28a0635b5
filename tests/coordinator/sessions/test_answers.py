"""Large answers come in several records, and lose nothing."""

from coordinator.sessions.transactions import parts_of
from sluicemq.contracts.session_event import Granted, Rejected, StoredHistory, Subscription, encode
from sluicemq.contracts.session_subscriptions import portions_of


def test_a_small_answer_is_one_record() -> None:
    for answer in (
        Rejected("c", 0x8E),
        Granted("id", "c", False, 0),
        Granted("id", "c", True, 9, (Subscription("a"),)),
    ):
        assert parts_of(answer) == [answer]


def test_a_large_answer_is_split_into_bounded_parts() -> None:
    subscriptions = tuple(Subscription(f"{number}/{'ü' * 30_000}", 1) for number in range(40))
    answer = Granted("id", "c", True, 9, subscriptions, (1,), history=StoredHistory(1))
    *partial, last = parts_of(answer)
    assert len(partial) > 2
    assert all(isinstance(part, Granted) and part.is_partial and not part.inbound for part in partial)
    assert [part.history for part in (*partial, last) if part.history] == [answer.history]
    assert isinstance(last, Granted)
    assert (last.is_partial, last.inbound) == (False, answer.inbound)
    parts = [part for part in (*partial, last) if isinstance(part, Granted)]
    assert sum((part.subscriptions for part in parts), ()) == subscriptions
    assert max(len(encode(part)) for part in parts) < 1 << 20


def test_an_oversize_subscription_gets_its_own_part() -> None:
    huge = Subscription("x" * (1 << 20))
    assert list(portions_of((Subscription("a"), huge, Subscription("b")))) == [
        (Subscription("a"),),
        (huge,),
        (Subscription("b"),),
    ]
