"""Saving over a newer change is a conflict, and what a request omits is kept."""

from unittest.mock import Mock

import pytest

from sluicemq.contracts.tenant_record import TenantRecords

pytestmark = pytest.mark.integration

LAMP = {"kind": "basic", "name": "lamp", "username": "lamp", "client_id": "l1", "no_password": True}
RULES = {"publish": ["(?filter)up/#"], "subscribe": ["(?filter)down/#"]}


@pytest.fixture
def read_earlier(admin):
    """Credentials as they were before somebody confined them."""
    earlier = admin.post("/credentials", json=LAMP).json()
    assert admin.put("/credentials/lamp", json=LAMP | {"mount_point": "acme", "rules": RULES}).is_success
    return earlier


def test_an_outdated_copy_of_credentials_is_not_saved(admin, read_earlier):
    current = admin.get("/credentials/lamp").json()
    copy = LAMP | {name: read_earlier[name] for name in ("rules", "mount_point")}
    assert admin.put("/credentials/lamp", json=copy).status_code == 409
    for path, body in ("", copy), ("", LAMP), ("/rules", {"publish": None}), ("/limits", {}):
        answer = admin.put(
            f"/credentials/lamp{path}", json=body, params={"revision": read_earlier["revision"]}
        )
        assert answer.status_code == 409
    assert admin.get("/credentials/lamp").json() == current

    widened = LAMP | {"rules": {"publish": None}}
    assert admin.put("/credentials/lamp", json=widened).status_code == 409
    saved = admin.put("/credentials/lamp", json=widened, params={"revision": current["revision"]}).json()
    assert saved["rules"] == RULES | {"publish": None}
    admin.delete("/credentials/lamp")
    assert (
        admin.put("/credentials/lamp", json=LAMP, params={"revision": saved["revision"]}).status_code == 409
    )


@pytest.mark.usefixtures("read_earlier")
def test_an_omitted_field_clears_nothing(admin):
    saved = admin.put("/credentials/lamp", json={"kind": "basic", "name": "lamp", "password": "new"}).json()
    assert (saved["mount_point"], saved["rules"], saved["client_id"]) == ("acme", RULES, "l1")
    assert admin.put("/credentials/lamp/rules", json={"publish": []}).json()["rules"] == RULES | {
        "publish": []
    }


@pytest.mark.usefixtures("read_earlier")
def test_new_credentials_name_their_tenants(admin):
    given = {"kind": "x509", "name": "new", "common_name": "new"}
    for answer in admin.post("/credentials", json=given), admin.put("/credentials/new", json=given):
        assert "neither a mount point nor all tenants" in answer.text
    given |= {"all_tenants": True, "rules": {"subscribe": [".*", "(?deny)acme/keys/#"]}}
    assert admin.post("/credentials", json=given).json()["all_tenants"]

    moved = {"kind": "x509", "name": "new", "common_name": "new", "mount_point": "acme"}
    assert "would name other topics" in admin.put("/credentials/new", json=moved).json()["detail"]
    saved = admin.put("/credentials/new", json=moved | {"rules_on_move": "translate"}).json()
    assert (saved["all_tenants"], saved["rules"]["subscribe"]) == (False, [".*", "(?deny)keys/#"])


@pytest.mark.parametrize(
    ("read", "method", "path", "bodies"),
    [
        (
            lambda admin: admin.get("/authentication").json(),
            "PUT",
            "/authentication/order",
            ({"providers": ["x509"]}, {"providers": ["basic"]}),
        ),
        (
            lambda admin: admin.get("/authentication/providers/x509").json(),
            "PUT",
            "/authentication/providers/x509",
            ({"settings": {"client_id_is_name": True}}, {"settings": {}}),
        ),
        (
            lambda admin: admin.get("/users").json()[-1],
            "PATCH",
            "/users/first",
            ({"role": "viewer"}, {"role": "administrator", "password": "another-long-password"}),
        ),
        (
            lambda admin: admin.get("/tenants").json()["items"][0],
            "PUT",
            "/tenants/acme/limits",
            ({"sessions": 5}, {"retained": 7}),
        ),
    ],
    ids=["order", "provider", "user", "tenant"],
)
@pytest.mark.usefixtures("read_earlier")
def test_the_second_of_two_open_forms_is_a_conflict(admin, fakes, read, method, path, bodies):
    log = Mock(tenants=TenantRecords())
    log.read.return_value = log
    log.append = lambda records: [log.tenants.take(*record) for record in records]
    fakes.cluster.settings_log = lambda: log

    def save(body, opened):
        return admin.request(method, path, json=body, params={"revision": opened.get("revision", 0)})

    opened = read(admin)
    assert save(bodies[0], opened).is_success
    saved = read(admin)
    assert save(bodies[1], opened).status_code == 409
    assert read(admin) == saved
    assert save(bodies[1], saved).is_success


def test_a_provider_keeps_the_rules_that_a_request_omits(admin):
    def save(**settings):
        answer = admin.put("/authentication/providers/jwt", json={"settings": settings})
        return answer.json()["settings"]

    save(secret="s" * 32, publish=["up/.*"], subscribe=[])
    assert save(leeway=5) == {"publish": ["up/.*"], "subscribe": [], "leeway": 5}
    assert save(publish=None) == {"subscribe": []}


def test_the_list_marks_credentials_that_the_first_tenant_has_shut_out(admin):
    for name, fields in ("early", {}), ("fleet", {"mount_point": "acme"}):
        admin.post("/credentials", json={"kind": "x509", "name": name, "common_name": name, **fields})
    assert [len(listed["warnings"]) for listed in admin.get("/credentials").json()["items"]] == [1, 0]
