"""The driver's JVM as a process: whether it responds, and the SIGTERM that it receives."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from py4j.protocol import Py4JError  # type: ignore[import-untyped]
from pyspark.sql import SparkSession

JVM_ERRORS = (Py4JError, ConnectionError, EOFError)
"""What a call raises when the JVM is gone."""

_log = logging.getLogger(__name__)


class Jvm:
    """The JVM behind a session."""

    def __init__(self, spark: SparkSession) -> None:
        self._view: Any = spark._jvm
        self._is_stopped = spark.sparkContext._jsc.sc().isStopped
        self.is_gone = False
        self.is_awaited = False
        """Whether `is_alive` is waiting for an answer."""

    def is_alive(self) -> bool:
        """Whether the JVM and its SparkContext run; blocks while the JVM is frozen."""
        self.is_awaited = True
        try:
            self.is_gone = self._is_stopped()
        except JVM_ERRORS:
            self.is_gone = True
        self.is_awaited = False
        return not self.is_gone

    @contextmanager
    def forwarding_sigterm(self, stop: Callable[[], None]) -> Iterator[None]:
        """Make a SIGTERM to the JVM call `stop`, which may also be called when the block ends.

        Under spark-submit the JVM is the parent process. Its shutdown hook would cancel the query at once, before a
        standby has taken over.
        """
        java, signals = self._view.java, self._view.sun.misc.Signal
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
                _log.warning(
                    "SIGTERM to the JVM will stop routing before a standby has taken over: %s", error
                )
            yield
