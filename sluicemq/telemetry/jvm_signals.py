"""The SIGTERM that a Spark job's JVM receives."""

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from py4j.protocol import Py4JError  # type: ignore[import-untyped]

JVM_ERRORS = (Py4JError, ConnectionError, EOFError)
"""What a call raises when the JVM is gone."""

_log = logging.getLogger(__name__)


@contextmanager
def forwarding_sigterm(spark: Any, stop: Callable[[], None]) -> Iterator[None]:
    """Make a SIGTERM to the JVM call `stop`, which may also be called when the block ends.

    Under spark-submit the JVM is the parent process. Its shutdown hook would cancel the query at once, before a
    standby has taken over or a last batch is stored.
    """
    java = spark._jvm.java
    signals = spark._jvm.sun.misc.Signal
    latch = java.util.concurrent.CountDownLatch(1)

    def forward() -> None:
        with suppress(*JVM_ERRORS):
            getattr(latch, "await")()
            stop()

    def restore(previous: object) -> None:
        with suppress(*JVM_ERRORS):
            signals.handle(signals("TERM"), previous)
            latch.countDown()

    with ExitStack() as stack:
        try:
            # A proxy from the JDK: a handler in Python would need py4j's callback server, and so another port.
            interface = java.lang.Class.forName("sun.misc.SignalHandler")
            handler = java.beans.EventHandler.create(interface, latch, "countDown")
            stack.callback(restore, signals.handle(signals("TERM"), handler))
            threading.Thread(target=forward, name="sigterm", daemon=True).start()
        except (Py4JError, TypeError) as error:  # -Xrs, or a runtime without these classes
            _log.warning("SIGTERM to the JVM will end the job at once: %s", error)
        yield
