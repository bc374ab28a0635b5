"""What the router needs from Spark: the Kafka connector, and a task slot for each partition."""

import logging
import math
import time
from collections.abc import Callable
from dataclasses import dataclass

from routing.errors import RouterFailedError
from routing.supervision.jvm import Jvm
from sluicemq.routes.errors import RouteTableError
from sluicemq.telemetry.spark_job import NO_CONNECTOR

EXECUTOR_SECONDS = 60.0
"""How long a cluster may take to provide executors before their lack is reported."""

_log = logging.getLogger(__name__)


@dataclass
class Requirements:
    """Checked again and again, because a cluster's executors come and go."""

    jvm: Jvm
    topic: str
    count_partitions: Callable[[], int]
    queries: int
    """How many real-time queries run at once. Each of their tasks keeps its slot."""
    clock: Callable[[], float] = time.monotonic
    _partitions: int = 0
    _short_since: float = math.inf
    _logged: str | None = None

    def check(self) -> str | None:
        """Return a shortage of task slots with its remedy, and log it once.

        Raises:
            RouterFailedError: This process can never route all partitions.
        """
        if not self.jvm.has_kafka_connector:
            raise RouterFailedError(NO_CONNECTOR)
        try:
            self._partitions = self._partitions or self.count_partitions()
        except RouteTableError:
            return None
        partitions = self._partitions
        slots = self.jvm.task_slots()
        needed = self.queries * partitions
        if slots >= needed:
            self._short_since = math.inf
            self._logged = None
            return None
        advised = needed + 4  # for the readers of the route table
        remedy = (
            f"start it with --master 'local[{advised}]'"
            if self.jvm.is_local
            else f"give its executors {advised} cores in all (docs/sizing.md)"
        )
        effect = "some messages are not routed" if slots < partitions else "rollovers cannot complete"
        shortage = (
            f"Spark has too few task slots, {slots} for the {partitions} partitions of {self.topic},"
            f" so {effect}: {remedy}"
        )
        if self.jvm.is_local and slots < partitions:
            raise RouterFailedError(shortage)
        self._short_since = min(self._short_since, self.clock())
        if not self.jvm.is_local and self.clock() - self._short_since < EXECUTOR_SECONDS:
            return None
        if shortage != self._logged:
            self._logged = shortage
            _log.error("%s", shortage)
        return shortage
