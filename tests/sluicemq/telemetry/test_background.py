"""No background work ends unnoticed (I16)."""

import ast
import asyncio
import re
import subprocess
import sys
from collections import Counter
from pathlib import Path

import pytest

from sluicemq.__main__ import PROGRAMS
from sluicemq.kafka_io.retried_batches import RetriedBatches

ROOT = Path(__file__).parents[3]
STARTS = re.compile(r"(create_task|ensure_future|run_in_executor|run_coroutine_threadsafe|\.submit)\b")
NO_EXECUTOR = re.compile(r"_(ingress|connects)\.submit")
HANDLED = {
    # The owner reads the outcome.
    "admin/demo/replay.py": 2,
    "admin/node/server.py": 2,
    "coordinator/forwarding/group.py": 1,
    "coordinator/background_reads.py": 2,
    "coordinator/intake/consumers.py": 1,
    "coordinator/publishing/value_searches.py": 1,
    "coordinator/shares/commits.py": 1,
    "edge/gateway/access/identity_watcher.py": 1,
    "edge/gateway/access/retried_access.py": 1,
    "edge/gateway/spool/backlog.py": 1,
    "edge/gateway/subscriptions/work_queue.py": 1,
    "edge/integrations/retries.py": 1,
    "sluicemq/kafka_io/groups/assignment.py": 1,
    "sluicemq/kafka_io/groups/worker.py": 2,
    "sinks/running.py": 1,
    # One request with outside input, which must not end the node. Its failure is logged, and the next has a new task.
    "coordinator/shares/applications/service.py": 1,
    "edge/gateway/access/authenticator.py": 2,
    "edge/gateway/access/enhanced_authentication.py": 1,
    "edge/gateway/access/rejected_clients.py": 1,
    "edge/gateway/listeners/accepted_socket.py": 1,
    "sluicemq/identity/providers/remote_keys.py": 1,
}
"""How many tasks and futures of a file are neither awaited at once nor `watched`."""
PROCESS = """
import asyncio, threading
from concurrent.futures import ThreadPoolExecutor
from sluicemq.telemetry.background import exiting_on_failure, watched

def fail():
    raise ValueError("injected")

async def main():
    watched(asyncio.create_task(asyncio.sleep(60))).cancel()
    await watched(asyncio.create_task(asyncio.sleep(0)))
    kept = {}
    await asyncio.sleep(30)

with exiting_on_failure("node"):
    asyncio.run(main())
"""


def sources():
    for package in (*PROGRAMS, "sluicemq"):
        for path in (ROOT / package).rglob("*.py"):
            yield path.relative_to(ROOT).as_posix(), path.read_text()


def unwatched(node):
    called = ast.unparse(node.func) if isinstance(node, ast.Call) else ""
    if isinstance(node, ast.Await) or called == "watched":
        return 0
    if STARTS.search(called) and not NO_EXECUTOR.search(called):
        return 1
    return sum(map(unwatched, ast.iter_child_nodes(node)))


@pytest.mark.integration
def test_every_task_and_future_is_watched_or_handled():
    found = Counter({name: unwatched(ast.parse(text)) for name, text in sources() if STARTS.search(text)})
    assert dict(+found) == HANDLED


def test_every_process_exits_on_a_failure():
    texts = dict(sources())
    logging = [name for name, text in texts.items() if "    configure_logs(" in text]
    mains = {"admin/cli/main.py" if name.startswith("admin/cli/") else name for name in logging}
    assert len(mains) >= 4
    assert [name for name in mains if "@exiting_on_failure(" not in texts[name]] == []


@pytest.mark.integration
@pytest.mark.parametrize(
    "work",
    [
        "threading.Thread(target=fail).start()",
        "watched(asyncio.create_task(asyncio.to_thread(fail)))",
        "watched(ThreadPoolExecutor().submit(fail))",
    ],
)
def test_a_failure_ends_the_process(work):
    command = [sys.executable, "-c", PROCESS.format(work)]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 1
    assert "The node exits after a fatal error; restart it: injected" in done.stderr


async def test_a_batch_outlives_an_item_that_fails_unexpectedly():
    served, errors = asyncio.Queue(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))

    async def work(batch):
        served.put_nowait([1 // record for record in batch])

    batches = RetriedBatches(work, lambda _: True, (OSError,), "%d numbers")
    batches.add(0)
    batches.add(1)
    assert await asyncio.wait_for(served.get(), 30) == [1]
    batches.stop()
    assert isinstance(errors[0]["exception"], ZeroDivisionError)
