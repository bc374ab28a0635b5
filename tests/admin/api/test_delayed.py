"""The list of delayed messages."""

from __future__ import annotations

from contracts.delayed_record import due_header, encode_key
from contracts.publish_record import PublishRecord, encode_headers


def test_pending_messages_are_listed_soonest_first(admin, cluster):
    headers = encode_headers(PublishRecord("", b"", "c1", "gw1", 1, True))
    for topic, id, due_at_ms in (("a", "1", 300), ("b", "2", 100), ("a", "3", 200), ("a", "4", 50)):
        cluster.view.delayed.take(encode_key(topic, id), b"", [*headers, due_header(due_at_ms)])
    cluster.view.delayed.take(encode_key("a", "4"), None, [])

    assert [one["due_at_ms"] for one in admin.get("/delayed").json()["items"]] == [100, 200, 300]
    assert admin.get("/delayed?search=a&offset=1").json() == {
        "total": 2,
        "items": [{"topic": "a", "due_at_ms": 300, "size": 0, "qos": 1, "retain": True, "client_id": "c1"}],
    }
