"""How an owned partition treats transaction markers and late events."""

import random
from dataclasses import replace
from unittest.mock import Mock

import pytest

from coordinator.sessions.effects import Answer, Disconnect, Store, Subscribe, Unsubscribe
from coordinator.sessions.losses import Loss
from coordinator.sessions.ownership import Ownership
from coordinator.sessions.partition import OwnedPartition
from coordinator.subscriptions.tombstones import RecentTombstones
from sluicemq.contracts import session_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.session_census import Census
from sluicemq.contracts.session_event import (
    APPLICATION,
    DEVICE,
    NEVER,
    ConnectionEnded,
    ConnectRequested,
    DisconnectWanted,
    ExchangesChanged,
    Rejected,
    Subscribed,
    Subscription,
    Unsubscribed,
    encode,
)
from sluicemq.kafka_io import Message
from tests.seeds import seeds

HOLDER = ("gw1", "boot")


def decide(owned, *events):
    numbered = enumerate(events, owned.next_offset)
    return owned.decide(
        [Message(key=b"id", value=encode(record), offset=n) for n, record in numbered], 0, Census()
    )


def taken_over(stored=(), offset=0):
    """A partition whose owner finds these records of sessions, and this committed offset."""
    latest = {KafkaTopics().sessions: list(stored)}
    takeover = Mock(
        partition=0, latest=lambda topic: latest.get(topic, []), resume_offset=lambda *_, **__: offset
    )
    return OwnedPartition(takeover, KafkaTopics(), Ownership())


@pytest.fixture
def owned():
    partition = taken_over()
    decide(partition, ConnectRequested(*HOLDER, "c1", False, 60, 5, DEVICE, 0))
    return partition


def test_a_loss_completes_when_only_markers_and_aborted_records_remain(owned):
    loss = owned.losses[HOLDER] = Loss(HOLDER, 0, owned.ownership)
    decide(owned)
    loss.end = 5
    for end, holders in ((2, {HOLDER}), (5, set())):
        owned.reached(end)
        decide(owned)
        assert owned.ownership.processes == holders


def test_a_loss_notifies_then_fences_then_releases_only_notified_connections(owned):
    loss = owned.losses[HOLDER] = Loss(HOLDER, 0, owned.ownership)
    assert not loss.needs_fence
    assert decide(owned) == [Disconnect("gw1", DisconnectWanted("id", "c1", is_lost=True))]
    assert loss.needs_fence
    assert decide(owned) == []
    owned.ownership.apply("other", ConnectRequested(*HOLDER, "c2", False, 60, 5, DEVICE, 0), 0)
    loss.end = 0
    decide(owned)
    assert (owned.ownership.connections(HOLDER), owned.losses) == ({"c2": "other"}, {})


def test_a_client_leaves_an_absent_node_and_the_nodes_other_clients_stay(owned):
    owned.ownership.apply("other", ConnectRequested(*HOLDER, "c2", False, 60, 5, DEVICE, 0), 0)
    decide(owned, ConnectRequested("gw2", "boot", "moved", False, 60, 5, DEVICE, 0))
    owned.take_over_from({("gw3", "boot")})
    assert not owned.losses
    owned.take_over_from({HOLDER})
    assert decide(owned) == [Disconnect("gw1", DisconnectWanted("id", "c1", is_lost=True))]
    assert owned.ownership.session("id").connection == "c1"  # until the fence
    owned.losses[HOLDER].end = 0
    decide(owned)
    assert owned.ownership.session("id").connection == "moved"
    assert (owned.ownership.connections(HOLDER), owned.losses) == ({"c2": "other"}, {})


def test_takeovers_do_not_postpone_a_nodes_loss(owned):
    decide(owned, ConnectRequested("gw2", "boot", "moved", False, 60, 5, DEVICE, 0))
    owned.take_over_from({HOLDER})
    assert owned.lose(HOLDER)
    owned.take_over_from({HOLDER})
    assert not owned.lose(HOLDER)


def test_a_late_tombstone_is_undone_for_an_offline_session(owned):
    tombstones, held = RecentTombstones(), Subscription("t", 1)
    decide(owned, Subscribed("gw1", "c1", (held,)))
    tombstones.add(b"id\0t")
    assert owned.repairs(tombstones) == []  # the client may be unsubscribing
    decide(owned, ConnectionEnded(*HOLDER, "c1", 60, 0))
    for key in (b"id\0t", b"id\0other", b"other\0t", b"\xff"):
        tombstones.add(key)
    assert owned.repairs(tombstones) == [Subscribe("id", "gw1", held)]
    assert owned.repairs(tombstones) == []
    assert Unsubscribe("id", "t") in decide(owned, Unsubscribed("gw1", "c1", ("t",)))


def test_a_withdrawn_connect_takes_nothing_over(owned):
    before, late = owned.ownership.session("id"), ("edge1", "boot", "late")
    effects = decide(owned, ConnectRequested(*late, True, 0, 5, DEVICE, 0), ConnectionEnded(*late, None, 0))
    assert effects == [Answer("edge1", "id", Rejected("late", 0x88))]
    assert owned.ownership.session("id") == before


def test_a_large_loss_lists_its_connections_once_and_spares_those_that_moved(owned, monkeypatch):
    ownership = owned.ownership
    for name in map(str, range(2_500)):
        ownership.apply(name, ConnectRequested(*HOLDER, name, False, 60, 5, DEVICE, 0), 0)
    loss = owned.losses[HOLDER] = Loss(HOLDER, 0, ownership)
    monkeypatch.setattr(ownership, "connections", None)
    decide(owned)
    loss.end, released = 0, []
    decide(
        owned,
        ConnectionEnded(*HOLDER, "c1", 60, 0),
        ConnectRequested("gw2", "b", "c2", False, 60, 5, DEVICE, 0),
    )
    while owned.losses:
        released.append(sum(isinstance(effect, Store) for effect in decide(owned)))
    assert (released, ownership.processes) == ([1_000, 500], {("gw2", "b")})


@pytest.mark.parametrize("use", ["resume", "repair", "unsubscribe", "expire"])
def test_restored_subscriptions_are_decoded_when_their_session_is_used(use, caplog):
    session = session_record.SessionRecord(session_record.OFFLINE, *HOLDER, "c1", 60, 5, DEVICE, 0)
    plain, shared = {Subscription("a", 1), Subscription("b", 2, floors=(7,))}, Subscription("$share/g/a", 1)
    values = {
        session_record.subscription_key("id", subscription.filter): subscription
        for subscription in (*plain, shared)
    }
    values = {key: session_record.encode(value) for key, value in (values | {b"id": session}).items()}
    values |= {b"id\0gone": None, b"id\0damaged": b'{"filter":\0}'}
    owned = taken_over([Message(key=key, value=value) for key, value in values.items()])
    ownership = owned.ownership
    assert ownership.returns.may_have_messages("id")
    assert not caplog.text
    if use == "resume":
        *_, granted = decide(owned, ConnectRequested(*HOLDER, "c2", False, 60, 5, DEVICE, 0))
        assert set(granted.answer.subscriptions) == {*plain, shared}
    elif use == "repair":
        assert ownership.repair("id", "a") == [Subscribe("id", "gw1", Subscription("a", 1))]
    elif use == "unsubscribe":
        decide(owned, Unsubscribed("gw1", "c1", ("a",)))
        assert {subscription.filter for subscription in ownership.subscriptions("id")} == {"b", shared.filter}
    else:
        ended = {effect.filter for effect in ownership.expire(60_000) if isinstance(effect, Unsubscribe)}
        assert (ended, ownership.subscriptions("id")) == ({"a", "b", shared.filter}, ())
    assert "Skipping a stored subscription of 'id'" in caplog.text


@pytest.mark.parametrize("is_reversed", [False, True])
def test_only_idle_sessions_stay_encoded_and_they_behave_like_the_others(is_reversed, monkeypatch):
    idle = session_record.SessionRecord(session_record.OFFLINE, *HOLDER, "c1", 60, 5, DEVICE, 0, 1_000, True)
    sessions = {
        "idle": idle,
        "lasting": replace(idle, expiry=NEVER),
        "member": idle,
        "former member": replace(idle, has_left_group=True),
        "application": replace(idle, client_type=APPLICATION),
        "connected": replace(idle, state=session_record.CONNECTED),
    }
    records = {name.encode(): session for name, session in sessions.items()}
    records[session_record.subscription_key("member", "$share/g/a")] = Subscription("$share/g/a", 1)
    stored = [Message(key=key, value=session_record.encode(record)) for key, record in records.items()]

    def load():
        return taken_over(stored[:: -1 if is_reversed else 1]).ownership

    lazy = load()
    assert [name for name, session in sorted(lazy._sessions._records.items()) if type(session) is bytes] == [
        "idle",
        "lasting",
    ]
    monkeypatch.setattr(Ownership, "restore_if_idle", lambda *_: False)
    eager = load()
    assert (lazy.census, lazy.processes, lazy.returns._due) == (
        eager.census,
        eager.processes,
        eager.returns._due,
    )
    assert lazy.expire(60_999) == []
    assert lazy.expire(61_000) == eager.expire(61_000)
    assert (lazy.session("idle"), lazy.session("lasting")) == (None, sessions["lasting"])


@pytest.mark.parametrize("seed", seeds(10))
def test_deferred_bookkeeping_survives_a_crash_at_any_point(seed):
    chance, stored, log, committed, open_ids, written = random.Random(seed), {}, [], 0, set(), 0

    def load():
        return taken_over([Message(key=key, value=value) for key, value in stored.items()], committed)

    owned = load()
    log.append(ConnectRequested(*HOLDER, "c1", False, 60, 5, DEVICE, 0))
    for _ in range(300):
        number = chance.randint(1, 3)
        begun = ExchangesChanged("c1", confirmed=(number,))
        log.append(ExchangesChanged("c1", released=(number,)) if number in open_ids else begun)
        open_ids ^= {number}
        effects = decide(owned, *log[owned.next_offset :])
        is_deferred = owned.defer(effects)
        assert is_deferred == bool(committed), "only the CONNECT is awaited"
        assert set(owned.ownership.inbound("id")) == open_ids
        if not is_deferred or chance.random() < 0.1:
            for effect in owned.to_commit([] if is_deferred else effects):
                if isinstance(effect, Store):
                    stored[effect.key], written = (
                        effect.record and session_record.encode(effect.record),
                        written + 1,
                    )
            committed = owned.next_offset
        if chance.random() < 0.1:
            owned = load()
    assert written < 100
