"""Prunes pending routes behind a fence (docs/adr/0002).

A silent router may resume at any time with an old table. So a route is dropped only after every partition of
`tbmq.msg.all` has a fence that stops tables without it. Every publish that lacks the route then follows such a fence.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence

from contracts.probe_record import encode_fence_headers
from coordinator.subscriptions.pending_routes import PendingRoutes
from kafkaio import KafkaError, Message
from kafkaio.appender import Appender
from sluicemq.formats.message_table import PROBE_KEY

log = logging.getLogger(__name__)


class RoutePruner:
    """Has at most one fence in flight."""

    def __init__(self, topic: str, source_partitions: int, appender: Appender, routes: PendingRoutes) -> None:
        self._topic, self._partitions = topic, source_partitions
        self._appender, self._routes = appender, routes
        self._is_writing = False

    def request(self, versions: Sequence[int]) -> None:
        """Try to prune the routes before these offsets of the subscription log. The caller retries."""
        required = [self._routes.prunable(*entry) for entry in enumerate(versions)]
        if self._is_writing or not any(required):
            return
        self._is_writing = True
        reports: list[KafkaError | None] = []

        def written(error: KafkaError | None, _record: Message) -> None:
            reports.append(error)
            if len(reports) < self._partitions:
                return
            self._is_writing = False
            if errors := [report for report in reports if report is not None]:
                log.warning(
                    "Kafka rejected a fence; routes stay pending until a retry succeeds: %s", errors[0]
                )
                return
            for table_partition, version in enumerate(required):
                self._routes.prune(table_partition, version)

        headers = encode_fence_headers(required)
        for partition in range(self._partitions):
            self._appender.enqueue(self._topic, None, PROBE_KEY.encode(), headers, written, partition)
