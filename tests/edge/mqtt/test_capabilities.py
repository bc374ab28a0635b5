"""A server with a Maximum QoS, or without retained messages."""

import pytest

from edge.mqtt.events import ConnectionEnded, PublishReceived
from edge.mqtt.limits import ServerLimits
from edge.mqtt.ordered_server import OrderedServerConnection
from edge.mqtt.packets import Connect, PubComp, Publish, PubRec, PubRel, Will
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode as R
from tests.edge.mqtt.connection_pair import connected_server, packet_bytes
from tests.edge.mqtt.test_server import V5, opened, sent_packets

every_version = pytest.mark.parametrize("version", ProtocolVersion)
unsupported = pytest.mark.parametrize(
    ("limits", "qos", "reason"),
    [
        (ServerLimits(maximum_qos=0), 1, R.QOS_NOT_SUPPORTED),
        (ServerLimits(maximum_qos=1), 2, R.QOS_NOT_SUPPORTED),
        (ServerLimits(retain_available=False), 0, R.RETAIN_NOT_SUPPORTED),
    ],
)


@pytest.mark.mqtt(v5="3.2.2-9")
@pytest.mark.parametrize(
    ("qos", "retain", "announced"), [(0, True, (0, None)), (1, False, (1, 0)), (2, True, (None, None))]
)
def test_connack_announces_what_is_missing(qos, retain, announced):
    connect = Connect("c", V5, will=Will("w", b"", qos, retain))
    server = opened(packet_bytes(connect), ServerLimits(maximum_qos=qos, retain_available=retain))
    server.accept()
    [connack] = sent_packets(server)
    assert (connack.properties.maximum_qos, connack.properties.retain_available) == announced


@pytest.mark.mqtt(v5="3.2.2-12 3.2.2-13")
@every_version
@unsupported
def test_an_unsupported_will_is_rejected(version, limits, qos, reason):
    server = opened(packet_bytes(Connect("c", version, will=Will("w", b"", qos, True)), version), limits)
    assert [packet.reason_code for packet in sent_packets(server)] == [reason] * (version is V5)
    assert server.events_received() == [ConnectionEnded(reason, False)]


@every_version
@unsupported
@pytest.mark.parametrize("waits", [False, True])
def test_an_unsupported_publish_ends_the_connection(version, limits, qos, reason, waits):
    server, plain = OrderedServerConnection(limits, 0), Publish("t", b"")
    server.receive_data(packet_bytes(Connect("c", version), version), 0)
    server.accept()
    server.data_to_send(), server.events_received()
    if waits:
        server.hold_packets()
    for packet in (plain, Publish("t", b"", qos, True, packet_id=qos), plain):
        server.receive_data(packet_bytes(packet, version), 0)
    if waits:
        server.release_packets()
    while server.can_resume(publishes_durable=True):
        server.resume()
    assert [packet.reason_code for packet in sent_packets(server)] == [reason] * (version is V5)
    assert server.events_received() == [PublishReceived(plain), ConnectionEnded(reason, True)]


def test_a_resumed_session_completes_an_exchange_above_the_new_maximum():
    before, publish = connected_server(), packet_bytes(Publish("t", b"", 2, True, dup=True, packet_id=7))
    before.receive_data(publish, 0)
    before.confirm_publish(7)
    server = opened(packet_bytes(Connect("c", V5)), ServerLimits(maximum_qos=0, retain_available=False))
    server.accept(True, session=before.session)
    server.receive_data(publish + packet_bytes(PubRel(7)), 0)
    assert sent_packets(server)[1:] == [PubRec(7), PubComp(7)]
