"""A spooling edge that starts without Kafka or without its identity database."""

import socket

import pytest

from admin.stack.gateway import MqttAddress
from edge.client import ConnectionLostError
from edge.gateway.access.access import load_providers
from edge.gateway.remote_edge import create_edge
from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.identity.errors import DatabaseUnavailableError, DatabaseVersionError
from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.stores.schemas import IDENTITY
from tests.admin.upgrade.old_databases import old_database
from tests.edge.gateway.offline.test_on_kafka import readiness
from tests.live.peers import Peer, eventually


@pytest.fixture
async def start(tmp_path, monkeypatch):
    def deny(_config):
        raise KafkaAccessError("Missing ACLs: Write on topic t")

    monkeypatch.setattr("edge.gateway.offline.edge.check_edge_access", deny)
    monkeypatch.setattr("edge.gateway.offline.edge._STALLED", 0)
    edges = []

    async def start(**fields):
        kafka = f"127.0.0.1:{silent.getsockname()[1]}"
        config = GatewayConfig(
            node="edge", role="edge", kafka=kafka, port=0, spool=tmp_path / "spool", **fields
        )
        edges.append(edge := create_edge(config, None))
        return edge, MqttAddress("edge", *await edge.start())

    with socket.create_server(("127.0.0.1", 0)) as silent:
        yield start
        await edges[0].stop()


def test_only_an_edge_spools(tmp_path):
    with pytest.raises(ConfigurationError, match="add --role edge"):
        GatewayConfig.load(node="gw", kafka="unused:9092", spool=tmp_path)


async def test_denied_access_is_named_while_the_edge_spools(start, caplog):
    edge, address = await start()
    peer = await Peer.connect(address)
    assert await peer.publish("t") == 0
    await peer.client.disconnect()
    await eventually(lambda: "Missing ACLs" in caplog.text, "the log line")
    assert "Missing ACLs" in readiness(edge)["checks"]["link"]["reason"]


async def test_nobody_is_accepted_until_the_identity_database_answers(start, tmp_path, monkeypatch):
    def load(url):
        if is_down:
            raise DatabaseUnavailableError(url, "timeout")
        return load_providers(f"sqlite:///{tmp_path}/identity.db")

    is_down = True
    for name, value in {"load_providers": load, "_RETRY": 0.01, "_WAIT": 0.3}.items():
        monkeypatch.setattr(f"edge.gateway.access.retried_access.{name}", value)
    edge, address = await start(database="postgresql://unused/identity")
    with pytest.raises(ConnectionLostError):
        await Peer.connect(address)
    assert readiness(edge)["status"] == "down"
    is_down = False
    await eventually(lambda: readiness(edge)["status"] == "degraded", "the database")
    await (await Peer.connect(address)).client.disconnect()


async def test_an_identity_database_of_an_earlier_release_is_no_outage(start, tmp_path, monkeypatch):
    with old_database(url := f"sqlite:///{tmp_path}/identity.db", IDENTITY, "0006"):
        pass
    monkeypatch.setattr("edge.gateway.access.retried_access._WAIT", None)  # retrying would hang the start
    with pytest.raises(DatabaseVersionError, match="cluster upgrade --stores-only --database"):
        await start(database=url)
