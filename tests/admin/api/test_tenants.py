"""Tenants in the API."""

import pytest

from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.session_event import Subscription
from sluicemq.formats.mount_points import MountPoint
from tests.admin.api.changing_requests import kafka_writes  # noqa: F401 - a fixture

pytestmark = pytest.mark.integration


@pytest.fixture
def two_tenants(admin, cluster, kafka_writes):  # noqa: ARG001, F811
    for mount in map(MountPoint, ("acme", "acme2")):
        client_id = mount.client_id("sensor-1")
        cluster.connect(client_id, expiry=60)
        cluster.subscribe(client_id, Subscription(mount.filter("$share/g/jobs")))
        cluster.retain(PublishRecord(mount.topic("$state"), b"12345", client_id))
        cluster.delay(mount.topic("set"), "id")
        given = {
            "kind": "x509",
            "name": mount.name,
            "common_name": mount.name,
            "mount_point": f"{mount.name}/",
        }
        assert admin.post("/credentials", json=given).status_code == 201


@pytest.mark.usefixtures("two_tenants")
@pytest.mark.parametrize(
    "path", ["clients", "subscriptions", "share-groups", "retained", "delayed", "credentials"]
)
def test_a_list_can_be_filtered_by_tenant(admin, path):
    listed = admin.get(f"/{path}", params={"tenant": "acme"})
    assert listed.json()["total"] == 1
    assert "acme2" not in listed.text
    assert "wildcard" in admin.get(f"/{path}", params={"tenant": "#"}).json()["detail"]


@pytest.mark.usefixtures("two_tenants")
def test_a_tenant_shows_its_usage_beside_its_limits(admin):
    assert admin.put("/tenants/acme/limits", json={"sessions": 0}).status_code == 422
    assert admin.put("/tenants/acme/limits", json={"sessions": 1, "publish_rate": "5:1"}).status_code == 204
    acme, other = admin.get("/tenants").json()["items"]
    assert (acme["sessions"], acme["connected"], acme["retained"]) == (1, 1, 1)
    assert acme["retained_bytes"] == len("$tenant/acme/$state12345$tenant:acme:sensor-1")
    assert (acme["warnings"], other["warnings"]) == (["the tenant acme has 1 of 1 sessions"], [])


@pytest.mark.usefixtures("two_tenants")
def test_a_program_that_knows_no_mount_points_keeps_them(admin):
    given = {"kind": "x509", "name": "acme", "common_name": "renamed"}
    saved = admin.put("/credentials/acme", json=given).json()
    assert saved["mount_point"] == "acme"
    path = f"/credentials/acme?revision={saved['revision']}"
    for mount_point in "acme2/x", "ACME2", None:
        assert admin.put(path, json=given | {"mount_point": mount_point}).status_code == 422
    saved = admin.put(path, json=given | {"all_tenants": True}).json()
    assert (saved["mount_point"], saved["all_tenants"]) == (None, True)
    assert admin.put("/credentials/acme", json=given | {"mount_point": None}).json()["all_tenants"]


@pytest.mark.usefixtures("two_tenants")
def test_an_administrator_subscribes_a_client_only_under_its_mount_point(admin):
    def subscribe(filter):
        return admin.put(
            "/client/subscriptions", params={"client_id": "$tenant:acme:sensor-1"}, json={"filter": filter}
        )

    assert "write '$share/g/acme/acme2/jobs'" in subscribe("$share/g/acme2/jobs").json()["detail"]
    assert subscribe("acme/set").status_code == 200
