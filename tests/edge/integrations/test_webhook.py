"""A webhook against a real HTTP server."""

import asyncio
import base64
import json
import logging
import ssl
import threading
import time

import pytest

from bench.certificates import write_certificates
from tests.edge.integrations.systems import HttpEndpoint, OtherBroker, integrating
from tests.live.peers import eventually

pytestmark = pytest.mark.integration


def webhook(endpoint, settings=""):
    return f'[webhook.w]\nfilters = "a/#"\nurl = "{endpoint.url}/hook"\n{settings}'


async def test_passing_failures_are_retried_with_the_same_id(tmp_path, local, ours, monkeypatch):
    monkeypatch.setattr("edge.integrations.policy.PATIENCE_SECONDS", 600)
    answers = [(429, {"retry-after": "1"}), 408, 500, 401, 404, None, "hang"]
    times, is_over = [], threading.Event()

    def answer(_request):
        times.append(time.monotonic())
        given = answers.pop(0) if answers else 200
        return is_over.wait() and None if given == "hang" else given

    with HttpEndpoint(answer) as endpoint:
        async with integrating(tmp_path, local, webhook(endpoint, "timeout_seconds = 2")) as stats:
            for payload in "first", "second":
                await ours.publish("a", payload)
            await eventually(lambda: stats.state == "retrying", "the failure is reported")
            await eventually(lambda: stats.forwarded == 2, "both messages")
            assert (stats.state, stats.errors, stats.dead_letters) == ("running", 7, 0)
            assert (
                len({(request.headers["webhook-id"], request.body) for request in endpoint.requests[:-1]})
                == 1
            )
        is_over.set()
    assert [document["payload"] for document in endpoint.documents()] == ["first", "second"]
    assert times[1] - times[0] >= 1


async def test_an_answer_about_the_content_gives_a_dead_letter_at_once(tmp_path, local, ours):
    statuses = "400", "409", "413", "422"
    with HttpEndpoint(lambda request: int(request.body)) as endpoint:
        async with integrating(tmp_path, local, webhook(endpoint, 'format = "raw"')) as stats:
            for status in ("204", *statuses):
                await ours.publish("a", status)
            for status, letter in zip(statuses, map(json.loads, await ours.payloads(4)), strict=True):
                assert letter["payload"] == status
                assert f"answered {status}" in letter["error"]
            assert (stats.forwarded, len(endpoint.requests)) == (1, 5)


@pytest.mark.parametrize("secret", ["whsec_" + base64.b64encode(bytes(range(32))).decode(), "change-me"])
@pytest.mark.parametrize("settings", ["", "batch_size = 10", 'format = "raw"'])
async def test_the_standard_webhooks_library_verifies_a_request(
    tmp_path, local, ours, monkeypatch, secret, settings
):
    library = pytest.importorskip("standardwebhooks")
    monkeypatch.setenv("SECRET", secret)
    with HttpEndpoint() as endpoint:
        async with integrating(
            tmp_path, local, webhook(endpoint, f'signing_secret = {{ env = "SECRET" }}\n{settings}')
        ):
            await ours.publish("a", '"smøke"')
            await eventually(lambda: endpoint.requests, "the request")
    [request] = endpoint.requests
    verifier = library.Webhook(secret if secret.startswith("whsec_") else secret.encode())
    assert verifier.verify(request.body, dict(request.headers)) == json.loads(request.body)
    with pytest.raises(library.WebhookVerificationError):
        verifier.verify(request.body + b" ", dict(request.headers))


async def test_only_the_bad_messages_of_a_batch_are_diverted(tmp_path, local, ours):
    payloads = [f"bad {number}" if number % 700 == 7 else str(number) for number in range(2_500)]
    with HttpEndpoint(lambda request: 400 if b'"bad ' in request.body else 200) as endpoint:
        async with integrating(tmp_path, local, webhook(endpoint, "batch_size = 100")) as stats:
            await asyncio.gather(*(ours.publish("a", payload) for payload in payloads))
            await eventually(lambda: stats.forwarded + stats.dead_letters == len(payloads), "all messages")
    assert [document["payload"] for document in endpoint.documents()] == [
        payload for payload in payloads if payload.isdigit()
    ]
    assert [json.loads(payload)["payload"] for payload in await ours.payloads(4)] == payloads[7::700]
    assert 1 < max(len(json.loads(request.body)) for request in endpoint.requests) <= 100


async def test_a_message_waits_while_its_dead_letter_is_denied(tmp_path, connect, monkeypatch):
    monkeypatch.setattr("edge.integrations.policy.PATIENCE_SECONDS", 1.0)
    (tmp_path / "acl").write_text("topic a/#\n")
    async with OtherBroker("mosquitto", tmp_path, f"allow_anonymous true\nacl_file {tmp_path}/acl") as local:
        with HttpEndpoint(lambda _request: 400) as endpoint:
            async with integrating(tmp_path, local.address, webhook(endpoint)) as stats:
                await (await connect(local.address)).publish("a", "kept")
                await eventually(
                    lambda: "cannot publish a dead letter" in (stats.last_error or ""), "the error"
                )
                endpoint.answer = lambda _request: 200
                await eventually(endpoint.documents, "the message")
    assert (endpoint.documents()[0]["payload"], stats.dead_letters) == ("kept", 0)


async def test_secrets_reach_only_the_endpoint(tmp_path, local, ours, monkeypatch, caplog):
    caplog.set_level(logging.DEBUG)
    files = write_certificates(tmp_path)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_verify_locations(files.authority)
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(files.broker)
    answers = [400, 500, None]
    text = """[webhook.w]
        filters = "a"
        url = { env = "HOOK" }
        headers = { X-Key = { env = "KEY" } }
        ca_file = "authority.pem"
        cert_file = "client.pem"
    """
    with HttpEndpoint(lambda _request: answers.pop(), tls) as endpoint:
        monkeypatch.setenv("HOOK", endpoint.url.replace("//", "//ann:hidden@") + "/hidden")
        monkeypatch.setenv("KEY", "hidden")
        async with integrating(tmp_path, local, text) as stats:
            await ours.publish("a")
            [letter] = await ours.payloads()
    request = endpoint.requests[-1]
    assert (request.path, request.headers["x-key"]) == ("/hidden", "hidden")
    assert request.headers["authorization"] == "Basic YW5uOmhpZGRlbg=="
    assert "answered 500" in caplog.text
    assert "hidden" not in caplog.text + letter + repr(stats.record("w", 1))
