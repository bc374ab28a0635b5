"""The gateway as a process: start, run until told to stop, stop."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import threading
from typing import NoReturn

import uvloop

from edge.gateway.gateway import Gateway
from edge.gateway.listeners.listeners import Listeners
from edge.gateway.monitoring.metrics.observed import Observed
from edge.gateway.settings.config import GatewayConfig

log = logging.getLogger(__name__)


def run(config: GatewayConfig) -> None:
    """Run a gateway until SIGTERM or SIGINT. A dead thread or producer ends the process with status 1.

    Raises:
        GatewayError: It can't start; the message says what to change.
        OSError: The address can't be listened on.
    """
    previous, threading.excepthook = threading.excepthook, lambda died: _crash(died.exc_value)
    try:
        uvloop.run(serve(config))
    finally:
        threading.excepthook = previous


def _crash(error: BaseException | None) -> NoReturn:
    """Exit at once, for the supervisor to restart the gateway (I16).

    An orderly stop would wait for the component that has failed. The cluster recovers as it does after `kill -9`.
    """
    log.critical("The gateway exits after a fatal error; restart it: %s", error, exc_info=error)
    os._exit(1)


async def serve(config: GatewayConfig) -> None:
    """Startup, main loop, shutdown."""
    stopping = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stopping.set)
    # Records make several objects each and hardly a cycle: at Python's own threshold, collecting took a tenth of the
    # busy loop's time, and more while loading the logs.
    gc.set_threshold(50_000, 20, 50)
    observed = Observed(config)
    observed.open()
    gateway = Gateway(config, on_fatal=_crash)
    observed.watch(gateway)
    try:
        await gateway.start()
    except Exception:
        await gateway.stop()  # leaves the consumer groups
        raise
    observed.started()
    reload_on_hangup(gateway.listeners)
    # What start-up made lives as long as the process, so collections need not look at it again.
    gc.collect()
    gc.freeze()
    await stopping.wait()
    log.info("stopping %s", config.node)
    await gateway.stop()
    observed.close()


def reload_on_hangup(listeners: Listeners) -> None:
    """Have SIGHUP read the listeners' certificates again, where they have any; it would end the process otherwise."""
    if listeners.has_certificates:
        asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, listeners.reload_certificates)
