"""The driver's JVM as a process: its resources, and whether it responds."""

import math
import time

from pyspark.sql import SparkSession

from sluicemq.telemetry.jvm_signals import JVM_ERRORS
from sluicemq.telemetry.spark_job import has_kafka_connector

_ANSWER_SECONDS = 5.0


class Jvm:
    """The JVM behind a session."""

    def __init__(self, spark: SparkSession) -> None:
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

    def broadcast_bytes(self) -> int:
        """The largest table that Spark broadcasts."""
        return int(self._context.conf().getSizeAsBytes("spark.sql.maxBroadcastTableSize", "8g"))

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
