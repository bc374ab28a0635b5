"""Turns this interpreter into the simulation. There is no way back, so it needs a process of its own."""

import functools
import importlib
import os
import pkgutil
import sys

from tests.simulation.machine import identities, system
from tests.simulation.machine.scheduler import scheduler

_ROLES = ("coordinator", "edge.gateway")
_NUMBERED = (
    *("admin", "bench", "coordinator", "edge", "sinks", "tests.chaos"),
    *("sluicemq.contracts", "sluicemq.kafka_io", "sluicemq.stores", "sluicemq.telemetry"),
    *("tests.simulation", "asyncio", "concurrent.futures", "threading"),
)


def install():
    """Call it before any import of the product."""
    _fix_string_hashes()
    assert "sluicemq.kafka_io" not in sys.modules, (
        "the product was imported before the simulation was installed"
    )
    system.install()
    _replace_kafka_clients()
    _import_roles()
    from tests.simulation import store

    store.install()
    _keep_every_process_state()
    scheduler.on_switch = _exchange_cluster_time
    number_instances()


def number_instances():
    """Call it again after importing more classes whose instances end up in sets."""
    identities.number_instances(_NUMBERED)


def _fix_string_hashes():
    """The order of a set of strings is chosen when the interpreter starts."""
    if os.environ.get("PYTHONHASHSEED") != "0":
        os.execve(sys.executable, sys.orig_argv, os.environ | {"PYTHONHASHSEED": "0"})  # noqa: S606


def _replace_kafka_clients():
    import confluent_kafka.admin

    from tests.simulation.kafka.admin import AdminClient, PythonAdmin
    from tests.simulation.kafka.consumer import Consumer
    from tests.simulation.kafka.producer import Producer

    confluent_kafka.Producer, confluent_kafka.Consumer = Producer, Consumer
    confluent_kafka.admin.AdminClient = AdminClient
    importlib.import_module("sluicemq.kafka_io.deletion").new_python_admin = PythonAdmin


def _import_roles():
    """Now, so that no seed pays for an import, and none draws random numbers during one."""
    for role in _ROLES:
        for module in pkgutil.walk_packages(importlib.import_module(role).__path__, f"{role}."):
            importlib.import_module(module.name)
    importlib.import_module("admin.node.combined")


def _keep_every_process_state():
    """These caches are sized for one process. Many restarts would evict the entry of a node that still runs."""
    from sluicemq.kafka_config import timeouts
    from sluicemq.kafka_io import shared_clients

    shared_clients._of_process = functools.cache(shared_clients._of_process.__wrapped__)
    timeouts._round_trip = functools.cache(timeouts._round_trip.__wrapped__)


def _exchange_cluster_time(left, entered):
    """Each process learns the cluster's time for itself. The product keeps it in a module's variable."""
    clock = sys.modules["sluicemq.contracts.wall_clock"]
    left.booted_at, clock._booted_at = clock._booted_at, getattr(entered, "booted_at", None)
