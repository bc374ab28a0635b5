"""The command's help, error messages and exit statuses."""

import socket
import subprocess
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from admin.cli.addresses import parse_address
from admin.cli.main import app
from admin.errors import UsageError
from edge.gateway.settings.config import GatewayConfig

run = CliRunner().invoke


def test_version() -> None:
    assert run(app, ["--version"]).output.startswith("SluiceMQ ")


@pytest.mark.parametrize(
    ("text", "address"),
    [
        ("127.0.0.1:1883", ("127.0.0.1", 1883)),
        ("[::1]:1", ("::1", 1)),
        ("broker.example:65535", ("broker.example", 65535)),
    ],
)
def test_address(text: str, address: tuple[str, int]) -> None:
    assert parse_address(text) == address


@pytest.mark.parametrize("text", ["1883", ":1883", "host:", "host:x", "host:65536", "host:-1", ""])
def test_an_invalid_address_is_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="give HOST:PORT"):
        parse_address(text)


def test_up_on_a_port_in_use(sluicemq, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        error = sluicemq.fails(f"up --port {port} --gateways 1 --data {tmp_path}", status=2)
    assert error.startswith(f"sluicemq: Port {port} on 127.0.0.1 is in use")


def test_gateway_rejects_an_invalid_node_id(sluicemq) -> None:
    assert "node id 'a b'" in sluicemq.fails("gateway --kafka 127.0.0.1:1 --node", "a b", status=2)


def test_the_help_loads_no_large_library() -> None:
    """It imports every command. A default value or a dataclass's annotation can undo a lazy import."""
    words = [sys.executable, "-X", "importtime", "-m", "sluicemq", "--help"]
    timings = subprocess.run(words, capture_output=True, text=True, check=True).stderr
    loaded = {line.rpartition("|")[2].strip() for line in timings.splitlines()}
    assert loaded & {"typer", "sqlalchemy", "kafka", "pydantic", "httpx"} == {"typer"}


def test_gateway_uses_the_listen_options(sluicemq, monkeypatch: pytest.MonkeyPatch) -> None:
    given: list[GatewayConfig] = []
    monkeypatch.setattr("admin.cli.gateway.run", given.append)
    monkeypatch.setenv("LISTENER_TCP_ENABLED", "false")
    monkeypatch.setenv("SLUICEMQ_STORE", "none")
    gateway = "gateway --node gw1 --kafka 127.0.0.1:1"
    monkeypatch.setattr("edge.gateway.settings.config.GatewayConfig.load_certificates", lambda _: {})
    sluicemq.works(f"{gateway} --listen-tls 127.0.0.2:1 --listen-wss [::1]:2")
    sluicemq.works(f"{gateway} --listen 127.0.0.3:3 --listen-ws 127.0.0.4:4")
    secure, plain = given
    assert (secure.tcp_enabled, secure.tls_enabled, secure.ws_enabled, secure.wss_enabled) == (0, 1, 0, 1)
    assert (secure.tls_host, secure.tls_port, secure.wss_host, secure.wss_port) == ("127.0.0.2", 1, "::1", 2)
    assert (plain.tcp_enabled, plain.tls_enabled, plain.ws_enabled, plain.wss_enabled) == (1, 0, 1, 0)
    assert (plain.host, plain.port, plain.ws_host, plain.ws_port) == ("127.0.0.3", 3, "127.0.0.4", 4)


def test_gateway_without_a_certificate_fails_before_contacting_kafka(sluicemq, monkeypatch, tmp_path) -> None:
    gateway = "gateway --node gw1 --kafka 127.0.0.1:1 --listen-tls 127.0.0.1:0"
    monkeypatch.setenv("SLUICEMQ_STORE", "none")
    assert "name its file in LISTENER_SSL_PEM_CERT" in sluicemq.fails(gateway, status=1)
    monkeypatch.setenv("LISTENER_SSL_PEM_CERT", str(tmp_path / "missing.pem"))
    assert f"{tmp_path}/missing.pem cannot be read (No such file" in sluicemq.fails(gateway, status=1)
