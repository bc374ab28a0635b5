"""Listing and cancelling delayed messages."""

from contextlib import suppress

import pytest

from admin.clients.delayed import KEPT_OUTCOMES
from admin.clients.errors import ClusterTimeoutError, ConflictError, NotFoundError
from sluicemq.contracts.delayed_record import CANCELLED, encode_key
from sluicemq.identity.changes import recording


def test_pending_messages_are_listed_soonest_first(admin, cluster):
    for topic, id, due_at_ms in (("a", "1", 300), ("b", "2", 100), ("a", "3", 200), ("a", "4", 50)):
        cluster.delay(topic, id, due_at_ms)
    cluster.view.delayed.take(0, encode_key("a", "4"), None, [])

    assert [message["due_at_ms"] for message in admin.get("/delayed").json()["items"]] == [100, 200, 300]
    assert admin.get("/delayed?search=a&offset=1").json() == {
        "total": 2,
        "items": [
            {
                "topic": "a",
                "id": "1",
                "due_at_ms": 300,
                "size": 0,
                "qos": 1,
                "retain": True,
                "client_id": "c1",
            }
        ],
    }


def test_a_cancellation_reports_the_outcome(admin, cluster):
    def cancel(id):
        return admin.delete("/delayed/message", params={"topic": "a/b", "id": id}).status_code

    for id in ("waiting", "published", "unanswered"):
        cluster.delay("a/b", id)
    cluster.view.delayed.take(0, encode_key("a/b", "published"), None, [])
    assert [cancel(id) for id in ("waiting", "waiting", "published", "unknown")] == [204, 204, 409, 404]

    cluster.is_silent = True
    assert cancel("unanswered") == 504
    assert [message["id"] for message in admin.get("/delayed").json()["items"]] == ["unanswered"]
    cluster.view.delayed.take(0, encode_key("a/b", "unanswered"), None, [CANCELLED])
    assert cancel("unanswered") == 204


@pytest.mark.parametrize(("is_silent", "verbs"), [(False, ["Requested", "Cancelled"]), (True, ["Requested"])])
def test_only_a_confirmed_cancellation_is_recorded_as_one(cluster, is_silent, verbs):
    cluster.delay("a", "1")
    cluster.is_silent, recorded = is_silent, []
    with recording(lambda summary, _: recorded.append(summary.split()[0])), suppress(ClusterTimeoutError):
        cluster.services.cancel_delayed("a", "1")
    assert recorded == verbs


def test_a_lost_race_is_reported_however_many_messages_are_due(cluster):
    def publish_all(_key, partition):
        for id in range(KEPT_OUTCOMES + 1):
            cluster.view.delayed.take(partition, encode_key("a", str(id)), None, [])

    cluster.delay("a", "0")
    cluster.request_cancellation = publish_all
    with pytest.raises(ConflictError, match="too late"):
        cluster.services.cancel_delayed("a", "0")
    with pytest.raises(NotFoundError):
        cluster.services.cancel_delayed("a", "0")
