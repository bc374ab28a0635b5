"""Runs the live tests and Kafka's contract tests on the simulation. Each start costs seconds, so there are few."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.venues import modules_with_simulated_tests

MAIN_FEATURES = (
    "tests/live/test_delayed.py::test_delayed_messages_arrive_when_due_with_their_properties",
    "tests/live/test_persistent_sessions.py::test_qos_flows_resume_after_a_lost_connection",
    "tests/live/test_applications.py::test_qos_flows_resume_after_a_lost_connection",
    "tests/live/test_retained.py::test_the_last_message_is_retained_across_gateways_until_deleted",
    "tests/live/test_shared.py::test_clean_session_members_share_messages",
    "tests/live/test_takeover.py::test_one_client_id_on_two_gateways",
    "tests/live/test_wills.py::test_will_publication_depends_on_how_the_connection_ends",
)
CONTRACT = "tests/simulation/kafka/test_contract.py"
SCRIPTS = sorted(script.name for script in Path(__file__).parent.glob("scripted*.py"))
OUTSIDE_TENANTS = (
    "tests/live/failures",  # The seeds have tenants under faults.
    "tests/live/clusters/test_who_receives.py",  # It has its own logins.
    # A tenant cannot read the cluster's $SYS, and the prefix would make the longest topic too long.
    "tests/live/test_broker_topics.py",
    "tests/live/test_system_topics.py",
    "tests/live/test_large_messages.py::test_maximum_length_topics_are_delivered",
    # These create or read Kafka topics and records by the client's own names.
    "tests/live/test_applications.py::test_messages_are_stored_in_the_application_topic",
    "tests/live/test_applications.py::test_applications_share_a_subscription",
    "tests/live/test_leaving_shares.py",
    "tests/live/test_persistent_sessions.py::test_the_session_expires",
    "tests/live/test_retained.py::test_a_late_message_replaces_no_newer_value",
    "tests/live/test_retained.py::test_a_slow_client_gets_more_retained_messages_than_its_queue_limit",
)
_PASSED = "PASSED "
_OPTIONS = ("--tb=short", "--maxfail=5", "-rap", "--timeout=0")
"""The calling test has the time limit."""


def run(root, module, *arguments):
    """The lines of a pytest run's output. If it fails, so does the caller."""
    command = [sys.executable, "-m", module, "--quiet", "-p", "no:cacheprovider", *arguments]
    environment = os.environ | {"PYTHONHASHSEED": "0"}  # It spares the simulation a second start.
    finished = subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True)
    lines = (finished.stdout + finished.stderr).splitlines()
    if finished.returncode:
        report = [line for line in lines if not line.startswith(_PASSED)]
        pytest.fail(
            "\n".join([*report, f"To repeat it: python -m {module} {' '.join(arguments)}"]), pytrace=False
        )
    return lines


def passed_on_the_simulation(root, *arguments):
    lines = run(root, "tests.simulation.live", *_OPTIONS, *arguments)
    return {line.removeprefix(_PASSED) for line in lines if line.startswith(_PASSED)}


def collected(root, *arguments):
    return {line for line in run(root, "pytest", "--collect-only", *arguments) if line.startswith("tests/")}


def test_the_model_keeps_the_contract_and_the_main_features_work(pytestconfig):
    passed = passed_on_the_simulation(pytestconfig.rootpath, CONTRACT, *MAIN_FEATURES)
    for wanted in CONTRACT, *MAIN_FEATURES:
        assert any(test.startswith(wanted) for test in passed), wanted


@pytest.mark.simulation
@pytest.mark.parametrize("script", SCRIPTS)
def test_the_scripts_pass(pytestconfig, script):
    """Each file has its own process: a process has one simulated Kafka, in which two stacks' node ids collide."""
    assert passed_on_the_simulation(pytestconfig.rootpath, f"tests/simulation/live/{script}")


@pytest.mark.simulation
def test_every_live_test_passes_on_the_simulation_or_runs_on_a_real_stack(pytestconfig):
    root = pytestconfig.rootpath
    modules = modules_with_simulated_tests(root)
    simulated = passed_on_the_simulation(root, *modules)
    assert simulated
    assert collected(root, *modules, "--real-stack") == simulated | collected(root, *modules)


@pytest.mark.simulation
def test_the_protocol_is_the_same_under_a_mount_point(pytestconfig):
    others = [f"--deselect={test}" for test in OUTSIDE_TENANTS]
    passed = passed_on_the_simulation(pytestconfig.rootpath, "tests/live", "--mount-point=acme", *others)
    for wanted in MAIN_FEATURES:
        assert any(test.startswith(wanted) for test in passed), wanted
