"""Request size limits, on a real server."""

import json
import threading
from contextlib import closing
from http.client import HTTPConnection

import pytest
import uvicorn
from fastapi import WebSocket
from websockets.exceptions import ConnectionClosed
from websockets.sync.client import connect

from admin.api.app import PREFIX, create_app
from admin.api.server import MAX_HEAD_BYTES, MAX_WEBSOCKET_MESSAGE_BYTES, server_config
from admin.api.size_limits import MAX_ANONYMOUS_BYTES, MAX_OPERATOR_BYTES, MAX_VIEWER_BYTES
from sluicemq.identity.roles import UserRole
from tests.admin.api.conftest import PASSWORD


@pytest.fixture
def address(services):
    app = create_app(services)

    @app.websocket("/length")
    async def length(websocket: WebSocket):
        await websocket.accept()
        async for text in websocket.iter_text():
            await websocket.send_text(str(len(text)))

    server = uvicorn.Server(server_config(app, "127.0.0.1", 0))
    with server.config.bind_socket() as listener:
        listener.listen()
        thread = threading.Thread(target=server.run, args=([listener],))
        thread.start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
        server.should_exit = True
        thread.join()


def bearer(services, role):
    services.users.add(role, PASSWORD, role)
    return {"Authorization": f"Bearer {services.logins.open(role, 60)}"}


def post(address, body, headers, path=f"{PREFIX}/session"):
    with closing(HTTPConnection(address, timeout=30)) as connection:
        connection.request("POST", path, body, headers)
        with connection.getresponse() as response:
            return response.status, json.load(response)["detail"]


@pytest.mark.integration
def test_the_body_limit_depends_on_the_role(address, services):
    for headers, limit, stated in (
        ({}, MAX_ANONYMOUS_BYTES, "64 KiB"),
        ({"Authorization": "Bearer wrong"}, MAX_ANONYMOUS_BYTES, "64 KiB"),
        (bearer(services, UserRole.ADMINISTRATOR), MAX_OPERATOR_BYTES, "17 MiB"),
        (bearer(services, UserRole.VIEWER), MAX_VIEWER_BYTES, "1 MiB"),
    ):
        for framed in (bytes, lambda size: iter([bytes(size)])):  # an iterator is sent chunked
            assert post(address, framed(limit), headers)[0] == 422
            status, detail = post(address, framed(limit + 1), headers)
            assert status == 413
            assert f"limit of {stated}" in detail


def test_any_path_answers_before_the_body_ends(address):
    unfinished = b"ffffff\r\n" + bytes(MAX_ANONYMOUS_BYTES + 1)
    for path in (f"{PREFIX}/session", "/health/live", "/console/"):
        assert post(address, b"", {"Content-Length": "200000000"}, path)[0] == 413
        assert post(address, unfinished, {"Transfer-Encoding": "chunked"}, path)[0] == 413


@pytest.mark.integration
def test_the_head_is_limited_but_fits_the_longest_names(address):
    name = "%2F" * 65_535
    assert post(address, b"", {}, f"{PREFIX}/client/disconnect?client_id={name}&filter={name}")[0] == 401
    with closing(HTTPConnection(address, timeout=30)) as connection:
        connection.send(b"GET / HTTP/1.1\r\nName: ".ljust(MAX_HEAD_BYTES + 1, b"a"))
        assert connection.sock.recv(12) == b"HTTP/1.1 400"


@pytest.mark.integration
def test_websocket_messages_are_limited(address, services):
    for headers, limit in (
        ({}, MAX_ANONYMOUS_BYTES),
        (bearer(services, UserRole.ADMINISTRATOR), MAX_WEBSOCKET_MESSAGE_BYTES),
    ):
        with connect(f"ws://{address}/length", additional_headers=headers, proxy=None) as websocket:
            websocket.send("a" * limit)
            assert websocket.recv(30) == str(limit)
            websocket.send("a" * (limit + 1))
            with pytest.raises(ConnectionClosed, match="1009"):
                websocket.recv(30)


def test_a_fully_escaped_payload_of_the_default_packet_size_fits(admin, cluster):
    payload = "\0" * ((1 << 20) - 16)
    assert admin.post("/messages", json={"topic": "a", "payload": payload}).status_code == 200
    assert cluster.messages[0].payload == payload.encode()
