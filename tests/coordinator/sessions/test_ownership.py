"""The transitions and effects of the session owner's state machine."""

from collections.abc import Sequence

import pytest

from coordinator.sessions.effects import (
    Answer,
    Clear,
    Disconnect,
    Effect,
    PublishWill,
    RemoveTopic,
    Reply,
    Store,
    StoreRemoval,
    Subscribe,
    Unsubscribe,
    without_superseded,
)
from coordinator.sessions.ownership import MOST_WILL_BYTES, Ownership
from coordinator.sessions.returns.state import Portion
from sluicemq.contracts.application_progress import Progress, offsets_of
from sluicemq.contracts.session_event import (
    APPLICATION,
    DEVICE,
    NEVER,
    ApplicationProgress,
    ConnectionEnded,
    ConnectRequested,
    ExchangesChanged,
    Granted,
    Rejected,
    SessionEvent,
    SharesAnnounced,
    Subscribed,
    Subscription,
    Unsubscribed,
)
from sluicemq.contracts.session_record import PendingReturn, decode_key
from sluicemq.contracts.will_record import Will

ID = "id"


def connect(
    connection: str,
    node: str = "gw1",
    expiry: int = 0,
    clean: bool = False,
    boot: str = "",
    type: str = DEVICE,
) -> SessionEvent:
    """A connect from a node's only incarnation, by default of a DEVICE."""
    return ConnectRequested(node, boot or f"{node}-boot", connection, clean, expiry, 5, type, 0)


def app(connection: str, node: str = "gw1", expiry: int = 60, clean: bool = False) -> SessionEvent:
    """A connect of an APPLICATION."""
    return connect(connection, node, expiry, clean, type=APPLICATION)


def ended(connection: str, node: str = "gw1", expiry: int | None = None, at_ms: int = 0) -> SessionEvent:
    """A connection's end at a given time."""
    return ConnectionEnded(node, f"{node}-boot", connection, expiry, at_ms)


def willing(
    connection: str, node: str = "gw1", expiry: int = 0, delay: int = 0, at_ms: int = 0
) -> SessionEvent:
    """A connect with a will."""
    will = Will("t", b"gone", (), delay)
    return ConnectRequested(node, f"{node}-boot", connection, False, expiry, 5, DEVICE, at_ms, will=will)


def left(connection: str, node: str = "gw1", at_ms: int = 0) -> SessionEvent:
    """An end with a will that the node leaves to the owner."""
    return ConnectionEnded(node, f"{node}-boot", connection, None, at_ms, is_will_left=True)


def subscribed(connection: str, *filters: str) -> SessionEvent:
    """Subscriptions at QoS 1."""
    return Subscribed("gw1", connection, tuple(Subscription(filter, 1) for filter in filters))


def said(effects: Sequence[Effect]) -> list[str]:
    """A summary of the effects on gateways and other topics."""
    words = []
    for effect in effects:
        if isinstance(effect, Answer) and isinstance(effect.answer, Granted):
            present = " present" if effect.answer.session_present else ""
            words.append(f"grant {effect.answer.connection}@{effect.node}{present}")
        elif isinstance(effect, Answer) and isinstance(effect.answer, Rejected):
            words.append(f"reject {effect.answer.connection}@{effect.node}")
        elif isinstance(effect, Disconnect):
            words.append(f"disconnect {effect.wanted.connection}@{effect.node}")
        elif isinstance(effect, Unsubscribe):
            words.append(f"unsubscribe {effect.filter}")
        elif isinstance(effect, Clear):
            words.append("clear")
        elif isinstance(effect, StoreRemoval):
            words.append("keep topic" if effect.due_at_ms is None else f"topic goes at {effect.due_at_ms}")
        elif isinstance(effect, RemoveTopic):
            words.append("remove topic")
        elif isinstance(effect, PublishWill):
            words.append(f"will of {effect.stored.connection}")
        elif isinstance(effect, Reply):
            words.append(f"{effect.answer.outcome} {effect.answer.reasons}")
    return words


def run(*events: SessionEvent, now_ms: int = 0) -> tuple[Ownership, list[str]]:
    """Apply events; returns the effects of the last one."""
    ownership = Ownership()
    effects: list[Effect] = []
    for event in events:
        effects = ownership.apply(ID, event, now_ms)
    return ownership, said(effects)


CASES: dict[str, tuple[list[SessionEvent], list[str]]] = {
    "nobody is there": ([connect("a")], ["grant a@gw1"]),
    "a session that ended with its connection": (
        [connect("a"), ended("a"), connect("b", expiry=60)],
        ["grant b@gw1"],
    ),
    "a session that goes on": (
        [connect("a", expiry=60), ended("a"), connect("b")],
        ["grant b@gw1 present"],
    ),
    "a clean start": (
        [connect("a", expiry=60), subscribed("a", "f"), ended("a"), connect("b", clean=True)],
        ["unsubscribe f", "clear", "grant b@gw1"],
    ),
    "DISCONNECT changed the expiry to 0": (
        [connect("a", expiry=60), ended("a", expiry=0), connect("b")],
        ["grant b@gw1"],
    ),
    "taking over": ([connect("a"), connect("b", "gw2")], ["disconnect a@gw1"]),
    "taken over": ([connect("a"), connect("b", "gw2"), ended("a")], ["grant b@gw2"]),
    "taken over, session goes on": (
        [connect("a", expiry=60), connect("b", "gw2"), ended("a")],
        ["grant b@gw2 present"],
    ),
    "a session that dies with its connection is not handed over": (
        [connect("a"), connect("b", "gw2", expiry=60), ended("a", expiry=0)],
        ["grant b@gw2"],
    ),
    "a third one": (
        [connect("a"), connect("b", "gw2"), connect("c", "gw3")],
        ["disconnect a@gw1", "reject b@gw2"],
    ),
    "the third one is accepted": (
        [connect("a"), connect("b", "gw2"), connect("c", "gw3"), ended("a")],
        ["grant c@gw3"],
    ),
    "who waited has gone": ([connect("a"), connect("b", "gw2"), ended("b", "gw2"), ended("a")], []),
    "the end of a connection that is not the present one": ([connect("a"), ended("x")], []),
    "the end of one that was": ([connect("a", expiry=9), ended("a"), connect("b"), ended("a")], []),
    "the gateway came back under another boot": (
        [connect("a", boot="1"), connect("b", boot="2")],
        ["disconnect a@gw1", "grant b@gw1"],
    ),
    "a will, published by its node": ([willing("a"), ended("a")], []),
    "a will, left by its node": ([willing("a"), left("a")], ["will of a"]),
    "a will is left before who waits is accepted": (
        [willing("a"), connect("b", "gw2"), left("a")],
        ["will of a", "grant b@gw2"],
    ),
    "a will is left by who was not there any more": ([willing("a"), ended("a"), left("a")], []),
    "a will that waits is left, and the session goes on [MQTT-3.1.3-9]": (
        [willing("a", expiry=60, delay=5), connect("b", "gw2"), left("a")],
        ["grant b@gw2 present"],
    ),
    "a will that waits is left, and the session ends": (
        [willing("a", expiry=60, delay=5), connect("b", "gw2", clean=True), left("a")],
        ["will of a", "clear", "grant b@gw2"],
    ),
    "a will that waits is left, and nobody comes after all": (
        [willing("a", expiry=60, delay=5), connect("b", "gw2"), ended("b", "gw2"), left("a")],
        [],
    ),
    "the third one starts a new session, though the second would not have": (
        [willing("a", expiry=9, delay=5), connect("b", "gw2"), connect("c", "gw3", clean=True), left("a")],
        ["will of a", "clear", "grant c@gw3"],
    ),
    "another life of its node knows nothing of the will": (
        [willing("a"), connect("b", "gw2"), ConnectionEnded("gw1", "later", "a", None, 0)],
        ["will of a", "grant b@gw2"],
    ),
    "the node came back under another boot, and the will was its earlier life's": (
        [willing("a"), connect("b", boot="2")],
        ["disconnect a@gw1", "will of a", "grant b@gw1"],
    ),
    "who waited had a will, and has gone": (
        [connect("a"), willing("b", "gw2"), ended("b", "gw2"), ended("a")],
        [],
    ),
    "an application goes on": ([app("a"), ended("a"), app("b", "gw2")], ["grant b@gw2 present"]),
    "an application's clean start": (
        [app("a"), ended("a"), app("b", clean=True)],
        ["topic goes at 600000", "keep topic", "grant b@gw1"],
    ),
    "an application's clean start, and no session after": (
        [app("a"), ended("a"), app("b", expiry=0, clean=True)],
        ["topic goes at 600000", "grant b@gw1"],
    ),
    "an application of which nothing was kept": (
        [app("a", expiry=0), ended("a"), connect("b")],
        ["grant b@gw1"],
    ),
    "an application becomes a device": (
        [app("a"), subscribed("a", "f"), ended("a"), connect("b", expiry=60)],
        ["unsubscribe f", "topic goes at 600000", "grant b@gw1"],
    ),
    "and an application again": (
        [app("a"), ended("a"), connect("b", expiry=60), ended("b"), app("c")],
        ["clear", "keep topic", "grant c@gw1"],
    ),
    "a device becomes an application": (
        [connect("a", expiry=60), subscribed("a", "f"), ended("a"), app("b")],
        ["unsubscribe f", "clear", "grant b@gw1"],
    ),
    "an application is taken over by a device": (
        [app("a"), connect("b", "gw2", expiry=60), ended("a")],
        ["topic goes at 600000", "grant b@gw2"],
    ),
}


@pytest.mark.mqtt(
    v3="3.1.2-4 3.1.2-6 3.1.4-3 3.2.2-1 3.2.2-2 3.2.2-3", v5="3.1.2-4 3.1.2-5 3.1.2-6 3.1.4-4 3.2.2-2 3.2.2-3"
)
@pytest.mark.parametrize(("events", "expected"), CASES.values(), ids=CASES)
def test_events_produce_the_expected_effects(events: list[SessionEvent], expected: list[str]) -> None:
    assert run(*events)[1] == expected


def test_subscriptions_and_exchanges_come_with_the_grant() -> None:
    ownership, _ = run(
        connect("a", expiry=60),
        subscribed("a", "x", "y", "z"),
        subscribed("other", "w"),
        Unsubscribed("gw1", "a", ("y", "never")),
        ExchangesChanged("a", confirmed=(1, 2, 3)),
        ExchangesChanged("other", confirmed=(9,)),
        ExchangesChanged("a", released=(3, 4)),
        ended("a"),
    )
    [*_, answer] = ownership.apply(ID, connect("b", "gw2", expiry=60), 0)
    assert answer == Answer(
        "gw2",
        ID,
        Granted(
            ID,
            "b",
            True,
            60,
            (Subscription("x", 1), Subscription("z", 1)),
            (1, 2),
            moved=True,
        ),
    )


def test_progress_comes_with_the_grant_and_ends_with_the_session() -> None:
    ownership, _ = run(
        app("a"),
        ApplicationProgress("a", Progress(5)),
        ApplicationProgress("other", Progress(9)),
        ApplicationProgress("a", Progress(7, acked=(8, 9))),
        ended("a"),
    )
    assert granted(ownership.apply(ID, app("b", "gw2"), 0)).application == Progress(7, acked=(8, 9))
    ownership.apply(ID, ended("b", "gw2"), 0)
    assert granted(ownership.apply(ID, app("c", clean=True), 0)).application is None


def granted(effects: Sequence[Effect]) -> Granted:
    [answer] = [e.answer for e in effects if isinstance(e, Answer) and isinstance(e.answer, Granted)]
    return answer


def test_an_applications_topic_is_removed_once_and_only_if_it_is_due() -> None:
    ownership, _ = run(app("a"), ended("a"), connect("b"), ended("b"), now_ms=1_000)
    assert said(ownership.expire(60_000)) == []
    assert said(ownership.expire(600_999)) == []
    assert said(ownership.expire(601_000)) == ["remove topic"]
    assert ownership.next_deadline_ms is None


def test_topics_are_removed_a_few_at_a_time() -> None:
    ownership = Ownership(removal_delay_ms=0)
    for number in range(50):
        ownership.removals.queue(str(number), 0)
    rounds = [said(ownership.expire(0)).count("remove topic") for _ in range(4)]
    assert rounds == [20, 20, 10, 0]


def test_a_warning_stays_with_the_session() -> None:
    ownership, _ = run(ConnectRequested("gw1", "b", "a", False, 0, 5, APPLICATION, 0, "nothing is kept"))
    session = ownership.session(ID)
    assert session is not None
    assert session.warning == "nothing is kept"


def test_records_superseded_in_the_same_transaction_are_omitted() -> None:
    first, last, other = Store(b"a", Progress(1)), Store(b"a", Progress(2)), Store(b"b", None)
    assert without_superseded([first, Clear("c"), other, last]) == [Clear("c"), other, last]


@pytest.mark.mqtt(v5="4.1.0-2")
def test_a_session_expires_by_itself_and_once() -> None:
    ownership, _ = run(connect("a", expiry=60), subscribed("a", "f"), ended("a", at_ms=1_000))
    assert ownership.next_deadline_ms == 61_000
    assert ownership.expire(60_999) == []
    assert said(ownership.expire(61_000)) == ["unsubscribe f", "clear"]
    assert len(ownership) == 0
    assert ownership.expire(600_000) == []


@pytest.mark.mqtt(v3="4.1.0-2", v5="4.1.0-1")
def test_a_session_that_was_resumed_does_not_expire() -> None:
    ownership, _ = run(connect("a", expiry=60), ended("a", at_ms=1_000), connect("b", expiry=60))
    assert ownership.expire(1_000_000) == []
    assert len(ownership) == 1


def test_a_session_that_never_expires_has_no_deadline() -> None:
    ownership, _ = run(connect("a", expiry=NEVER), ended("a"))
    assert ownership.next_deadline_ms is None


def test_sessions_expire_in_batches() -> None:
    ownership = Ownership()
    for number in range(10):
        ownership.apply(str(number), connect(f"c{number}", expiry=1), 0)
        ownership.apply(str(number), ended(f"c{number}"), 0)
    ownership.expire(5_000, most=7)
    assert len(ownership) == 3


def test_a_lost_gateways_connections_are_released_and_its_connects_dropped() -> None:
    ownership = Ownership()
    ownership.apply("one", connect("a", expiry=60), 0)
    ownership.apply("one", connect("b", "gw2"), 0)
    ownership.apply("two", connect("c", "gw2"), 0)
    ownership.apply("two", connect("d"), 0)
    ownership.apply("three", connect("e"), 0)
    assert ownership.processes == {("gw1", "gw1-boot"), ("gw2", "gw2-boot")}
    effects = ownership.lose(("gw1", "gw1-boot"), 5_000)
    # By client id: one, three; `d`, which waited for the client two, is forgotten.
    assert said(effects) == ["grant b@gw2 present"]
    assert ownership.processes == {("gw2", "gw2-boot")}
    assert said(ownership.apply("two", ended("c", "gw2"), 0)) == []
    assert not ownership.is_waiting
    assert ownership.session("two") is ownership.session("three") is None


GROUP = Subscription("$share/g/t", 1)


def member_of_a_group(expiry: int = 100) -> Ownership:
    owned = Ownership()
    owned.apply(ID, connect("c1", expiry=expiry), 0)
    owned.apply(ID, Subscribed("gw1", "c1", (GROUP, Subscription("t", 1))), 0)
    owned.apply(ID, SharesAnnounced("c1", (7, 10)), 0)
    return owned


def released(effects: Sequence[Effect]) -> list:
    """What happens to a member's queue and subscriptions. A return is shown as the offsets that were sent at QoS 2."""
    shown = []
    for effect in effects:
        if isinstance(effect, Clear | Subscribe):
            shown.append(effect)
        elif isinstance(effect, Store) and isinstance(effect.record, PendingReturn):
            shown.append(tuple(offsets_of(effect.record.sent_at_qos_2)))
    return shown


def test_the_end_of_a_members_session_returns_its_shared_messages() -> None:
    owned = member_of_a_group()
    effects = owned.apply(ID, ConnectionEnded("gw1", "gw1-boot", "c1", None, 0, (7, 9)), 0)
    assert released(effects) == []  # It may come back.
    assert released(owned.apply(ID, connect("c2", clean=True, expiry=100), 1)) == [(7, 9)]
    owned = member_of_a_group()
    effects = owned.apply(ID, ConnectionEnded("gw1", "gw1-boot", "c1", 0, 0, (7,)), 0)
    assert released(effects) == [(7,)]
    owned = member_of_a_group()
    owned.apply(ID, ConnectionEnded("gw1", "gw1-boot", "c1", None, 0, (7,)), 0)
    assert released(owned.expire(100_000)) == [(7,)]


@pytest.mark.parametrize("expiry", [0, 100])
def test_only_a_session_that_would_get_an_ended_members_queue_waits_for_its_return(expiry: int) -> None:
    owned = member_of_a_group()
    owned.apply(ID, ConnectionEnded("gw1", "gw1-boot", "c1", None, 0), 0)
    at_once = owned.apply(ID, connect("c2", clean=True, expiry=expiry), 1)
    afterwards = list(owned.returns.take(owned.returns.next_read(lambda *_: True), Portion()))
    assert Clear(ID) in afterwards
    answers = [
        [effect.answer for effect in effects if isinstance(effect, Answer)]
        for effects in (at_once, afterwards)
    ]
    [granted], others = reversed(answers) if expiry else answers
    assert (granted.connection, granted.session_present, others) == ("c2", False, [])


def unfed(connection: str, node: str = "gw1") -> SessionEvent:
    """A connection's end before any delivery."""
    return ConnectionEnded(node, f"{node}-boot", connection, None, 0, is_unfed=True)


def granted_at_last(*events: SessionEvent, is_lost: bool) -> Granted:
    """The last grant of these events, after a connection that was sent 7 and 9 or unknown offsets."""
    owned = Ownership()
    owned.apply(ID, connect("a", expiry=60), 0)
    if is_lost:
        owned.lose(("gw1", "gw1-boot"), 0)
    else:
        owned.apply(ID, ConnectionEnded("gw1", "gw1-boot", "a", None, 0, (7, 9)), 0)
    effects: list[Effect] = []
    for event in events:
        effects = owned.apply(ID, event, 0)
    return granted(effects)


@pytest.mark.parametrize("is_lost", [False, True])
@pytest.mark.parametrize(
    "between",
    [
        [],
        [connect("b", "gw2", 60), unfed("b", "gw2")],
        [connect("b", "gw2", 60), unfed("b", "gw2"), connect("c", expiry=60), unfed("c")],
    ],
    ids=["nobody between", "one", "two"],
)
def test_sent_offsets_survive_a_connection_without_deliveries(
    between: list[SessionEvent], is_lost: bool
) -> None:
    """Otherwise the messages would be resent as new, or go to another member of their group."""
    granted = granted_at_last(*between, connect("z", "gw2", 60), is_lost=is_lost)
    assert (granted.sent, granted.is_sent_unknown) == (((), True) if is_lost else ((7, 9), False))


@pytest.mark.parametrize("is_lost", [False, True])
def test_a_connection_with_deliveries_replaces_the_sent_offsets(is_lost: bool) -> None:
    end = ConnectionEnded("gw2", "gw2-boot", "b", None, 0, (9,))
    granted = granted_at_last(connect("b", "gw2", 60), end, connect("z", expiry=60), is_lost=is_lost)
    assert (granted.sent, granted.is_sent_unknown) == ((9,), False)


def test_a_lost_gateways_members_are_offline() -> None:
    owned = member_of_a_group()
    assert released(owned.lose(("gw1", "gw1-boot"), 0)) == [Subscribe(ID, "gw1", GROUP)]
    assert released(owned.expire(100_000)) == [(7, 8, 9)]  # all that it has announced


def test_a_lost_gateways_applications_stay_applications_in_their_groups() -> None:
    """A DEVICE record would put the client in two groups."""
    owned = Ownership()
    owned.apply(ID, app("c1"), 0)
    owned.apply(ID, Subscribed("gw1", "c1", (GROUP,)), 0)
    assert released(owned.lose(("gw1", "gw1-boot"), 0)) == [Subscribe(ID, "gw1", GROUP, "app")]
    assert released(owned.expire(100_000)) == []


GW1 = ("gw1", "gw1-boot")


def test_a_lost_gateways_wills_are_published_once() -> None:
    ownership, _ = run(willing("a"))
    assert said(ownership.lose(GW1, 5_000)) == ["will of a"]
    assert said(ownership.apply(ID, left("a"), 6_000)) == []  # it was only stalled
    assert said(ownership.expire(1_000_000)) == []


def test_a_lost_gateways_will_precedes_the_waiting_connect() -> None:
    ownership, _ = run(willing("a", expiry=60), willing("b", "gw2"))
    assert said(ownership.lose(GW1, 5_000)) == ["will of a", "grant b@gw2 present"]
    assert said(ownership.lose(("gw2", "gw2-boot"), 6_000)) == ["will of b", "clear"]


@pytest.mark.parametrize(
    ("expiry", "delay", "back_at_ms", "clean", "expected"),
    [
        (60, 5, None, False, {10_000: ["will of a"]}),
        (60, 5, 7_000, False, {7_000: ["grant b@gw2 present"]}),
        (60, 5, 7_000, True, {7_000: ["will of a", "clear", "grant b@gw2"]}),
        (0, 5, None, False, {5_000: ["will of a"]}),
        (2, 10, None, False, {7_000: ["will of a", "clear"]}),
        (NEVER, 5, None, False, {10_000: ["will of a"]}),
    ],
)
def test_a_lost_gateways_will_waits_for_its_delay_or_the_sessions_end(
    expiry: int, delay: int, back_at_ms: int | None, clean: bool, expected: dict[int, list[str]]
) -> None:
    """The gateway is lost at 5 s."""
    ownership, _ = run(willing("a", expiry=expiry, delay=delay))
    happened = {5_000: said(ownership.lose(GW1, 5_000))}
    for now_ms in range(6_000, 90_000, 500):
        happened[now_ms] = said(ownership.expire(now_ms))
        if now_ms == back_at_ms:
            happened[now_ms] += said(
                ownership.apply(ID, connect("b", "gw2", expiry=NEVER, clean=clean), now_ms)
            )
    session_end = {65_000: ["clear"]} if expiry == 60 and back_at_ms is None else {}
    assert {at: words for at, words in happened.items() if words} == expected | session_end


@pytest.mark.parametrize(("back_at_ms", "expected"), [(7_000, []), (13_000, ["will of a"])])
def test_will_delay_is_compared_with_the_connect_time_not_the_grant_time(
    back_at_ms: int, expected: list[str]
) -> None:
    back = ConnectRequested("gw2", "gw2-boot", "b", False, 60, 5, DEVICE, back_at_ms)
    words = [*expected, "grant b@gw2 present"]
    # The connect waits because the owner was unavailable.
    ownership, _ = run(willing("a", expiry=60, delay=6))
    ownership.lose(GW1, 5_000)
    assert said(ownership.apply(ID, back, 14_000)) == words


def test_loss_and_expiry_publish_wills_in_batches() -> None:
    ownership = Ownership()
    large = Will("t", bytes(MOST_WILL_BYTES // 3), (), 5)
    for number in range(10):
        request = ConnectRequested("gw1", "gw1-boot", f"c{number}", False, 0, 5, DEVICE, 0, will=large)
        ownership.apply(str(number), request, 0)
    rounds = []
    while GW1 in ownership.processes:
        rounds.append(sum(word.startswith("will") for word in said(ownership.lose(GW1, 0, most=3))))
    assert rounds == [3, 3, 3, 1]
    for number in range(10):
        request = ConnectRequested("gw1", "gw1-boot", f"c{number}", False, 60, 5, DEVICE, 0, will=large)
        ownership.apply(str(number), request, 0)
    while GW1 in ownership.processes:
        ownership.lose(GW1, 0)
    assert [len(said(ownership.expire(5_000))) for _ in range(4)] == [3, 3, 3, 1]


def test_stored_wills_are_restored() -> None:
    """The owner's successor publishes stored wills when they are due."""
    stored: dict[bytes, object] = {}
    ownership = Ownership()
    effects: list[Effect] = []
    effects += ownership.apply("one", willing("a", expiry=60, delay=5), 0)
    effects += ownership.apply("two", willing("b"), 0)
    effects += ownership.apply("two", willing("c", "gw2"), 0)
    effects += ownership.apply("three", willing("d", "gw2"), 0)
    effects += ownership.apply("four", willing("e"), 0)
    effects += ownership.apply("four", ended("e"), 0)
    effects += ownership.lose(GW1, 1_000)
    for effect in effects:
        if isinstance(effect, Store) and effect.record is None:
            stored.pop(effect.key, None)
        elif isinstance(effect, Store):
            stored[effect.key] = effect.record
    assert [word for word in said(effects) if word.startswith("will")] == ["will of b"]
    successor = Ownership()
    for key, record in stored.items():
        successor.restore(*decode_key(key), record)  # type: ignore[arg-type]
    assert successor.next_deadline_ms == 6_000
    assert said(successor.expire(6_000)) == ["will of a"]
    lost = said(successor.lose(("gw2", "gw2-boot"), 7_000))
    assert [word for word in lost if word.startswith("will")] == ["will of d", "will of c"]


def test_a_tombstone_ends_a_will() -> None:
    ownership, _ = run(willing("a"))
    ownership.restore(*decode_key(b"id\0\0will:a"), None)
    assert said(ownership.lose(GW1, 0)) == []


@pytest.mark.parametrize("is_lost", [False, True], ids=["expired", "lost"])
def test_large_sessions_end_in_separate_steps(monkeypatch, is_lost):
    monkeypatch.setattr("coordinator.sessions.ownership.MOST_EFFECTS", 10)
    ownership = Ownership()
    for name in "ab":
        ownership.apply(name, connect(name, expiry=0 if is_lost else 1), 0)
        ownership.apply(name, Subscribed("gw1", name, tuple(map(Subscription, "0123456789"))), 0)
        if not is_lost:
            ownership.apply(name, ended(name), 0)
    for left in (1, 0):
        effects = ownership.lose(("gw1", "gw1-boot"), 0) if is_lost else ownership.expire(2_000)
        assert sum(isinstance(effect, Unsubscribe) for effect in effects) == 10
        assert len(ownership) == left


def test_an_ended_sessions_queue_is_cleared_again_once_the_router_has_dropped_its_routes() -> None:
    ownership, _ = run(connect("a", expiry=5), ended("a", expiry=5), now_ms=0)
    assert Clear(ID) in ownership.expire(5_000)
    assert ownership.next_deadline_ms == 605_000
    assert ownership.expire(604_999) == []
    assert ownership.expire(605_000) == [Clear(ID, is_leftovers=True)]
    assert ownership.next_deadline_ms is None


@pytest.mark.parametrize(
    ("expiry", "effects"), [(0, [Clear(ID, is_leftovers=True)]), (NEVER, [])], ids=["clean", "persistent"]
)
def test_the_second_clearing_spares_a_new_persistent_session(expiry: int, effects: list[Effect]) -> None:
    ownership, _ = run(connect("a", expiry=5), ended("a", expiry=5), now_ms=0)
    ownership.apply(ID, connect("b", expiry=expiry, clean=True), 1_000)
    assert ownership.expire(601_000) == effects
