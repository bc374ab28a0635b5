"""A configuration file, in a process without other settings."""

import pytest

from sluicemq.configuration import startup
from sluicemq.configuration.sources import FILE_VARIABLE


@pytest.fixture(autouse=True)
def fresh_process(monkeypatch):
    monkeypatch.setenv(FILE_VARIABLE, "")  # Also undoes --config afterwards.
    monkeypatch.setattr(startup, "_warned", set())


@pytest.fixture
def toml(tmp_path):
    def write(text, encoding="utf-8"):
        path = tmp_path / "sluicemq.toml"
        path.write_bytes(text.encode(encoding))
        return path

    return write
