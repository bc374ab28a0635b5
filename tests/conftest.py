"""Shared fixtures: one Kafka broker for the whole run, and unique names."""

import gc
import itertools
import os
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import wait
from dataclasses import dataclass

import pytest
from hypothesis import HealthCheck, settings

from admin.stack.embedded import Stack, StackOptions
from admin.stack.kafka import running_kafka
from sluicemq.identity.database import open_database
from sluicemq.kafka_io import shared_clients
from sluicemq.kafka_io.clients import new_admin
from tests import jvm_names, rotation
from tests.conformance.collection import ALL_TESTS
from tests.cpu_times import CpuTimes
from tests.roles import edge_count, placements_of
from tests.seeds import FULL_EXAMPLES
from tests.sharing import GroupScheduling, changes_named_group, in_start_order
from tests.sluicemq.kafka_io.mock_cluster import MockCluster
from tests.stacks import disposable_stack
from tests.suites import HOSTS, QUICK, SUITES, has_no_quick_test, suite_of
from tests.venues import VENUE_MARKS, runs_here
from tools.browser import chromium, running_chromium

# No deadlines: they would measure the machine's load. Every run tries the same examples, unless
# --hypothesis-profile=explore asks for random ones.
settings.register_profile(
    "explore",
    max_examples=FULL_EXAMPLES,
    derandomize=False,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
settings.register_profile("seeded", settings.get_profile("explore"), derandomize=True)
settings.register_profile("quick", settings.get_profile("seeded"), max_examples=FULL_EXAMPLES // 10)
settings.load_profile("seeded")

# Tests start many short-lived JVMs.
_JAVA_OPTIONS = (
    "-XX:TieredStopAtLevel=1",  # The second compiler would not repay its cost.
    "-XX:ReservedCodeCacheSize=128m",  # The option above shrinks the default to 48 MiB.
    "-XX:MetaspaceSize=128m",  # No full collections merely because classes are loading.
    "-XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote",
)
os.environ.setdefault("JDK_JAVA_OPTIONS", " ".join(_JAVA_OPTIONS))
jvm_names.cache_lookups()


@dataclass(frozen=True)
class LiveKafka:
    """A running Kafka broker."""

    bootstrap: str
    """HOST:PORT"""
    pid: int


@pytest.fixture(scope="session")
def _broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LiveKafka]:
    with running_kafka(tmp_path_factory.mktemp("kafka"), stop_timeout=0) as (broker, supervisor):
        yield LiveKafka(broker.bootstrap, supervisor.pid("kafka"))


@pytest.fixture(scope="module")
def kafka(_broker: LiveKafka) -> LiveKafka:
    """One broker for the whole session, on random ports. Tests share it: take a prefix of your own for topics.

    The topics of earlier modules are deleted, because each one costs the broker and every gateway some CPU.
    """
    admin = new_admin(_broker.bootstrap)
    if earlier := [name for name in admin.list_topics(timeout=60).topics if not name.startswith("__")]:
        wait(admin.delete_topics(earlier).values())
    return _broker


@pytest.fixture(scope="session")
def mock_kafka() -> str:
    """The address of librdkafka's in-process mock cluster, which needs no JVM.

    Topics are created on first use and cannot be created explicitly. Tests share it, so use a unique topic prefix.
    It lasts until the process exits, as some of its clients may.
    """
    return MockCluster(brokers=1).bootstrap


@pytest.fixture(scope="session")
def stack(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    """A broker with `gw1`, `gw2` and `edge1`. A test that kills a component waits for its restart."""
    options = StackOptions(
        tmp_path_factory.mktemp("stack"),
        gateways=2,
        edges=edge_count(pytestconfig),
        administration=True,
        gateway_settings={
            "SLUICEMQ_APPLICATION_CLIENTS": "app.*",
            "SLUICEMQ_SHARE_STRATEGIES": "by-topic=hash_topic;by-client=hash_clientid;stuck=sticky;near=local",
            "SLUICEMQ_SYS_INTERVAL_SEC": "5",
            "SLUICEMQ_HISTORICAL_INTERVAL_SEC": "2",
            "SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS": "true",
        },
    )
    with disposable_stack(options) as stack:
        yield stack


@pytest.fixture(scope="session")
def _migrated_identity_file(tmp_path_factory):
    path = tmp_path_factory.mktemp("migrated") / "identity.db"
    open_database(f"sqlite:///{path}").close()
    return path


@pytest.fixture
def identity_url(_migrated_identity_file, tmp_path):
    """An empty identity database in `tmp_path`. Copying one is much faster than running its migrations."""
    return f"sqlite:///{shutil.copy(_migrated_identity_file, tmp_path)}"


@pytest.fixture(scope="module")
def browser():
    """Chromium, for one module: Playwright's event loop occupies this thread while it runs."""
    program = chromium()
    if program is None:
        pytest.skip("there is no Chromium: Debian's package is called chromium")
    with running_chromium(program) as browser:
        yield browser


@pytest.fixture(scope="module", autouse=True)
def _without_leftover_clients():
    """The previous module's Kafka clients would keep reconnecting to a closed port, which another test may reuse.

    Destroying one blocks, so the garbage collector must not find it in some thread of a later test.
    """
    shared_clients.disconnect()
    gc.collect()
    gc.freeze()  # Otherwise each module would pay half a second for scanning what the earlier ones keep.


def pytest_addoption(parser):
    parser.addoption("--all-roles", action="store_true", help="run live tests on every pair of gateway roles")
    parser.addoption("--real-stack", action="store_true", help="run simulated tests on a real stack")
    parser.addoption("--suite", action="append", choices=SUITES, help="run only this suite; repeatable")
    parser.addoption(
        "--rotate", action="store_true", help="run only this change's part; see tests/rotation.py"
    )
    parser.addoption("--cpu-times", type=int, metavar="N", help="list the N tests that take the most CPU")
    parser.addoption(
        "--keep-hosts", action="store_true", help="reuse running test hosts, and leave them running"
    )


def pytest_configure(config):
    config.addinivalue_line("markers", "roles(*placements): what `gw1` and `gw2` are; see tests/roles.py")
    for mark in VENUE_MARKS:
        config.addinivalue_line("markers", mark)
    if count := config.getoption("--cpu-times"):
        config.pluginmanager.register(CpuTimes(count))


def pytest_generate_tests(metafunc):
    if "placement" in metafunc.fixturenames:
        metafunc.parametrize("placement", placements_of(metafunc))


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config, log):
    return GroupScheduling(config, log)


def _resting_areas(config):
    return rotation.left_out_in(config.rootpath) if config.getoption("--rotate") else []


def pytest_report_header(config):
    return [f"left for another turn: {' '.join(area.tests)}" for area in _resting_areas(config)]


def pytest_ignore_collect(collection_path, config):
    """`make test` lacks the packages that the other suites import."""
    return (config.getoption("--suite") == [QUICK] and has_no_quick_test(collection_path)) or None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Select the suites, leave out what runs elsewhere, and put the slowest groups first."""
    config.stash[ALL_TESTS] = list(items)
    suites = config.getoption("--suite") or set(SUITES) - {HOSTS}
    resting = _resting_areas(config)

    def is_selected(item):
        return suite_of(item) in suites and runs_here(item) and rotation.area_of(item.nodeid) not in resting

    left_out = {item: None for item in items if not is_selected(item)}
    config.hook.pytest_deselected(items=list(left_out))
    items[:] = [item for item in items if item not in left_out]
    if config.getoption("--reruns", None):  # It applies only to system tests.
        for item in items:
            if suite_of(item) != "system":
                item.add_marker(pytest.mark.flaky(reruns=0))
    items[:] = in_start_order(items)


@pytest.hookimpl(wrapper=True)
def pytest_collection():
    """Spare the garbage collector from scanning the imported modules and collected tests over and over."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 20, 50)  # as in a gateway
        gc.enable()


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item, nextitem):
    """Stop the servers before and after a named group. Left idle, they would slow down the rest of the run."""
    if changes_named_group(item, nextitem):
        # pytest has no public way to finalize session fixtures early. They start again on their next use.
        item.session._setupstate.teardown_exact(None)


_numbers = itertools.count(1)


@pytest.fixture(scope="session")
def unique() -> Callable[[str], str]:
    """Make names that no other test and no other run has used, for Kafka topics, prefixes, nodes and client ids."""
    return lambda name: f"{name}-{os.getpid()}-{next(_numbers)}"


def pytest_report_teststatus(report):
    """Name a failed or rerun test at once. A run that is ended at a time limit prints no summary."""
    if report.outcome == "rerun":
        return "rerun", f"\nRERUN {report.nodeid}\n{report.longreprtext[-2_000:]}\n", "RERUN"
    if report.failed and report.when == "call":
        return "failed", f"\nFAILED {report.nodeid}\n", "FAILED"
    return None


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Show the failures of tests that passed on a rerun (`--reruns`, in CI)."""
    for report in terminalreporter.getreports("rerun"):
        terminalreporter.section(f"first try of {report.nodeid}")
        terminalreporter.write_line(report.longreprtext)
