"""The API for shared-subscription topics."""

import pytest
from fastapi.testclient import TestClient

from admin.api.services import Services
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.identity.shared_subscriptions import SharedSubscription
from tests.admin.cluster.fakes import FakeParts

pytestmark = pytest.mark.integration

TOPIC = "tbmq.msg.app.shared.a.slw"


def test_lifecycle(admin: TestClient, fakes: FakeParts, services: Services) -> None:
    made = admin.post("/shared-subscriptions", json={"filter": "a/+", "partitions": 3})
    assert made.status_code == 201
    assert made.json() == {"filter": "a/+", "partitions": 3, "kafka_topic": TOPIC, "difference": ""}
    assert fakes.kafka.there[TOPIC].partitions == 3
    assert services.shared.list() == [SharedSubscription("a/+", 3)]
    assert admin.get("/shared-subscriptions").json() == {"total": 1, "items": [made.json()]}
    assert admin.post("/shared-subscriptions", json={"filter": "a/+"}).json() == made.json()
    other = admin.post("/shared-subscriptions", json={"filter": "a/+", "partitions": 4})
    assert other.status_code == 409
    assert "3 partitions" in other.json()["detail"]
    assert admin.delete("/shared-subscriptions", params={"filter": "a/+"}).status_code == 204
    assert TOPIC not in fakes.kafka.there
    assert services.shared.list() == []
    assert admin.delete("/shared-subscriptions", params={"filter": "a/+"}).status_code == 404


def test_reconcile(admin: TestClient, fakes: FakeParts, services: Services) -> None:
    services.shared.put(SharedSubscription("b/#", 2))
    fakes.kafka.add(KafkaTopic(TOPIC, 5), KafkaTopic("tbmq.msg.app.shared.id-" + "0" * 32, 1))
    differing = admin.get("/shared-subscriptions").json()["items"]
    assert {difference["filter"]: difference["difference"] for difference in differing} == {
        "a/+": "not in the database", "b/#": "no Kafka topic", None: "not in the database",
    }  # fmt: skip
    assert admin.get("/shared-subscriptions", params={"search": "B/"}).json()["total"] == 1
    result = admin.post("/shared-subscriptions/reconcile").json()
    assert result == {
        "made": ["b/#"], "stored": ["a/+"], "unknown": ["tbmq.msg.app.shared.id-" + "0" * 32],
    }  # fmt: skip
    assert {topic.filter for topic in services.shared.list()} == {"a/+", "b/#"}


def test_invalid_requests(admin: TestClient, fakes: FakeParts) -> None:
    for given, says in (
        ({"filter": "$share/g/a"}, "includes a share group"),
        ({"filter": "a/#/b"}, "last level"),
        ({"filter": ""}, "empty"),
        ({"filter": "a", "partitions": 0}, "partitions"),
        ({}, "filter"),
    ):
        answer = admin.post("/shared-subscriptions", json=given)
        assert answer.status_code == 422
        assert says in answer.json()["detail"]
    fakes.kafka.is_gone = True
    gone = admin.post("/shared-subscriptions", json={"filter": "a"})
    assert gone.status_code == 503
    assert "No Kafka answers" in gone.json()["detail"]
