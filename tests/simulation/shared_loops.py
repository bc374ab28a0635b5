"""I27: a loop that serves many clients never reads the store or scans a log. A seed fails if one does."""

import asyncio
import threading
import traceback

from sluicemq.kafka_io.ranges import RangeReader
from tests.simulation import store
from tests.simulation.machine.scheduler import scheduler

_ROLES = ("Session owner", "Share dispatcher", "Dispatcher of", "Intake", "forwarding")
"""The scheduler of delayed messages is not among them. It fetches its due records by offset, and scans nothing."""


def forbid_reads(cluster):
    def check(what):
        component = cluster.components.get(scheduler.process.name)
        if component is not None and component.is_ready and _is_in_shared_loop():
            callers = " in ".join(frame.name for frame in reversed(traceback.extract_stack(limit=8)[:-2]))
            cluster.crashes.append(f"{component.name} read {what} in a shared loop (I27): {callers}")

    def checked_call(call):
        def check_and_call(*arguments, **options):
            check("the store")
            return call(*arguments, **options)

        return check_and_call

    def check_and_scan(*arguments):
        check("a log")
        yield from scan(*arguments)

    scan, RangeReader._poll_range = RangeReader._poll_range, check_and_scan
    for name in store.REMOTE_CALLS:
        setattr(store.RemoteStore, name, checked_call(getattr(store.RemoteStore, name)))


def _is_in_shared_loop():
    role, _, task = threading.current_thread().name.rpartition(" ")
    return asyncio._get_running_loop() is not None or (role.startswith(_ROLES) and task.startswith("batch"))
