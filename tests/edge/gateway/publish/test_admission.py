"""Rejected publishes are not written, and their acknowledgements stay in order."""

import time

import pytest
from confluent_kafka import KafkaError

from edge.gateway.limits.rate import Rate, Window
from edge.gateway.publish.admission import will_rejection
from edge.mqtt.packets import Publish
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.contracts import delayed_record
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.partitioner import partition_of
from sluicemq.identity.answers import Rules
from sluicemq.identity.rules import Permissions
from tests.edge.gateway.publish.harness import Setting
from tests.live.peers import eventually


@pytest.mark.parametrize("qos", [1, 2])
async def test_system_topics_are_not_for_clients(qos: int) -> None:
    setting = Setting()
    setting.publish(1, qos)
    setting.publish(2, qos, topic="$SYS/brokers")
    setting.publish(0, 0, topic="$SYS/brokers")
    setting.publish(3, qos, topic="$SYSTEM/is/another")
    assert setting.connection.confirmed == []  # in the order of the publishes
    setting.release()
    setting.kafka.acknowledge(0)
    setting.kafka.acknowledge(1)
    assert setting.connection.confirmed == [(1, 0), (2, ReasonCode.NOT_AUTHORIZED), (3, 0)]
    assert len(setting.kafka.appended) == 2
    assert setting.counters.forbidden_publishes == 2
    assert setting.ingress.held_bytes == 0


async def test_publishing_to_an_exclusive_topic_is_rejected() -> None:
    setting = Setting()
    setting.publish(1, topic="$exclusive/a")
    assert setting.connection.confirmed == [(1, ReasonCode.TOPIC_NAME_INVALID)]
    assert setting.counters.forbidden_publishes == 1


PERMISSIONS = Permissions(Rules(publish=("up/${clientid}/.*",)), "c", None)


@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("topic", ["down", "up/other/x", "$delayed/5/down", "$SYS/up/c/x"])
async def test_an_unauthorized_publish_is_rejected(topic: str, qos: int) -> None:
    setting = Setting()
    setting.connection.permissions = PERMISSIONS
    setting.connection.is_persistent = True
    setting.publish(1, qos, topic=topic)
    setting.publish(0, 0, topic=topic)
    assert setting.connection.confirmed == [(1, ReasonCode.NOT_AUTHORIZED)]
    assert (setting.counters.unauthorized_publishes, setting.waiting, setting.events) == (2, [], [])
    setting.publish(2, 1, topic="up/c/x")
    setting.publish(3, 1, topic="$delayed/5/up/c/x")
    assert len(setting.waiting) == 2


@pytest.mark.mqtt(v3="3.3.5-2")
@pytest.mark.parametrize("qos", [0, 1, 2])
async def test_an_unauthorized_publish_disconnects_an_mqtt_3_client(qos: int) -> None:
    setting = Setting()
    setting.connection.version = ProtocolVersion.V3_1_1
    setting.connection.permissions = PERMISSIONS
    setting.publish(0, 0, topic="up/c/x")
    setting.publish(1 if qos else 0, qos, topic="down")
    assert setting.connection.ended_for == ReasonCode.NOT_AUTHORIZED
    setting.publish(2, 1, topic="up/c/x")  # pipelined in the same read
    assert (len(setting.waiting), setting.connection.confirmed) == (1, [])
    assert setting.counters.unauthorized_publishes == 1


@pytest.mark.parametrize(
    ("topic", "reason"),
    [
        ("t", None),
        ("$SYS/brokers", ReasonCode.NOT_AUTHORIZED),
        ("$exclusive/a", ReasonCode.TOPIC_NAME_INVALID),
        ("$delayed/5/a", ReasonCode.TOPIC_NAME_INVALID),
    ],
)
def test_wills_on_reserved_topics_are_rejected(topic: str, reason: ReasonCode | None) -> None:
    assert will_rejection(Publish(topic, b"gone", qos=1)) is reason


async def test_qos_2_of_a_persistent_session_is_written_in_a_transaction() -> None:
    setting = Setting()
    setting.connection.is_persistent = True
    setting.publish(1, 2, topic="$SYS/x")
    setting.publish(2, 2)
    setting.release()
    assert [prepared.message.exchange for prepared, _ in setting.fenced] == [2]
    assert not setting.kafka.appended


async def test_a_delayed_publish_goes_to_the_delayed_log_under_its_topic() -> None:
    setting = Setting()
    before = time.time_ns() // 1_000_000
    setting.routes.add(0, 7, "a/+", "gw2")
    setting.publish(1, 1, b"later", "$delayed/60/a/b")
    setting.publish(2, 1, b"now", "a/b")
    setting.release()
    setting.kafka.acknowledge(0)
    assert setting.connection.confirmed == [(1, 0)]
    (value, headers, _), (_, at_once, _) = setting.kafka.appended
    (topic, partition, key), (other, _, _) = setting.kafka.places
    assert (value, topic, other, partition) == (b"later", "delayed", "publishes", partition_of(b"a/b", 3))
    assert delayed_record.decode_key(key)[0] == b"a/b"
    assert delayed_record.decode_due(headers) - 60_000 in range(before, before + 60_000)
    assert "routes" not in dict(headers)
    assert "routes" in dict(at_once)
    assert setting.counters.delayed_accepted == 1


@pytest.mark.parametrize("topic", ["$delayed/x/a", "$delayed/4294968/a", "$delayed/5/", "$delayed/5/$SYS/a"])
async def test_invalid_delayed_publishes_are_rejected(topic: str) -> None:
    setting = Setting()
    setting.publish(1, topic=topic)
    setting.publish(0, 0, topic=topic)
    assert setting.connection.confirmed == [(1, ReasonCode.TOPIC_NAME_INVALID)]
    assert setting.counters.delayed_refused == 2
    assert not setting.waiting


async def test_delayed_publishes_above_the_quota_are_rejected() -> None:
    setting = Setting()
    for packet_id in range(1, 4):
        setting.publish(packet_id, topic="$delayed/5/a")
    setting.release()
    for position in range(2):
        setting.kafka.acknowledge(position)
    assert setting.connection.confirmed == [(1, 0), (2, 0), (3, ReasonCode.QUOTA_EXCEEDED)]
    assert (setting.quota.waiting, setting.counters.delayed_refused) == (2, 1)
    setting.quota.cancel(setting.kafka.places[0][2])
    setting.publish(4, topic="$delayed/5/a")
    setting.release()
    setting.kafka.acknowledge(2, KafkaError(KafkaError.MSG_SIZE_TOO_LARGE))
    assert setting.connection.confirmed[3:] == [(4, ReasonCode.QUOTA_EXCEEDED)]
    assert setting.quota.waiting == 1  # a record that Kafka rejects uses no quota


async def test_qos_2_of_a_persistent_session_is_delayed_in_a_transaction() -> None:
    setting = Setting()
    setting.connection.is_persistent = True
    setting.publish(1, 2, topic="$delayed/5/a")
    setting.release()
    [(prepared, done)] = setting.fenced
    assert (prepared.slot.partition, setting.quota.waiting) == (partition_of(b"a", 3), 1)
    done(Result("too large"))
    assert (setting.counters.refused_publishes, setting.quota.waiting) == (1, 0)


@pytest.mark.parametrize("qos", [1, 2])
async def test_a_publish_above_the_rate_is_rejected_without_disconnecting(qos: int) -> None:
    setting = Setting()
    setting.connection.incoming = (Rate([Window(2, 3_600)]),)
    setting.connection.is_persistent = qos == 2
    for packet_id in range(1, 5):
        setting.publish(packet_id, qos)
    setting.publish(0, 0)
    assert setting.connection.ended_for is None
    assert setting.counters.publishes_over_rate == 3
    if qos == 1:
        assert len(setting.waiting) == 2
        setting.release()
        for position in range(2):
            setting.kafka.acknowledge(position)
        assert setting.connection.confirmed == [(1, 0), (2, 0), (3, 0x97), (4, 0x97)]
    else:
        assert [packet.packet_id for packet in setting.waiting] == [1, 2]
        assert setting.connection.confirmed == []  # PUBRECs keep the order of the publishes


@pytest.mark.parametrize("qos", [0, 1, 2])
async def test_a_publish_above_the_rate_disconnects_an_mqtt_3_client(qos: int) -> None:
    setting = Setting()
    setting.connection.version = ProtocolVersion.V3_1_1
    setting.connection.incoming = (Rate([Window(1, 3_600)]),)
    setting.publish(1 if qos else 0, qos)
    assert (setting.connection.ended_for, len(setting.waiting)) == (None, 1)
    setting.publish(2 if qos else 0, qos)
    assert setting.connection.ended_for == ReasonCode.QUOTA_EXCEEDED
    setting.publish(3, 1)  # pipelined in the same read
    assert (len(setting.waiting), setting.counters.publishes_over_rate) == (1, 1)


async def test_unauthorized_publishes_count_towards_the_rate() -> None:
    setting = Setting()
    setting.connection.incoming = (Rate([Window(1, 3_600)]),)
    setting.connection.permissions = PERMISSIONS
    setting.publish(1, topic="down")
    setting.publish(2, topic="up/c/x")
    assert setting.connection.confirmed == [(1, ReasonCode.NOT_AUTHORIZED), (2, ReasonCode.QUOTA_EXCEEDED)]


async def test_a_connection_uses_one_producer_at_a_time():
    setting = Setting()
    setting.connection.is_persistent = True
    for packet_id, qos in ((1, 1), (2, 1), (3, 2), (4, 1), (0, 0)):
        setting.publish(packet_id, qos)
    setting.release()
    setting.kafka.acknowledge(1)
    assert (len(setting.kafka.appended), setting.fenced) == (2, [])
    setting.kafka.acknowledge(0)
    assert [prepared.message.packet_id for prepared, _ in setting.fenced] == [3, 4, 0]
    for _, done in setting.fenced:
        done(Result())
    setting.publish(5)
    setting.release()
    assert (len(setting.kafka.appended), len(setting.connection.confirmed)) == (3, 4)


async def test_a_bridge_publishes_only_its_own_state_and_stays_connected_if_it_may_not():
    setting = Setting()
    setting.connection.version = ProtocolVersion.V3_1_1
    own = f"$SYS/broker/connection/{setting.connection.client_id}/state"
    setting.publish(1, topic=own)
    setting.connection.permissions = PERMISSIONS
    setting.publish(2, payload=b"1", topic=own)
    assert setting.connection.ended_for is None
    setting.connection.permissions = None
    setting.publish(3, payload=b"1", topic="$SYS/broker/connection/other/state")
    assert [held.packet_id for held in setting.waiting] == [1]
    assert setting.connection.ended_for == ReasonCode.NOT_AUTHORIZED


async def test_an_idle_gateway_accepts_a_qos_0_publish_larger_than_the_clients_budget():
    setting = Setting()
    setting.ingress._budgets._progress_at -= 60
    setting.publish(0, 0, bytes(2 << 20))
    assert len(setting.waiting) == 1


@pytest.mark.parametrize("version", [ProtocolVersion.V5, ProtocolVersion.V3_1_1])
async def test_delayed_publishing_can_be_switched_off(version):
    setting = Setting(delayed_available=False)
    client, invalid = setting.connection, ReasonCode.TOPIC_NAME_INVALID
    client.version = version
    setting.publish(1, topic="$delayed/5/a")
    expected = ([(1, invalid)], None) if version is ProtocolVersion.V5 else ([], invalid)
    assert (client.confirmed, client.ended_for) == expected
    assert (setting.waiting, setting.counters.delayed_refused) == ([], 1)


async def test_beyond_a_small_allowance_publishes_wait_in_order_for_the_quota_to_load():
    setting = Setting()
    setting.retained.allowance.is_loading = True
    for number in (1, 2, 3):
        setting.publish(number, payload=b"%d" % number, topic=f"t{number}", retain=number < 3)
    setting.release()
    assert [prepared.message.payload for prepared, _ in setting.fenced] == [b"1"]
    setting.retained.allowance.is_loading = False
    await eventually(lambda: len(setting.fenced) > 1, "the retry")
    assert [prepared.message.payload for prepared, _ in setting.fenced] == [b"1", b"2", b"3"]


@pytest.mark.parametrize("room", [0, 1])
async def test_a_publish_without_room_to_wait_for_the_quota_is_rejected_with_that_cause(
    room, monkeypatch, caplog
):
    setting = Setting()
    monkeypatch.setattr("coordinator.publishing.quota_waits._MAX_BYTES", room)
    setting.retained.allowance.is_loading = True
    for number in range(1, 3 + room):
        setting.publish(number, payload=b"x", topic=f"t{number}", retain=number < 3)
    setting.release()
    assert setting.counters.refused_publishes == 1
    assert "loads the retained" in caplog.text
