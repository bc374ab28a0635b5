"""The other systems: real brokers that can restart, a link that can fail, and an HTTP endpoint."""

import asyncio
import getpass
import json
import os
import shutil
import socket
import subprocess
import threading
from contextlib import asynccontextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace

import pytest

from admin.stack.gateway import MqttAddress
from admin.stack.ports import LOOPBACK, free_ports
from edge.integrations.worker import build_integrations
from sluicemq.configuration.integrations.file import read_integrations
from tests.live.peers import eventually


def url(address):
    return f"mqtt://{address.host}:{address.port}"


class OtherBroker:
    """Mosquitto or NATS. Either keeps its sessions over a restart."""

    def __init__(self, program, folder, settings="allow_anonymous true"):
        if not (path := shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin")):
            pytest.skip(f"{program} is not installed")
        port, other_port = free_ports(2)
        self.address = MqttAddress(program, LOOPBACK, port)
        (folder := folder / f"{program}{port}").mkdir()
        (folder / "conf").write_text(
            f"user {getpass.getuser()}\npersistence true\npersistence_location {folder}/\nlog_type error\n"
            f"max_queued_messages 1000000\nset_tcp_nodelay true\nlistener {port} {LOOPBACK}\n{settings}\n"
            if program == "mosquitto"
            else f'server_name: test\nlisten: "{LOOPBACK}:{other_port}"\njetstream {{ store_dir: "{folder}" }}\n'
            f'log_file: "{folder}/log"\nmqtt {{ listen: "{LOOPBACK}:{port}", ack_wait: "5s" }}\n'
        )
        self._command = [path, "-c", folder / "conf"]

    async def start(self):
        self._process = subprocess.Popen(self._command)  # noqa: ASYNC220
        await eventually(self._is_listening, f"{self.address.node} listens")
        return self

    async def stop(self, *_):
        self._process.terminate()
        await asyncio.to_thread(self._process.wait)

    __aenter__, __aexit__ = start, stop

    def _is_listening(self):
        with socket.socket() as probe:
            return probe.connect_ex((LOOPBACK, self.address.port)) == 0


class Link:
    """A TCP relay. A connection that has lost data stays silent, and neither end is told."""

    def __init__(self, target):
        self.is_down = False
        self._target, self._writers = target, []

    async def __aenter__(self):
        self._server = await asyncio.start_server(self._relay, LOOPBACK)
        self.address = MqttAddress("link", *self._server.sockets[0].getsockname())
        return self

    async def __aexit__(self, *_):
        self._server.close()
        self.mend()

    def mend(self):
        """Reset the connections so far, and let new ones work."""
        self.is_down = False
        while self._writers:
            self._writers.pop().transport.abort()

    async def _relay(self, reader, writer):
        self._writers.append(writer)
        with suppress(OSError, asyncio.CancelledError):
            far_reader, far_writer = await asyncio.open_connection(self._target.host, self._target.port)
            self._writers.append(far_writer)
            await asyncio.gather(self._copy(reader, far_writer), self._copy(far_reader, writer))
        writer.close()

    async def _copy(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                if not self.is_down and not writer.is_closing():
                    writer.write(data)
        if not self.is_down:
            writer.close()


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(length := int(self.headers["content-length"]))
        request = SimpleNamespace(path=self.path, headers=self.headers, body=body)
        answer = self.server.answer(request) if len(body) == length else None
        request.status, headers = answer if isinstance(answer, tuple) else (answer, {})
        self.server.requests.append(request)
        if request.status is None:
            self.close_connection = True
            return
        self.send_response(request.status)
        for name, value in (headers | {"content-length": "0"}).items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *_):
        pass


class HttpEndpoint(ThreadingHTTPServer):
    """`answer` gives each request's status, with or without headers. None closes the connection."""

    request_queue_size = 100

    def __init__(self, answer=lambda _request: 200, tls=None):
        super().__init__((LOOPBACK, 0), _Handler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.answer, self.requests = answer, []
        self.url = f"{'https' if tls else 'http'}://{LOOPBACK}:{self.server_port}"

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        """Workers are killed in the middle of requests."""

    def documents(self, status=200):
        """The JSON messages that got this answer."""
        bodies = [json.loads(request.body) for request in self.requests if request.status == status]
        return [document for body in bodies for document in (body if isinstance(body, list) else [body])]


def written(folder, text):
    """An integrations file."""
    (file := folder / "integrations.toml").write_text(text)
    return file


@asynccontextmanager
async def integrating(folder, local, text, login=""):
    """Run a file's only integration in this process. Yields its stats after its first attempt."""
    file = written(folder, f'[broker]\nurl = "{url(local)}"\n{login}\n{text}')
    [integration] = build_integrations(read_integrations(file))
    task = asyncio.create_task(integration.run())
    try:
        await eventually(lambda: integration.stats.state != "starting", "the first attempt")
        yield integration.stats
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
