"""Many idle edges in one process: `python -m bench.light_edges KAFKA FIRST END`.

Each has the product's own link, status polling and reports, and one subscription, to `site/<node id>`. It reads its
events and its downlink. They share one producer and one consumer, so real edges cost Kafka more.

The output has a line for each edge when it has subscribed, and for each message that it gets.
"""

import asyncio
import sys
import uuid
from collections import defaultdict
from collections.abc import Callable
from contextlib import closing
from typing import Any

import uvloop

from edge.gateway.link.remote import RemoteLink
from edge.gateway.monitoring.remote_status import RemoteStatus
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts import probe_record, subscription_record
from sluicemq.contracts.cluster_version import VERSION
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.link.leases import Heartbeat, Join, LeaseExpired
from sluicemq.contracts.link.port import Log, Result
from sluicemq.contracts.state_record import EDGE
from sluicemq.contracts.subscription_record import SubscriptionRecord
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io import OFFSET_BEGINNING, Message, TopicPartition
from sluicemq.kafka_io.appender import Appender
from sluicemq.kafka_io.clients import new_consumer
from sluicemq.kafka_io.records import record_headers
from sluicemq.telemetry.counters import Counters
from sluicemq.telemetry.node.event_loop import Periodic
from sluicemq.telemetry.node.indicators import Indicators
from sluicemq.telemetry.node.status_reporter import StatusReporter

SUBSCRIBED, DELIVERED, EXPIRED = "SUBSCRIBED", "DELIVERED", "EXPIRED"
_JOINS_PER_SECOND = 25
_HEARTBEAT_SECONDS = 10.0
# A fetch lists all their partitions, so it must not return for each record. An idle edge also fetches twice a second.
_CONSUMER = {"fetch.wait.max.ms": 500, "fetch.min.bytes": 10 << 20}

Take = Callable[[list[Message]], None]


def node_id(number: int) -> str:
    """That of a light edge."""
    return f"site{number}"


def topic_of(node: str) -> str:
    """The MQTT topic to which it subscribes."""
    return f"site/{node}"


class SharedDownlinks:
    """The edges' `Downlinks`."""

    def __init__(self) -> None:
        self._takers: dict[str, Take] = {}

    def follow(self, topic: str, take: Take) -> None:
        """Call it before `read`."""
        self._takers[topic] = take

    async def read(self, kafka: str) -> None:
        """Pass on the topics' records, until it is cancelled."""
        with closing(new_consumer(kafka, _CONSUMER)) as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in self._takers])
            while True:
                by_topic = defaultdict(list)
                for record in await asyncio.to_thread(consumer.consume, 10_000, 0.1):
                    if record.error() is None:
                        by_topic[str(record.topic())].append(record)
                for topic, records in by_topic.items():
                    self._takers[topic](records)


class LightEdge:
    """An edge with the default intervals, and without listeners."""

    def __init__(self, node: str, kafka: str, appender: Appender, downlinks: Any) -> None:
        self._config = GatewayConfig.from_values({"node": node, "kafka": kafka, "role": EDGE})
        self._node, self._incarnation = node, uuid.uuid4().hex
        self._link = RemoteLink(KafkaTopics(), node, self._incarnation, appender, downlinks)
        self._link.listen(LeaseExpired, lambda _: self._report(EXPIRED))
        downlinks.follow(KafkaTopics().downlink(node), self._deliver)

    async def join(self) -> None:
        """Take a lease, subscribe, and begin to report."""
        link, config = self._link, self._config
        link.send(Join(round(1_000 * config.lease), VERSION))
        Periodic(_HEARTBEAT_SECONDS, lambda: link.send(Heartbeat())).start()
        await link.served.wait()
        RemoteStatus(self._node, link, round_trip(config.connection)).start()
        StatusReporter(
            config,
            self._incarnation,
            EDGE,
            Indicators(Counters()),
            append=link.append,
            publish=link.publish,
            stalled_for=lambda: link.stalled_for,
        ).start()
        record = SubscriptionRecord(f"{self._node}-client", topic_of(self._node), self._node)
        key = subscription_record.encode_key(record.client_id, record.filter)
        link.append(Log.SUBSCRIPTIONS, key, subscription_record.encode_value(record), done=self._subscribed)

    def _subscribed(self, result: Result) -> None:
        if result.error is None:
            self._report(SUBSCRIBED)

    def _deliver(self, records: list[Message]) -> None:
        for record in records:
            if not probe_record.is_answer(record_headers(record)):
                self._report(DELIVERED)

    def _report(self, event: str) -> None:
        print(event, self._node, flush=True)  # noqa: T201 - its output


async def _run(kafka: str, numbers: range) -> None:
    appender, downlinks = Appender(kafka), SharedDownlinks()
    edges = [LightEdge(node_id(number), kafka, appender, downlinks) for number in numbers]
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(downlinks.read(kafka))
        for edge in edges:
            tasks.create_task(edge.join())
            await asyncio.sleep(1 / _JOINS_PER_SECOND)


if __name__ == "__main__":
    _, bootstrap, first, end = sys.argv
    uvloop.run(_run(bootstrap, range(int(first), int(end))))
