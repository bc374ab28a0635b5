"""The admin API reports the true state of a running stack."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from fastapi.testclient import TestClient

from admin.api.app import PREFIX, create_app
from admin.api.services import Services
from admin.cluster.cluster import ClusterSettings, ObservedCluster
from admin.stack.embedded import Stack
from admin.stack.gateway import MqttAddress
from sluicemq.identity.database import open_database
from sluicemq.identity.roles import UserRole
from tests.live.conftest import Connecting
from tests.live.peers import eventually

pytestmark = [pytest.mark.integration, pytest.mark.only_real("the admin server")]

PASSWORD = "a-long-password"


@pytest.fixture
def program(stack: Stack, tmp_path: Path) -> Iterator[TestClient]:
    """An API client with an operator's token."""
    database = open_database(f"sqlite:///{tmp_path}/identity.db")
    cluster = ObservedCluster(ClusterSettings(stack.kafka))
    services = Services(database, cluster=cluster)
    services.users.add("admin", PASSWORD)
    services.users.add("ann", PASSWORD, UserRole.OPERATOR)
    token = services.logins.open("ann", 3_600)
    app = create_app(services)
    yield TestClient(app, base_url=f"http://x{PREFIX}", headers={"Authorization": f"Bearer {token}"})
    cluster.close()
    database.close()


@pytest.mark.timeout(240)
async def test_the_api_reports_the_cluster_state(
    stack: Stack, program: TestClient, connect: Connecting, gw1: MqttAddress, topic: str, client_id: str
) -> None:
    client = await connect(gw1, client_id=client_id)
    await client.subscribe(topic)
    await client.publish(topic, "x", qos=1)

    def overview() -> dict[str, dict[str, object]]:
        found: dict[str, dict[str, object]] = program.get("/overview").json()
        return found

    def is_whole(found: dict[str, dict[str, object]]) -> bool:
        router = found["router"]
        return (
            found["nodes"]["living"] == len(stack.mqtt)
            and router["state"] in ("running", "rolling_over")
            and router["latency_p99_ms"] is not None
            and router["backlog"] is not None
            and found["sessions"]["connected"] != 0
            and bool(found["sessions"]["total"])
        )

    await eventually(lambda: is_whole(overview()), "gateways, router and sessions are seen", 150)
    nodes = {node["node"]: node for node in program.get("/nodes").json()}
    assert nodes[gw1.node]["listeners"]["tcp"] == f"{gw1.host}:{gw1.port}"
    assert nodes[gw1.node]["counters"]["publishes"] >= 1
    assert nodes[gw1.node]["authentication"] == {"providers": [], "source": "none", "error": None}
    router = program.get("/router").json()
    assert router["generation"] >= 1
    assert all(row["version"] is not None and row["end"] is not None for row in router["table"])
    topics = program.get("/kafka/topics", params={"limit": 1000}).json()["items"]
    assert {topic["name"] for topic in topics} >= {
        "tbmq.msg.all",
        "tbmq.sys.state",
        "tbmq.msg.downlink.basic.gw2",
    }
    assert [topic["name"] for topic in topics if topic["differences"]] == []
    readers = {group["name"]: group for group in program.get("/kafka/groups").json()["items"]}
    assert readers["sluicemq-sessions"]["members"] == ["gw1", "gw2"]
    assert readers["router"]["partitions"][0]["offset"] is not None
    assert program.delete(f"/nodes/{gw1.node}").status_code == 409
