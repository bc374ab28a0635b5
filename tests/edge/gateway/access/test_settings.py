"""When access control is enabled, and what it costs when disabled."""

import os
import subprocess
import sys

import pytest

from edge.gateway.settings.config import GatewayConfig


@pytest.mark.parametrize(
    ("environment", "asks"),
    [
        ({}, False),
        ({"SLUICEMQ_AUTH_PROVIDERS": " "}, False),
        ({"SLUICEMQ_AUTH_PROVIDERS": "jwt"}, True),
        ({"sluicemq_auth_providers": "jwt"}, True),
        ({"SLUICEMQ_DATABASE": "sqlite:///x"}, True),
    ],
)
def test_which_settings_enable_access_control(
    monkeypatch: pytest.MonkeyPatch, environment: dict[str, str], asks: bool
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    assert GatewayConfig(node="gw1", kafka="k:1").checks_clients is asks


def test_the_database_password_is_hidden() -> None:
    config = GatewayConfig(node="gw1", kafka="k:1", database="postgresql://u:secret@h/d")  # type: ignore[arg-type]
    assert "secret" not in f"{config!r}{config}"
    assert config.database is not None
    assert config.database.get_secret_value() == "postgresql://u:secret@h/d"


@pytest.mark.integration
def test_identity_code_is_not_loaded_without_access_control() -> None:
    code = (
        "import sys, edge.gateway.gateway; "
        "print([n for n in ('sluicemq.identity.settings', 'argon2', 'jwt', 're2', 'httpx', 'scramp')"
        " if n in sys.modules])"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, env=dict(os.environ)
    )
    assert done.stdout.strip() == "[]"
