"""What the records of a real `UplinkWriter` lead to."""

import pytest

from coordinator.intake.sources import MAX_FENCED, Effects, Uplink
from coordinator.publishing.records import Prepared
from edge.gateway.link.uplink import UplinkWriter
from sluicemq.contracts import (
    persisted_record,
    publish_record,
    session_event,
    state_record,
    subscription_record,
)
from sluicemq.contracts.cluster_version import UNNUMBERED, VERSION
from sluicemq.contracts.link.envelope import wrap
from sluicemq.contracts.link.leases import (
    DescribeCluster,
    EdgeRecord,
    Fence,
    Heartbeat,
    Join,
    LeaseExpired,
    Leave,
    OtherVersion,
    Serving,
)
from sluicemq.contracts.link.port import FENCED, InboundMessage, Log, Result
from sluicemq.contracts.session_event import CommandGiven, ConnectionEnded
from sluicemq.kafka_io import Message

OWN_KEY = subscription_record.encode_key("c", "own")


class Topic:
    """Stands in for the edge's appender and for the intake's consumer."""

    pending = 0

    def __init__(self):
        self.records = []
        self.uplink = Uplink("uplink", "edge", EdgeRecord(), "gw", lambda _node, key: key == OWN_KEY)
        self.writer = self.join("boot")
        assert self.effects().events == [Serving("gw", VERSION)]

    def enqueue(self, topic, value, key, headers, *_):
        self.records.append(
            Message(topic=topic, offset=len(self.records), key=key, value=value, headers=headers)
        )

    def join(self, boot, version=VERSION):
        writer = UplinkWriter("uplink", boot, self)
        writer.request(Join(60_000, version), 0)
        return writer

    def fence(self, connection_id="one", boot="boot"):
        value, headers = wrap(Fence("c", connection_id), boot)
        self.enqueue("uplink", value, b"", headers)

    def publish(self, name, headers=(), exchange=0):
        self.writer.publish(InboundMessage(name, b"", 1, False, list(headers), "c", "one", exchange))

    def append(self, log, key, value, headers=()):
        self.writer.append(log, key, value, headers, lambda _: None, "one")

    def effects(self):
        effects = Effects()
        for [entry] in map(self.uplink.read, self.records[self.uplink.next_offset :]):
            is_message = isinstance(entry.content, InboundMessage)
            self.uplink.apply(entry, Prepared(entry.content) if is_message else Result(), effects)
        return effects


@pytest.fixture
def topic():
    return Topic()


def names(effects):
    return [publish.message.topic for publish in effects.publishes]


def ended(node="edge"):
    return session_event.encode(ConnectionEnded(node, "boot", "one", None, 1))


@pytest.mark.parametrize(
    "supersede",
    [
        Topic.fence,
        lambda t: t.join("next"),
        lambda t: t.writer.request(Leave(), 1),
        lambda t: t.uplink.expire(Effects()),
    ],
    ids=["fence", "restart", "leave", "expiry"],
)
def test_only_possibly_acknowledged_publishes_pass_a_fence(topic, supersede):
    supersede(topic)
    topic.effects()
    topic.publish("acknowledged")
    topic.publish("unacknowledged", exchange=7)
    topic.append(Log.SUBSCRIPTIONS, subscription_record.encode_key("c", "moved"), None)
    effects = topic.effects()
    assert names(effects) == ["acknowledged"]
    assert not effects.subscriptions
    assert set(effects.results.values()) <= {FENCED}


def test_a_fence_applies_from_its_offset_until_the_edge_confirms_the_end(topic):
    topic.fence(boot="earlier")
    topic.publish("before", exchange=1)
    topic.fence()
    topic.fence()
    topic.publish("after", exchange=2)
    topic.append(Log.SUBSCRIPTIONS, OWN_KEY, None)
    effects = topic.effects()
    assert names(effects) == ["before"]
    assert effects.results == {2: Result(), 3: FENCED, 4: Result()}
    assert [(disconnect.connection, disconnect.is_lost) for disconnect in effects.disconnects] == [
        ("one", True)
    ]
    topic.append(Log.SESSION_EVENTS, b"c", ended())
    assert not topic.effects().records
    assert not topic.uplink.state.fenced


def test_a_release_that_an_edge_up_to_0_6_0_has_left_in_its_uplink_is_converted(topic):
    topic.append(Log.SESSION_EVENTS, b"c", b'{"type":"q2_released","connection":"one","packet_id":7}')
    [record] = topic.effects().records
    assert session_event.decode_event(record.value) == session_event.ExchangesChanged("one", released=(7,))


def test_too_many_fences_end_the_lease(topic):
    for number in range(MAX_FENCED + 1):
        topic.fence(str(number))
    assert topic.effects().events == [LeaseExpired()]


def test_a_repeated_record_is_dropped(topic):
    topic.publish("t")
    topic.enqueue("uplink", b"", b"t", topic.records[-1].headers())
    assert names(topic.effects()) == ["t"]


def test_requests_need_the_current_epoch_and_no_transaction(topic):
    topic.writer.request(DescribeCluster(), 0)
    current = topic.writer.request(DescribeCluster(), 1)
    effects = topic.effects()
    assert [envelope.sequence for envelope, _ in effects.requests] == [current]
    assert not effects.needs_commit


def test_an_edge_cannot_set_the_node_routes_or_time(topic):
    topic.publish(
        "t", [("node", b"other"), publish_record.routes_header([publish_record.RouteHit("#", "other")])]
    )
    topic.append(Log.SESSION_EVENTS, b"c", ended())
    effects = topic.effects()
    record = publish_record.decode(b"t", b"", effects.publishes[0].message.headers)
    assert (record.node, record.routes) == ("edge", ())
    assert session_event.decode_event(effects.records[0].value).at_ms > 1


@pytest.mark.parametrize(
    "write",
    [
        lambda t: t.enqueue("uplink", b"", b"t", []),
        lambda t: t.enqueue("uplink", b"", b"t", [("link", b"\xc1")]),
        lambda t: t.fence("x" * 1_500_000),
        lambda t: t.append(Log.SUBSCRIPTIONS, subscription_record.encode_key("c" * 2_200_000, "t"), None),
        lambda t: t.publish("a/#"),
        lambda t: t.publish("$SYS/brokers/other/uptime"),
        lambda t: t.publish("$SYS/clients/id/state"),
        lambda t: t.append(Log.SESSION_EVENTS, b"c", ended("other")),
        lambda t: t.append(Log.SESSION_EVENTS, b"c", session_event.encode(CommandGiven("1", "clear"))),
        lambda t: t.append(Log.SUBSCRIPTIONS, OWN_KEY, b'{"filter":"own","node":"other"}'),
        lambda t: t.append(
            Log.ACKNOWLEDGEMENTS, b"c", *persisted_record.encode_event(persisted_record.EventKind.CLEARED)
        ),
        lambda t: t.append(Log.STATES, b"router", None),
    ],
)
def test_a_bad_record_is_counted_and_skipped(topic, write):
    write(topic)
    topic.publish("good")
    effects = topic.effects()
    assert (effects.rejected, names(effects)) == (1, ["good"])
    assert effects.records == effects.subscriptions == effects.reports == []


def test_an_edge_that_missed_an_event_gets_it_again(topic):
    topic.writer.request(Heartbeat(), 0)
    assert topic.effects().events == [Serving("gw", VERSION)]
    topic.uplink.expire(Effects())
    topic.writer.request(Heartbeat(), 1)
    effects = topic.effects()
    assert (effects.events, effects.needs_commit) == ([LeaseExpired()], True)


def test_no_publish_overtakes_one_that_a_fence_drops(topic):
    topic.fence()
    topic.publish("first", exchange=1)
    topic.publish("second")
    assert topic.effects().results == {2: FENCED, 3: FENCED}


@pytest.mark.parametrize("version", [UNNUMBERED, VERSION + 1])
def test_an_edge_of_another_version_gets_no_lease_and_is_not_told_to_join_again(topic, version):
    writer = topic.join("other", version)
    for request in (Heartbeat(), DescribeCluster(), Heartbeat()):
        writer.request(request, 0)
        effects = topic.effects()
        assert (effects.requests, topic.uplink.state.lease_ms) == ([], 0)
        assert effects.events == ([OtherVersion(VERSION)] if request == Heartbeat() else [])
    [report] = effects.reports
    [check] = state_record.decode(report.key, report.value).failing
    assert check.reason.endswith("upgrade the cluster" if version > VERSION else "upgrade the edge")


def test_an_edge_that_was_ahead_of_the_cluster_joins_again_after_the_upgrade(topic, monkeypatch):
    writer = topic.join("newer", VERSION + 1)
    topic.effects()
    monkeypatch.setattr("coordinator.intake.sources.VERSION", VERSION + 1)
    writer.request(Heartbeat(), 0)
    assert topic.effects().events == [LeaseExpired()]
