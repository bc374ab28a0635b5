"""A refused login shows on the client's page and in `explain`, and an operator hands sessions over."""

import pytest

from admin.clients import handover
from tests.admin.cluster.fakes import ACTIVE, GATEWAY

LASTING = {"expiry": 0xFFFF_FFFF, "clean_start": False}


@pytest.fixture
def fleet(cluster):
    for client_id in ("a", "b", "c"):
        cluster.connect(client_id, credentials="basic:old", **LASTING)
        cluster.leave(client_id)
    cluster.connect("other", credentials="jwt:other", **LASTING)
    cluster.connect("clean", credentials="basic:old")
    return cluster


def successors(admin):
    pages = (admin.get("/client", params={"client_id": name}).json() for name in ("a", "b", "c", "other"))
    return [page["successor"] for page in pages]


def test_a_refusal_is_explained_until_the_session_is_handed_over(admin, fleet, fakes):
    def explained():
        return admin.post("/client/explain", json={"client_id": "a", "topic": "t"}).json()

    fakes.states.say(GATEWAY, ACTIVE)
    fleet.now_ms += 5_000
    fleet.connect("a", credentials="x509:new", subject="<b>a</b>", address="192.0.2.7", **LASTING)
    page = admin.get("/client", params={"client_id": "a"}).json()
    assert (page["credentials"], page["refused"]["credentials"]) == ("basic:old", "x509:new")
    reason = (
        "belongs to the login 'basic:old', so a CONNECT by the login 'x509:new' of '<b>a</b>' from 192.0.2.7"
    )
    assert reason in page["explanation"]
    assert (explained()["cause"], reason in explained()["sentence"]) == ("other_login", True)

    assert admin.post("/sessions/hand-over", json={"client_id": "a", "successor": "x509:new"}).json() == {
        "sessions": 1
    }
    assert explained()["cause"] != "other_login"
    assert "handed over to 'x509:new'" in explained()["notes"][-1]
    fleet.connect("a", credentials="x509:new", subject="a", **LASTING)
    page = admin.get("/client", params={"client_id": "a"}).json()
    assert [page[name] for name in ("credentials", "subject", "successor", "refused")] == [
        "x509:new",
        "a",
        None,
        None,
    ]


@pytest.mark.usefixtures("fleet")
def test_a_fleet_is_handed_over_in_batches_and_taken_back(admin, monkeypatch):
    monkeypatch.setattr(handover, "_BATCH", 2)
    assert admin.post("/sessions/hand-over", json={"holder": "basic:old", "successor": "jwt"}).json() == {
        "sessions": 3
    }
    assert successors(admin) == ["jwt", "jwt", "jwt", None]
    admin.post("/sessions/hand-over", json={"holder": "basic", "client_id": "b", "successor": None})
    assert successors(admin) == ["jwt", None, "jwt", None]


@pytest.mark.parametrize(
    ("body", "status", "says"),
    [
        ({"successor": "any"}, 422, "which sessions"),
        ({"holder": "any"}, 422, "successor"),
        ({"holder": "old", "successor": "any"}, 422, "such as basic:sensors"),
        ({"holder": "any", "successor": "basic:"}, 422, "such as basic:sensors"),
        ({"holder": "basic:nobody", "successor": "any"}, 404, "no persistent session of 'basic:nobody'"),
        ({"client_id": "clean", "successor": "any"}, 404, "no persistent session"),
    ],
)
@pytest.mark.usefixtures("fleet")
def test_a_mistake_hands_nothing_over(admin, body, status, says):
    answer = admin.post("/sessions/hand-over", json=body)
    assert (answer.status_code, says in answer.text) == (status, True)
    assert successors(admin) == [None] * 4


def test_a_handover_that_no_owner_confirms_is_an_error(admin, fleet):
    fleet.is_silent = True
    answer = admin.post("/sessions/hand-over", json={"holder": "any", "successor": "any"})
    assert (answer.status_code, "repeat it" in answer.text) == (504, True)
