"""The generator of the `delivered` bench, against Mosquitto and NATS."""

from unittest.mock import Mock

import pytest

from bench.brokers import mosquitto, nats
from bench.load.deliveries import DeliveriesLoad, Publisher, Traffic, measure


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with mosquitto(tmp_path_factory.mktemp("mosquitto")) as running:
        if running is None:
            pytest.skip("Mosquitto is not installed")
        yield running


@pytest.mark.integration
@pytest.mark.parametrize(
    ("pattern", "qos", "rate"), [("clean", 1, 0), ("persistent", 2, 500), ("shared", 1, 0), ("fan-in", 1, 0)]
)
async def test_every_message_is_counted_once(broker, pattern, qos, rate):
    ports = broker.ports[0], broker.subscribe_port
    load = DeliveriesLoad(broker.host, *ports, pattern, 3, 4, rate, qos, warm_up=0, seconds=0.1)
    measured = await measure(load)
    assert measured["missing"] == 0
    assert 0 < measured["p50"] <= measured["p99"]


@pytest.mark.integration
async def test_nats_stores_the_messages_of_persistent_sessions_on_disk(tmp_path):
    with nats(tmp_path) as broker:
        if broker is None:
            pytest.skip("nats-server is not installed")
        ports = broker.ports[0], broker.subscribe_port
        measured = await measure(
            DeliveriesLoad(broker.host, *ports, "persistent", 3, 4, warm_up=0, seconds=0.1)
        )
    assert measured["missing"] == 0
    assert list(tmp_path.glob("nats/jetstream/*/streams/$MQTT_msgs/msgs/*.blk"))


def test_the_window_moves_only_with_both_deliveries_and_acknowledgements():
    load = DeliveriesLoad("", 0, 0, window=4)
    client = Mock()
    traffic = Traffic([publisher := Publisher(client, 0, "t", load)], load)
    traffic.refill()
    payload = client.write.call_args.args[0][-load.payload :]
    for _ in range(4):
        client.on_completed()
    traffic.delivered(payload)
    traffic.refill()
    assert (publisher.sent, traffic.missing) == (4, 3)
    traffic.delivered(payload)
    traffic.refill()
    assert (publisher.sent, traffic.missing) == (6, 4)
