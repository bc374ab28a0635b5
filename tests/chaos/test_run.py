"""Short runs with every kind of client."""

import json
import subprocess
import sys

import pytest

pytestmark = [pytest.mark.system, pytest.mark.timeout(900, func_only=True)]


@pytest.fixture
def chaos(tmp_path, monkeypatch, pytestconfig):
    """Run the command with some faults, and return its report. A failed run's data stays in the test's folder."""
    monkeypatch.setenv("TMPDIR", str(tmp_path))

    def run(options, *faults):
        report = tmp_path / "reports" / "chaos.json"
        arguments = [*options.split(), *(f"--fault={fault}" for fault in faults), f"--out={report}"]
        subprocess.run(
            [sys.executable, "-m", "tests.chaos", *arguments], cwd=pytestconfig.rootpath, check=True
        )
        return json.loads(report.read_text())

    return run


@pytest.mark.parametrize(
    "limits",
    [pytest.param("--small-limits", id="small"), pytest.param("", id="defaults", marks=pytest.mark.long)],
)
def test_every_guarantee_holds_when_a_dispatcher_and_the_store_fail(chaos, limits):
    report = chaos(
        f"--gateways 2 --edges 1 --routers 1 --rate 1 {limits}",
        "gateway:handover",
        "valkey:deny",
        "valkey:rollback",
    )
    handover, denial, rollback = report["injections"]
    assert handover["successor"] not in ("", handover["component"])
    assert "xadd" in denial["denied"]
    assert rollback["bytes_lost"]
    kinds = {"persistent", "clean", "shared", "changing filters", "delayed"}
    assert kinds <= report["guarantees"]["No loss"]["checked"].keys()
    assert {"order", "connections", "last messages"} <= report["guarantees"]["Presence"]["checked"].keys()
    assert {"CONNACKs", "takeovers"} <= report["guarantees"]["Sessions"]["checked"].keys()
    assert ("above the queue's limit" in report["guarantees"]["No loss"]["coverage"]) == bool(limits)
    assert "CONNECT without a CONNACK" in report["guarantees"]["Presence"]["coverage"]
    if limits:
        assert report["guarantees"]["Counted drops"]["checked"]["store"] > 1


@pytest.mark.long
def test_every_guarantee_and_a_backup_hold_when_nodes_and_the_router_fail(chaos):
    faults = "gateway:stall", "spool:offline-kill", "router:kill", "gateway:remove"
    report = chaos("--gateways 2 --edges 1 --backup", *faults)
    stall, offline, failover, removal = report["injections"]
    assert stall["kafka_connections"]
    assert offline["acknowledged_offline"]
    assert failover["failover_seconds"]
    assert removal["clients_moved"]
    assert {"sessions", "retained", "shared"} <= report["guarantees"]["Backup"]["checked"].keys()


@pytest.mark.long
def test_every_guarantee_holds_in_a_storm(chaos):
    report = chaos("--gateways 2 --edges 2 --routers 1 --rate 0.5", "fleet:storm")
    [storm] = report["injections"]
    assert storm["devices_admitted"] == report["options"]["storm_devices"]
