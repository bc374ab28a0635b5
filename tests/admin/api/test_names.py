"""Any name that can be created can be opened, changed and removed."""

from urllib.parse import quote

import pytest

from sluicemq.contracts.publish_record import PublishRecord
from tests.admin.api.conftest import PASSWORD

NAMES = ["hall/1", "hall%2F1", "hall/", "hall/rules", "/", "%", ".", "..", "../users", "import", " ü?&=\\ \n"]
WILDCARDS = "a+b#c"


def encoded(name):
    return quote(name, safe="").replace(".", "%2E")


@pytest.mark.integration
def test_credentials(admin):
    def body(name):
        return {"kind": "x509", "name": name, "common_name": name, "rules": {"publish": []}}

    bystander = admin.post("/credentials", json=body("hall")).json()
    for name in [*NAMES, WILDCARDS]:
        path = f"/credentials/{encoded(name)}"
        assert admin.post("/credentials", json=body(name)).status_code == 201
        assert admin.get(path).json()["name"] == name
        assert admin.put(path, json=body(name)).json()["name"] == name
        assert admin.put(f"{path}/rules", json={"publish": ["a"]}).json()["name"] == name
        assert admin.delete(path).status_code == 204
        assert admin.get("/credentials").json()["items"] == [bystander]


def test_unknown_fields_do_not_reset_rules(admin):
    given = {"kind": "x509", "name": "hall", "common_name": "hall", "rules": {"publish": []}}
    admin.post("/credentials", json=given)
    assert admin.put("/credentials/hall/rules", json=given).status_code == 422
    assert admin.get("/credentials/hall").json()["rules"]["publish"] == []


@pytest.mark.integration
def test_users_and_tokens(admin, services):
    for name in [*NAMES, WILDCARDS]:
        services.users.add(name, PASSWORD)
        token = services.logins.open(name, 60, name)
        assert admin.patch(f"/users/{encoded(name)}", json={"role": "viewer"}).status_code == 204
        assert services.logins.find(token).role == "viewer"
        assert admin.delete(f"/tokens/{encoded(name)}/{encoded(name)}").status_code == 204
        assert services.logins.find(token) is None
        assert admin.delete(f"/users/{encoded(name)}").status_code == 204
    assert services.users.count() == 2


@pytest.mark.integration
def test_clients_and_blocks(admin, cluster):
    for name in [*NAMES, WILDCARDS]:
        cluster.connect(name)
        assert admin.get("/client", params={"client_id": name}).json()["client_id"] == name
        assert admin.delete("/client", params={"client_id": name}).status_code == 204
        block = {"subject": "client-id", "value": name}
        assert admin.post("/blocked", json=block).json()["value"] == name
        assert admin.delete("/blocked", params=block).status_code == 204


@pytest.mark.integration
@pytest.mark.usefixtures("fakes")
def test_retained_topics_and_shares(admin, cluster):
    for name in NAMES:
        cluster.retain(PublishRecord(name, b"x", retain=True))
        assert admin.get("/retained/message", params={"topic": name}).json()["topic"] == name
        assert admin.delete("/retained/message", params={"topic": name}).status_code == 204
        assert admin.post("/shared-subscriptions", json={"filter": name}).status_code == 201
        assert admin.delete("/shared-subscriptions", params={"filter": name}).status_code == 204
