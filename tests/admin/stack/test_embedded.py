"""The embedded stack applies and validates its options."""

import socket
from pathlib import Path
from unittest.mock import Mock

import pytest

from admin.errors import AdminError, UsageError
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.ports import free_ports


def test_the_second_gateways_port_is_in_use(tmp_path: Path) -> None:
    [port] = free_ports(1)
    with (
        socket.create_server(("127.0.0.1", port + 1)),
        pytest.raises(UsageError, match=f"Port {port + 1} "),
        embedded_stack(StackOptions(tmp_path, gateways=2, port=port)),
    ):
        pass
    assert not (tmp_path / "logs").exists()  # Nothing was started.


def test_the_ports_for_tcp_and_for_websocket_overlap(tmp_path: Path) -> None:
    options = StackOptions(tmp_path, gateways=3, port=4000, websocket_port=4002)
    with pytest.raises(UsageError, match="keep them 3 apart"), embedded_stack(options):
        pass


def test_missing_java_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("JAVA_HOME", str(tmp_path))
    with pytest.raises(AdminError, match="install Java 25"), embedded_stack(StackOptions(tmp_path / "data")):
        pass


def test_gateways_get_the_identity_database_without_an_administration(tmp_path, monkeypatch):
    launcher = Mock(side_effect=KeyboardInterrupt)
    monkeypatch.setattr("admin.stack.embedded._Launcher", launcher)
    url = f"sqlite:///{tmp_path}/own.db"
    with pytest.raises(KeyboardInterrupt), embedded_stack(StackOptions(tmp_path, database=url)):
        pass
    assert launcher.call_args.args[1].gateway_settings == {"SLUICEMQ_DATABASE": url}
