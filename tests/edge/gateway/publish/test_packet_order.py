"""One client's packets take effect in order (I15), with the test playing Kafka and the session owner."""

import pytest

from edge.gateway.connections.connection import Connection
from edge.mqtt.limits import ServerLimits
from edge.mqtt.packets import (
    Connect,
    Disconnect,
    PingReq,
    PingResp,
    PubAck,
    PubComp,
    Publish,
    PubRec,
    PubRel,
    Subscribe,
    Subscription,
    Unsubscribe,
    Will,
)
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from edge.mqtt.states import State
from edge.mqtt.writing import write_packet
from sluicemq.contracts.session_event import ConnectionEnded, ConnectRequested
from sluicemq.identity.answers import ClientType, Failure, Rules, Success
from tests.edge.gateway.access.harness import V5, FakeProvider, FakeSocket, Guarded, allowing, turns, until
from tests.edge.mqtt.test_reading import read_all

SUBSCRIBE, UNSUBSCRIBE = Subscribe(1, (Subscription("t"),)), Unsubscribe(2, ("t",))
PUBLISH = Publish("t", b"x")
LARGE = Publish("t", bytes(500_000))
CONNECT = Connect("id", V5, will=Will("w", b"will"))


class Gateway(Guarded):
    """Records the packets that reach the application."""

    def __init__(self, *providers):
        super().__init__(*providers)
        self.seen = []

    @property
    def wills(self):
        """The payloads of the wills that the owner is told to publish."""
        stored = {event.connection: event.will for event in self.said if isinstance(event, ConnectRequested)}
        ends = [event for event in self.said if isinstance(event, ConnectionEnded)]
        return [stored[ended.connection].payload for ended in ends if ended.is_will_left]

    def open(self, *packets):
        connection = Connection(self, ServerLimits(), self.outbox, 1 << 20)
        connection.connection_made(self.sockets.setdefault(connection, FakeSocket()))
        send(connection, *packets)
        return connection

    def open_accepted(self, *packets):
        connection = self.open(CONNECT, *packets)
        self.grant()
        return connection

    async def answers(self, connection):
        """Everything after the CONNACK."""
        connection.changed()
        await turns(4)
        return read_all(self.sockets[connection].sent, V5)[1:]

    def publish_received(self, connection, packet):
        assert connection.core.state is State.CONNECTED  # Authorization rejects closed connections.
        self.seen.append(packet)

    def subscribe_received(self, _connection, event):
        self.seen.append(event.packet)

    unsubscribe_received = subscribe_received


def send(connection, *packets):
    connection.data_received(b"".join(p if isinstance(p, bytes) else write_packet(p, V5) for p in packets))


@pytest.mark.parametrize(("last", "wills"), [(Disconnect(), []), (b"", [b"will"]), (b"\0\0", [b"will"])])
async def test_packets_before_a_close_take_effect(last, wills):
    gateway = Gateway()
    connection = gateway.open(CONNECT, SUBSCRIBE, PUBLISH, last)
    connection.connection_lost(None)
    gateway.grant()
    assert (gateway.seen, gateway.wills) == ([SUBSCRIBE], [])
    connection.core.confirm_subscribe(1, [0])
    await gateway.answers(connection)
    assert (gateway.seen, gateway.wills, len(gateway.registry)) == ([SUBSCRIBE, PUBLISH], wills, 0)


async def test_a_will_is_published_if_the_client_closes_before_the_connack():
    gateway = Gateway()
    gateway.open(CONNECT).eof_received()
    gateway.grant()
    assert gateway.wills == [b"will"]


async def test_reconnects_keep_their_order_and_a_rejected_one_has_no_effect():
    provider = FakeProvider()
    gateway = Gateway(provider)
    for number in range(4):
        gateway.open(CONNECT, Publish(str(number)), Disconnect()).connection_lost(None)
    await turns(4)
    for number in (3, 2, 1, 0):
        answer = Failure("wrong") if number == 1 else Success(ClientType.DEVICE, Rules(), "test")
        provider.answers[number].set_result(answer)
    await until(lambda: len(gateway.registry) == 3)
    for _ in range(3):
        gateway.grant()
    assert [packet.topic for packet in gateway.seen] == ["0", "2", "3"]


@pytest.mark.parametrize("leaving", [1, 2])
async def test_a_queued_connection_that_ends_lets_no_other_overtake(leaving):
    gateway = Gateway()
    connections = [gateway.open(CONNECT, Publish(str(number))) for number in range(3)]
    connections[leaving].disconnect(ReasonCode.SERVER_BUSY)
    gateway.open(CONNECT, Publish("3"))
    assert gateway.words() == ["ConnectRequested"]
    for _ in range(3):
        gateway.grant()
    assert [int(packet.topic) for packet in gateway.seen] == sorted({0, 1, 2, 3} - {leaving})


async def test_each_kind_waits_for_the_previous_one_and_pings_do_not():
    gateway = Gateway()
    connection = gateway.open_accepted(SUBSCRIBE, UNSUBSCRIBE, PUBLISH, PUBLISH, PingReq())
    assert await gateway.answers(connection) == [PingResp()]
    assert gateway.seen == [SUBSCRIBE]
    connection.core.confirm_subscribe(1, [0])
    await gateway.answers(connection)
    assert gateway.seen == [SUBSCRIBE, UNSUBSCRIBE]
    connection.core.confirm_unsubscribe(2, [0])
    await gateway.answers(connection)
    assert gateway.seen[2:] == [PUBLISH, PUBLISH]


@pytest.mark.parametrize("change", [SUBSCRIBE, UNSUBSCRIBE])
async def test_subscription_changes_wait_for_publishes(change):
    gateway = Gateway()
    connection = gateway.open_accepted(PUBLISH)
    connection.held_bytes = 1
    send(connection, PUBLISH, change)
    await turns(4)
    assert gateway.seen == [PUBLISH, PUBLISH]
    connection.held_bytes = 0
    connection.settled()
    await turns(4)
    assert gateway.seen[2:] == [change]


async def test_each_duplicate_gets_a_pubrec_and_pubrel_may_be_pipelined():
    gateway = Gateway()
    first, duplicate = (Publish("t", qos=2, dup=dup, packet_id=7) for dup in (False, True))
    connection = gateway.open_accepted(first, duplicate, duplicate, duplicate, PubRel(7))
    assert await gateway.answers(connection) == []
    connection.core.confirm_publish(7)
    assert await gateway.answers(connection) == [PubRec(7)] * 4 + [PubComp(7)]
    assert gateway.seen == [first]


async def test_a_reused_packet_id_waits_for_its_puback():
    gateway = Gateway()
    publishes = [Publish(topic, qos=1, packet_id=1) for topic in "ab"]
    connection = gateway.open_accepted(*publishes)
    for count in (1, 2):
        assert gateway.seen == publishes[:count]
        connection.core.confirm_publish(1)
        assert await gateway.answers(connection) == [PubAck(1)] * count


async def test_unconfirmed_subscribes_are_bounded():
    gateway = Gateway()
    connection = gateway.open_accepted(write_packet(SUBSCRIBE, V5) * 5_000)
    assert len(gateway.seen) == 1_000
    assert not gateway.sockets[connection].reading


async def test_a_large_publish_before_the_connack_pauses_reading():
    gateway = Gateway()
    socket = gateway.sockets[gateway.open(CONNECT, LARGE)]
    assert not socket.reading
    gateway.grant()
    assert socket.reading
    assert gateway.seen == [LARGE]


async def test_a_stalled_backlog_drops_only_qos_0_so_that_pings_are_read(monkeypatch):
    monkeypatch.setattr("edge.gateway.connections.connection._STALL_TIMEOUT", 0)
    gateway = Gateway()
    kept = [Publish("t", qos=1, packet_id=3), Publish("t", properties=Properties(topic_alias=1))]
    connection = gateway.open_accepted(SUBSCRIBE, *kept, LARGE)
    assert not gateway.sockets[connection].reading
    await until(gateway.sockets[connection].is_reading)
    send(connection, LARGE, PingReq())
    assert await gateway.answers(connection) == [PingResp()]
    connection.core.confirm_subscribe(1, [0])
    await gateway.answers(connection)
    assert (gateway.seen, gateway.outbox.counters.dropped_publishes) == ([SUBSCRIBE, *kept], 2)


@pytest.mark.parametrize(("seconds", "has_memory"), [(0, True), (3_600, False)])
async def test_a_closed_connection_is_abandoned_without_its_will(monkeypatch, caplog, seconds, has_memory):
    monkeypatch.setattr("edge.gateway.connections.connection._DRAIN_TIMEOUT", seconds)
    gateway = Gateway()
    gateway.may_drain = lambda _: has_memory
    gateway.open_accepted(SUBSCRIBE, PUBLISH, Disconnect())
    await until(lambda: not len(gateway.registry))
    assert (gateway.seen, gateway.wills) == ([SUBSCRIBE], [])
    assert "closed client 'id'" in caplog.text


async def test_oversize_packets_are_logged(caplog):
    gateway = Gateway()
    connections = [gateway.open_accepted(b"\x30\x80\x80\x40"), gateway.open(b"\x10\x80\x80\x20")]
    assert [connection.core.state for connection in connections] == [State.CLOSED] * 2
    publish, connect = caplog.messages
    assert "'id'" in publish
    assert "1048580 bytes exceeds the limit of 1048576. Raise NETTY_MAX_PAYLOAD_SIZE" in publish
    assert "before authentication" in connect


async def test_a_bridge_subscribes_with_no_local_and_retain_as_published():
    gateway = Gateway()
    subscribe = Subscribe(1, (Subscription("t"), Subscription("$share/g/t")))
    gateway.open(
        bytes.fromhex("100d00044d5154548402003c000162"), write_packet(subscribe, ProtocolVersion.V3_1_1)
    )
    gateway.grant()
    options = [
        (subscription.no_local, subscription.retain_as_published)
        for subscription in gateway.seen[0].subscriptions
    ]
    assert options == [(True, True), (False, True)]


async def test_a_bridge_connects_without_its_will_if_its_rules_omit_the_state_topic():
    gateway = Gateway(allowing(Rules(publish=("up/.*",))))
    connection = await gateway.accept(will=Will("$SYS/broker/connection/id/state"))
    assert connection.will is None
