"""Any four CI runs in a row include the tests of the main failures, the upgrade and the wheel."""

import re
import subprocess
import sys

import pytest

from tests.upgrade.release import LATEST

pytestmark = pytest.mark.integration

REQUIRED = {
    "an application": "tests/live/test_applications.py",
    "a delayed message": "tests/live/test_delayed.py",
    "an exclusive subscription": "tests/live/test_exclusive.py",
    "foreign clients": "tests/live/test_foreign_clients.py",
    "a persistent session": "tests/live/test_persistent_sessions.py",
    "a retained message": "tests/live/test_retained.py",
    "a shared subscription": "tests/live/test_shared.py",
    "a takeover": "tests/live/test_takeover.py",
    "a will": "tests/live/test_wills.py",
    "a gateway kill": "tests/live/failures/test_recovery.py::test_a_gateway_kill",
    "a coordinator kill": "tests/live/failures/test_recovery.py::test_killing_every_coordinator_under_an_edge",
    "a Kafka kill": "tests/live/failures/test_recovery.py::test_a_kafka_kill",
    "a Kafka stall": "tests/live/failures/test_stalls.py::test_publishes_subscribes_and_connects_wait",
    "a gateway stall": "tests/live/failures/test_stalls.py::test_a_stalled_gateway",
    "a router kill": "tests/live/failures/test_recovery.py::test_a_router_kill",
    "a rollover": "tests/routing/supervision/test_generations.py::test_rollovers_lose_nothing",
    "an outage of a bridge or webhook": "tests/live/integrations/test_outages.py",
    "an outage of another Kafka": "tests/sinks/integrations/test_job.py::test_nothing_is_lost",
    "a router failover": "tests/routing/test_job.py::test_failover",
    "a frozen broker of three": "tests/cluster/test_broker_failures.py",
    "a chaos run that checks counted drops": (
        "tests/chaos/test_run.py::test_every_guarantee_holds_when_a_dispatcher_and_the_store_fail[small]"
    ),
    "a reconnect storm": "tests/storm/test_storm.py::test_all_devices",
    "firmware for a fleet": "tests/storm/test_storm.py::test_an_image",
    "a long stop": "tests/ageing/test_holiday.py::test_nothing_is_repeated",
    "a slow Kafka": "tests/slow_kafka/",
    "Spark 3.5": "tests/packaging/test_spark_wheel.py::test_a_job_reads_and_writes",
    "Spark Connect": "tests/sluicemq/spark/test_platforms.py::test_the_main_paths_work_through_connect",
    "an upgrade": f"tests/upgrade/test_releases.py::test_everything_continues[{LATEST}-killed]",
    "the wheel": "tests/packaging/test_wheel_install.py::test_a_message_reaches_every_store",
}
"""The beginnings of the tests' ids."""


def test_only_the_rotation_leaves_tests_out(pytestconfig):
    script = (pytestconfig.rootpath / ".ci" / "run").read_text()
    assert re.findall(r"^make (test\S*) ", script, re.MULTILINE) == ["test", "test-ci"]
    assert re.search(r"make \S+ check test-simulation' &\nbackground=\$!", script)
    assert script.endswith('wait "$background"\n')
    assert not re.search(r"""["' ](-m|-k|--deselect|--ignore)\b|\bexit\b|\bSECONDS\b""", script)
    assert re.search(r"^make test .* --hypothesis-profile=seeded", script, re.MULTILINE), "all examples"


def test_ci_has_the_required_tests(pytestconfig):
    root = pytestconfig.rootpath
    [recipe] = re.findall(r"^test-ci:.*\n.* -m pytest (.*)", (root / "Makefile").read_text(), re.MULTILINE)
    suites = re.findall(r"--suite=\w+", recipe)
    assert suites == ["--suite=integration", "--suite=system"]
    paths = sorted({test.partition("::")[0] for test in REQUIRED.values()})
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", *suites]
    collected = subprocess.run([*command, *paths], cwd=root, capture_output=True, text=True)
    assert collected.returncode == 0, collected.stdout + collected.stderr
    assert [what for what, test in REQUIRED.items() if f"\n{test}" not in f"\n{collected.stdout}"] == []
