"""`sluicemq admin` as a process."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest

from admin.cli.administration import LISTENING, administration
from admin.errors import UsageError
from admin.stack.ports import free_ports
from sluicemq.stores import StoreVersionError
from sluicemq.stores.schemas import SESSIONS
from tests.admin.upgrade.old_databases import old_database
from tests.sluicemq.telemetry.scraping import Scrape

pytestmark = pytest.mark.integration


@pytest.fixture
def environment(tmp_path: Path) -> dict[str, str]:
    """An environment with a new database."""
    return {**os.environ, "SLUICEMQ_DATABASE": f"sqlite:///{tmp_path}/identity.db"}


def test_it_serves_until_stopped(environment: dict[str, str]) -> None:
    """Routes that do not need Kafka work while it is unreachable."""
    metrics = f"127.0.0.1:{free_ports(1)[0]}"
    command = [
        sys.executable, "-m", "sluicemq", "admin", "--listen", "127.0.0.1:0", "--kafka", "127.0.0.1:1",
        "--listen-metrics", metrics,
    ]  # fmt: skip
    with subprocess.Popen(
        command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            mark, _, where = process.stdout.readline().partition(" ")
            assert mark == LISTENING
            url = json.loads(where)["http"]
            assert httpx.get(f"{url}/health/ready", timeout=60).json() == {"status": "up"}
            assert httpx.get(f"{url}/api/v1/users", timeout=60).status_code == 401
            assert "SluiceMQ" in httpx.get(f"{url}/api/v1/openapi.json", timeout=60).text
            refused = httpx.post(f"{url}/api/v1/session", json={"name": "x", "password": "y"}, timeout=60)
            assert refused.status_code == 401
            scrape = Scrape(f"http://{metrics}")
            assert scrape.ready()[0] == 200
            text = scrape.metrics()
            for shown in (
                'sluicemq_admin_requests_total{method="GET",route="/api/v1/users",status="401"} 1.0',
                'sluicemq_admin_logins_refused_total{reason="password"} 1.0',
                'sluicemq_process_info{part="admin"',
            ):
                assert shown in text
        finally:
            process.send_signal(signal.SIGTERM)
        _, told = process.communicate(timeout=60)
    assert process.returncode in (0, -signal.SIGTERM)
    assert "sluicemq users add NAME" in told


@pytest.mark.long
def test_an_invalid_listen_address_is_rejected(environment: dict[str, str]) -> None:
    command = [sys.executable, "-m", "sluicemq", "admin", "--listen", "here"]
    ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
    assert ended.returncode == 2
    assert "HOST:PORT" in ended.stderr


@pytest.mark.parametrize(
    ("given", "says"), [({"store": "file:messages"}, "redis://"), ({"topic_prefix": "a b"}, "prefix")]
)
def test_invalid_cluster_options_are_rejected(tmp_path: Path, given: dict[str, str], says: str) -> None:
    with pytest.raises(UsageError, match=says):
        administration(f"sqlite:///{tmp_path}/identity.db", "127.0.0.1:0", "127.0.0.1:1", **given)


def test_a_store_of_an_earlier_release_is_not_taken_for_an_outage(tmp_path: Path) -> None:
    with old_database(store := f"sqlite:///{tmp_path}/store.db", SESSIONS, "0004"):
        pass
    with pytest.raises(StoreVersionError, match="cluster upgrade --stores-only --store"):
        administration(f"sqlite:///{tmp_path}/identity.db", "127.0.0.1:0", "127.0.0.1:1", store=store)
