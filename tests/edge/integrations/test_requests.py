"""What a webhook sends."""

import json
from urllib.parse import parse_qs, unquote

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from edge.integrations.documents import Document
from edge.integrations.errors import RejectedError
from edge.integrations.requests import Requests
from edge.integrations.webhook import retry_after
from sluicemq.configuration.integrations.webhook import Webhook


def requests(**settings):
    return Requests(Webhook.model_validate({"filters": "a/#rest", "url": "http://localhost/"} | settings))


def document(topic="a", id="1", **fields):
    return Document(id, 5, topic, 1, False, **fields)


TEMPLATED = requests(
    url="http://localhost/in/{rest}/end?p={property.p}&q=1", headers={"X-P": "{property.p}"}, format="raw"
)


@given(st.text(st.sampled_from('./\\?&=%@ \r\n{}é;,"a') | st.characters(codec="utf-8")))
@example("..")
@example("x\r\nX-Other: 1")
def test_a_messages_text_stays_text(text):
    message = document(f"a/{text}", user_properties=(("p", text),), content_type=text)
    if {".", ".."} & set(text.replace("\\", "/").split("/")):
        with pytest.raises(RejectedError):
            TEMPLATED.build([message])
        return
    request = TEMPLATED.build([message])
    path, query = request.url.raw_path.decode().split("?")
    assert (request.url.host, [*map(unquote, path.split("/"))]) == ("localhost", ["", "in", text, "end"])
    assert parse_qs(query, keep_blank_values=True) == {"p": [text], "q": ["1"]}
    assert (unquote(request.headers["x-p"]), unquote(request.headers["mqtt-topic"])) == (text, f"a/{text}")
    assert all(
        value.isascii() and value.isprintable() and value == value.strip()
        for value in request.headers.values()
    )


def test_an_overlong_head_is_rejected():
    with pytest.raises(RejectedError, match="exceed"):
        TEMPLATED.build([document("a/" + "é" * 30_000)])


def test_the_signature_matches_the_example_of_standard_webhooks(monkeypatch):
    monkeypatch.setenv("KEY", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw")
    signing = requests(signing_secret={"env": "KEY"}, format="raw")
    request = signing.build([document(id="msg_p5jXN8AQM9LWM0D4loKWxJek", payload='{"test": 2432232314}')])
    headers = signing.signed_headers(request, 1614265330)
    assert headers["webhook-signature"] == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_batches():
    batch = [document(payload="x\n"), document(id="2", payload_base64=b"\xff")]
    raw = requests(batch_size=2, format="raw").build(batch)
    assert (raw.body, raw.headers["mqtt-ids"]) == (b"x\n\xff\n", "1,2")
    assert json.loads(requests(batch_size=2).build(batch[1:]).body) == [
        {"id": "2", "time": 5, "topic": "a", "qos": 1, "retain": False, "payload_base64": "/w=="}
    ]


@pytest.mark.parametrize(
    ("value", "seconds"),
    [
        ("7", 7),
        ("Thu, 01 Jan 1970 00:02:00 GMT", 20),
        ("", 0),
        ("-1", 0),
        ("nan", 0),
        ("soon", 0),
        ("9" * 400, 3600),
    ],
    ids=lambda value: str(value)[:8],
)
def test_retry_after(value, seconds):
    assert retry_after(value, now=100) == seconds
