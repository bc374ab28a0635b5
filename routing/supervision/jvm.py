"""The driver's JVM as a process: whether it responds, and the SIGTERM that it receives."""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any

from py4j.protocol import Py4JError  # type: ignore[import-untyped]
from pyspark.sql import SparkSession

from telemetry.spark_job import has_kafka_connector

JVM_ERRORS = (Py4JError, ConnectionError, EOFError)
"""What a call raises when the JVM is gone."""
_ANSWER_SECONDS = 5.0

_log = logging.getLogger(__name__)


class Jvm:
    """The JVM behind a session."""

    def __init__(self, spark: SparkSession) -> None:
        self._view: Any = spark._jvm
        self._context = spark.sparkContext._jsc.sc()
        self._is_stopped = self._context.isStopped
        self._profile = self._context.resourceProfileManager().defaultResourceProfile()
        self.is_local = bool(self._context.isLocal())
        self.has_kafka_connector = has_kafka_connector(spark)
        self.is_gone = False
        self._asked_at = math.inf

    @property
    def is_awaited(self) -> bool:
        """Whether `is_alive` has been waiting for long. A JVM that is short of CPU answers late, but it answers."""
        return time.monotonic() - self._asked_at > _ANSWER_SECONDS

    def heap_mib(self) -> int:
        """The smaller of its heap and that of the executors, which also hold the route table."""
        own = int(self._context.conf().getSizeAsMb("spark.driver.memory", "1g"))
        return own if self.is_local else min(own, int(self._context.executorMemory()))

    def task_slots(self) -> int:
        """How many tasks its present executors can run at once."""
        return int(self._context.maxNumConcurrentTasks(self._profile))

    def is_alive(self) -> bool:
        """Whether the JVM and its SparkContext run; blocks while the JVM is frozen."""
        self._asked_at = time.monotonic()
        try:
            self.is_gone = self._is_stopped()
        except JVM_ERRORS:
            self.is_gone = True
        self._asked_at = math.inf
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
