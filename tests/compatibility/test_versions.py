"""The main path on the oldest and newest versions that docs/installation.md recommends."""

import asyncio
import json
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from admin.cluster.kafka import KafkaObserver
from admin.stack.gateway import MqttAddress
from admin.stack.jars import KAFKA_VERSION, KAFKA_VERSION_VARIABLE, broker_jars
from admin.stack.kafka import running_kafka
from admin.stack.wheel import build_wheel
from bench.up import running_up
from edge.mqtt.protocol import ProtocolVersion
from sluicemq.kafka_io import KafkaConnection
from tests.live.conftest import connect  # noqa: F401 - a fixture
from tests.packaging.dependencies import declared
from tests.packaging.installation import Installation

pytestmark = [pytest.mark.system, pytest.mark.timeout(1_500)]

OLDEST_KAFKA = "3.3.2"


async def route(ready, connect):  # noqa: F811
    """To a connected client and an offline one, at QoS 2, which needs a transaction."""
    gateway, kept = MqttAddress(**ready["mqtt"][0]), {"version": ProtocolVersion.V3_1_1, "clean_start": False}
    online, offline = await connect(gateway), await connect(gateway, client_id="offline", **kept)
    for peer in online, offline:
        await peer.subscribe("plant/#")
    await offline.client.disconnect()
    await (await connect(gateway, **kept)).publish("plant/1", "21.5", 2)
    assert await online.payloads() == ["21.5"]
    assert await (await connect(gateway, client_id="offline", **kept)).payloads() == ["21.5"]


@pytest.mark.parametrize("version", [OLDEST_KAFKA, KAFKA_VERSION])
@pytest.mark.long
async def test_an_existing_kafka(version, tmp_path, monkeypatch, connect):  # noqa: F811
    monkeypatch.setenv(KAFKA_VERSION_VARIABLE, version)
    with running_kafka(tmp_path / "kafka", stop_timeout=0) as (broker, _):
        assert any(jar.name == f"kafka_2.13-{version}.jar" for jar in broker_jars())
        for action in "create", "check":
            command = [sys.executable, "-m", "sluicemq", "topics", action, "--kafka", broker.bootstrap]
            await asyncio.to_thread(subprocess.run, command, check=True)
        with running_up(tmp_path / "data", "--kafka", broker.bootstrap, "--gateways", "1") as up:
            await route(up.ready, connect)
            assert up.restarted() == []
        with closing(KafkaObserver(KafkaConnection(broker.bootstrap))) as observer:
            assert list(observer.sizes({"tbmq.msg.all": [0]})) == ["tbmq.msg.all"]


@pytest.mark.long
@pytest.mark.parametrize(
    "resolution", ["lowest-direct", "highest"], ids=["lowest dependencies", "newest dependencies"]
)
async def test_an_installation(resolution, tmp_path, connect):  # noqa: F811
    """Without deploy/constraints.txt, as a plain `pip install` does.

    The wheel's requirements are listed again, because only direct ones are resolved to their lowest version.
    """
    installation, uv = Installation(tmp_path), Path(sys.executable).with_name("uv")
    (requirements := tmp_path / "requirements.txt").write_text(
        "\n".join(declared({"embedded", "admin", "postgresql", "mysql", "msk"}))
    )
    for words in (
        ["venv", "--clear", f"--python={sys.executable}", installation.bin.parent],
        ["pip", "install", f"--python={installation.bin / 'python'}", f"--resolution={resolution}", "-r", requirements,
         build_wheel(tmp_path / "dist")],
    ):  # fmt: skip
        await asyncio.to_thread(subprocess.run, [uv, *words], check=True)
    imported = installation.run(
        "python", "-P", "-c", "import aws_msk_iam_sasl_signer, psycopg, pymysql, sluicemq.spark"
    )
    assert imported.returncode == 0, imported.stderr
    with installation.running("up", "--port=0", "--gateways=1", "--admin-port=0") as up:
        await route(ready := json.loads(up.stdout.readline().removeprefix("READY ")), connect)
        status = installation.run("sluicemq", "status", "--once", "--kafka", ready["kafka"])
        assert "router" in status.stdout, status.stderr
