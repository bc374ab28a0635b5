"""Gives the tests' own fixtures a simulated stack and a simulated broker to start."""

import logging
import subprocess
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

import admin.stack.embedded
import admin.stack.kafka
from sluicemq.formats.mount_points import MountPoint
from tests.live import peers
from tests.simulation.cluster import KAFKA
from tests.simulation.installation import number_instances
from tests.simulation.live import blocking_sockets
from tests.simulation.live.stack import SimulatedStack, simulated_stack
from tests.simulation.machine import system
from tests.simulation.machine.scheduler import scheduler
from tests.venues import IS_SIMULATED


@contextmanager
def _simulated_kafka(_data, **_options):
    yield SimpleNamespace(bootstrap=KAFKA), SimpleNamespace(pid=lambda _part: 0)


# Now, because the conftest files import these names.
admin.stack.embedded.embedded_stack = simulated_stack
admin.stack.kafka.running_kafka = _simulated_kafka


def pytest_addoption(parser):
    parser.addoption("--seed", type=int, default=0, help="chooses the order of threads and all latencies")
    parser.addoption("--mount-point", help="puts all clients of a stack under it")


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config):
    config.stash[IS_SIMULATED] = True
    SimulatedStack.mount_point = config.getoption("--mount-point")
    if SimulatedStack.mount_point:
        peers.mount = MountPoint(SimulatedStack.mount_point)
    config.option.log_format = "%(simulated)s %(levelname)s %(name)s: %(message)s"
    logging.setLogRecordFactory(_log_record)


def pytest_collection_finish(session):
    blocking_sockets.install()
    subprocess.Popen._execute_child = _refuse_program
    number_instances()
    system.reseed(session.config.getoption("--seed"))


@pytest.fixture(autouse=True)
def _without_garbage():
    """The collector is off. Looking only at the objects that this test has made is quick."""
    yield
    system.collect_garbage(0)


def pytest_runtest_makereport(item):
    if scheduler.dispatcher.dead:
        item.session.shouldstop = "the simulation has ended, so no further test can run"


def _refuse_program(_process, command, *_details):
    """It would look for the simulation's addresses on the real network."""
    pytest.fail(f"The simulation cannot run {command}: mark the test `only_real`.")


def _log_record(*arguments, **options):
    record = logging.LogRecord(*arguments, **options)
    record.simulated = f"{scheduler.now:.3f} {scheduler.process.name}"
    return record
