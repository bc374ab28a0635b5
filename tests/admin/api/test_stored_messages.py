"""Reading the message store."""

from base64 import b64decode
from contextlib import closing

import pytest

from admin.api.routes import stored_messages
from admin.cluster.sinks import SinkUrls
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord, encode_headers
from sluicemq.identity.roles import UserRole
from sluicemq.stores.messages import ArrivedMessage
from tests.admin.cluster.fakes import FakeParts

HEADERS = encode_headers(
    PublishRecord("", b"", qos=1, retain=True, properties=MessageProperties(content_type="t"))
)


@pytest.fixture
def write(services, tmp_path):
    """Stores payloads under `a/b`."""
    with closing(FakeParts(SinkUrls(messages=f"sqlite:///{tmp_path}/messages.db")).cluster) as cluster:
        services.cluster = cluster

        def write(payloads):
            messages = [
                ArrivedMessage(n, 7, "a/b", "c1", 1, HEADERS, payload) for n, payload in enumerate(payloads)
            ]
            cluster.sinks.messages().write(0, None, len(messages), messages)

        yield write


@pytest.mark.integration
def test_a_viewer_reads_every_message_once(log_in, write, monkeypatch):
    monkeypatch.setattr(stored_messages, "PAGE_BYTES", 200_000)
    payloads = [b"n%d" % number for number in range(1_100)] + [b"x" * 300_000, b"last"]
    write(payloads)
    viewer, pages, query = log_in(UserRole.VIEWER), [], {"topic": "a/b", "limit": 1_000}
    while (page := viewer.get("/stored-messages", params=query).json())["items"]:
        pages.append(page["items"])
        query["from_offset"] = page["next_offset"]

    assert list(map(len, pages)) == [1_000, 100, 1, 1]
    assert [message["payload"]["text"].encode() for items in pages for message in items] == payloads
    assert page == {
        "topic": "a/b",
        "first_offset": 1,
        "last_offset": 1_102,
        "next_offset": 1_103,
        "items": [],
    }
    [newest] = viewer.get("/stored-messages?topic=a/b&to_offset=6&newest=true&limit=1").json()["items"]
    assert (
        newest.items()
        >= {"offset": 5, "published_at_ms": 7, "qos": 1, "retain": True, "client_id": "c1"}.items()
    )
    assert newest["properties"]["content_type"] == "t"
    assert viewer.get("/stored-messages/topics").json()["items"] == [{"topic": "a/b", "last_offset": 1_102}]


def test_no_payload_makes_its_page_unreadable(admin, write):
    payloads = [b"", b"\xff\0", rb'"\ud800"', rb'{"\ud800": 1}', b"1e999", b"NaN", b"9" * 400, b"9" * 5_000]
    payloads += [b"[" * depth + b"]" * depth for depth in (*range(90, 270), 100_000)]
    write(payloads)
    items = admin.get("/stored-messages?topic=a/b&limit=1000").json()["items"]
    assert [b64decode(message["payload"]["base64"]) for message in items] == payloads
    assert not items[payloads.index(b"1e999")]["payload"]["is_json"]  # it would be shown as null


@pytest.mark.usefixtures("write")
def test_invalid_ranges_are_rejected(admin):
    for query in (
        "topic=a/%23",
        "topic=",
        "topic=a%00",
        f"topic=a&from_offset={1 << 63}",
        "topic=a&to_offset=-1",
    ):
        assert admin.get(f"/stored-messages?{query}").status_code == 422, query


@pytest.mark.usefixtures("fakes")
def test_a_missing_store_names_its_setting(admin):
    answer = admin.get("/stored-messages?topic=a")
    assert answer.status_code == 503
    assert "--message-store" in answer.json()["detail"]
