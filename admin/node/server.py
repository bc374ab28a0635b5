"""A node as a process: start, run until a signal, stop."""

import asyncio
import ctypes
import gc
import logging
import resource
import signal
import sys
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress

import uvloop

from coordinator.config import CoordinatorConfig
from edge.gateway.errors import LeaseExpiredError
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.remote_edge import create_edge
from edge.gateway.sessions.drain import Drain
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.state_record import COORDINATOR, EDGE
from sluicemq.telemetry.background import crash, exiting_on_failure, watched
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.node.observed import Observed
lazy from admin.node.combined import Gateway
lazy from coordinator.coordinator import Coordinator

log = logging.getLogger(__name__)

NodeConfig = GatewayConfig | CoordinatorConfig
_TRIM_SECONDS = 10.0
_MACOS_OPEN_MAX = 10_240  # macOS reports an unlimited hard limit, but rejects it as the soft one


@exiting_on_failure("node")
def run(config: NodeConfig) -> None:
    """Run a node until SIGTERM or SIGINT. A dead thread, task or producer ends the process with status 1.

    Raises:
        GatewayError, CoordinatorError, KafkaIOError: It cannot start; the message says what to change.
        OSError: An address is unavailable.
    """
    _raise_file_limit()
    uvloop.run(serve(config))


def _raise_file_limit() -> None:
    """Each connection takes a file descriptor, and the usual soft limit is 1,024."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = _MACOS_OPEN_MAX if hard == resource.RLIM_INFINITY else hard
    if 0 <= soft < wanted:
        resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


async def serve(config: NodeConfig) -> None:
    """Run one incarnation after the other: an edge whose lease has expired joins again."""
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    # Records make several objects each and hardly a cycle: at Python's own threshold, collecting took a tenth of the
    # busy loop's time, and more while loading the logs.
    # Survivors soon become old: in a reconnect storm, a large middle generation would take half a second to examine.
    gc.set_threshold(50_000, 0, 500)
    # After each system call, the loop waits this long for a busy thread, such as one that loads sessions. At Python's
    # 5 ms, accepting or closing a few hundred sockets took seconds. Much less slows that thread down.
    sys.setswitchinterval(0.002)
    signalled = asyncio.create_task(stopping.wait())
    while not stopping.is_set():
        async with AsyncExitStack() as shutdown:
            shutdown.callback(watched(asyncio.create_task(_return_free_memory())).cancel)
            drains: list[Drain] = []
            running = asyncio.create_task(_run_incarnation(config, shutdown, drains))
            await asyncio.wait([running, signalled], return_when=asyncio.FIRST_COMPLETED)
            if isinstance(config, GatewayConfig) and config.drain_seconds and drains and not running.done():
                await drains[0].finish_within(config.drain_seconds)
            running.cancel()
            with suppress(asyncio.CancelledError):
                await running
            log.info("Stopping %s", config.node)


async def _return_free_memory() -> None:
    """Otherwise glibc keeps the memory of large messages, which Python cannot reuse for small objects."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None)
    while trim is not None:
        await asyncio.sleep(_TRIM_SECONDS)
        await asyncio.to_thread(trim, ctypes.c_size_t(0))


async def _run_incarnation(config: NodeConfig, shutdown: AsyncExitStack, drains: list[Drain]) -> None:
    """Runs until it is cancelled. Once it has clients to drain, it adds to `drains`."""
    task = asyncio.current_task()

    def on_fatal(error: Exception) -> None:
        if task is None or not isinstance(error, LeaseExpiredError):
            crash("node", error)
        log.warning("%s; disconnecting all clients and joining again", error)
        task.cancel()

    role = config.role if isinstance(config, GatewayConfig) else COORDINATOR
    observed = Observed(config.node, role, config.metrics_listen)
    observed.open()
    shutdown.callback(observed.close)
    # Now, because after the logs have been loaded it would take seconds, during which clients are connected.
    gc.unfreeze()
    gc.collect()
    observed.watch(await _start(config, on_fatal, shutdown, drains))
    observed.started()
    gc.freeze()  # What startup made lives as long as the incarnation, so collections need not look at it.
    await asyncio.Future()


async def _start(
    config: NodeConfig, on_fatal: Callable[[Exception], None], shutdown: AsyncExitStack, drains: list[Drain]
) -> Indicators:
    """Lazy imports keep the coordinator and the store libraries out of an edge."""
    if isinstance(config, CoordinatorConfig):
        coordinator = Coordinator(config, on_fatal)
        shutdown.push_async_callback(coordinator.stop)
        await coordinator.start()
        return coordinator.indicators
    node = create_edge(config, on_fatal) if config.role == EDGE else Gateway(config, on_fatal)
    shutdown.push_async_callback(node.stop)
    await node.start()
    reload_on_hangup(node.edge.listeners)
    drains.append(node.edge.sessions.drain)
    return node.edge.indicators


def reload_on_hangup(listeners: Listeners) -> None:
    """Have SIGHUP read the listeners' certificates again, where they have any; it would end the process otherwise."""
    if listeners.has_certificates:
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, listeners.reload_certificates)
