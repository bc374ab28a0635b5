"""Store and forward: how fast an edge acknowledges without Kafka, and how fast it catches up."""

import asyncio
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

from prometheus_client.parser import text_string_to_metric_families

from admin.stack import gateway
from admin.stack.gateway import MqttAddress, coordinator_part, gateway_part
from admin.stack.kafka import running_kafka
from admin.stack.metrics import MetricsPorts
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Supervisor
from bench.environment import Environment
from bench.figures import Figure, Result, at_least, at_most
from bench.load.ingest import IngestLoad, connected_publishers
from bench.processes import resident_bytes
from bench.relay import KafkaRelay
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics

_TOPICS = KafkaTopics()
_COORDINATOR = "coordinator"
_OFFLINE_TARGET = 5_000.0
_FLAT = 1.1  # the most that memory may grow after the first fifth of the messages
_SAMPLE_SECONDS = 0.2
_TIMEOUT = 600.0  # seconds for any phase


def measure_spool(environment: Environment) -> Result:
    """A million messages into a spool and out of it. There is no router."""
    count, folder = environment.million, environment.folder / "spool"
    with running_kafka(folder) as (broker, supervisor), KafkaRelay(broker.bootstrap) as relay:
        create_topics(broker.bootstrap, _TOPICS.shared(4), replication=1)
        SettingsLog(broker.bootstrap, _TOPICS).write_version()
        supervisor.start(coordinator_part(_COORDINATOR, broker.bootstrap))
        supervisor.wait_for(_COORDINATOR, gateway.COORDINATING, gateway.SECONDS_TO_START)
        with _edge(supervisor.logs, relay.bootstrap, folder / "edge") as edge:
            environment.notify("warming up")
            edge.ingest(count // 20)
            edge.drain()
            with relay.refusing():
                environment.notify("publishing without Kafka")
                small_windows, _ = edge.ingest(count // 50, connections=100, window=2)
                offline, filling = edge.ingest(count)
            environment.notify("draining")
            drained, draining = edge.drain()
        miscounted = abs(_count_published(broker.bootstrap) - edge.acknowledged)
    return Result(
        "spool",
        f"An edge spools {count:,} messages of 256 B at QoS 1, then forwards them",
        [
            Figure("acknowledged offline", offline, "msg/s", at_least(_OFFLINE_TARGET)),
            Figure("the same, 100 clients with 2 in flight each", small_windows, "msg/s"),
            Figure("drained into tbmq.msg.all", drained, "msg/s"),
            _memory("peak memory while spooling", filling),
            _memory("peak memory while draining", draining),
            Figure("difference between acknowledged and forwarded", miscounted, "messages", at_most(0)),
        ],
        details={"MiB while spooling": filling, "MiB while draining": draining},
    )


class _Edge:
    """A running edge. Its measurements return messages per second, and samples of its resident MiB."""

    def __init__(self, address: MqttAddress, pid: int, metrics_url: str) -> None:
        self.acknowledged = 0
        self._address, self._pid, self._metrics = address, pid, urlsplit(metrics_url)

    def ingest(self, count: int, connections: int = 8, window: int = 1_000) -> tuple[float, list[float]]:
        """Publish at least `count` messages."""
        load = IngestLoad(self._address.host, self._address.port, connections=connections, window=window)
        return asyncio.run(asyncio.wait_for(self._ingest(load, count), _TIMEOUT))

    def drain(self) -> tuple[float, list[float]]:
        """Wait until the spool is empty. The time to reconnect does not count."""
        began_at, deadline = time.monotonic(), time.monotonic() + _TIMEOUT
        count, memory = self._spooled(), []
        while left := self._spooled():
            if time.monotonic() > deadline:
                raise RuntimeError(f"{left:,.0f} messages remain in the spool")
            if left == count:
                began_at = time.monotonic()
            else:
                memory.append(self._mebibytes())
            time.sleep(_SAMPLE_SECONDS)
        return count / (time.monotonic() - began_at), [*memory, self._mebibytes()]

    async def _ingest(self, load: IngestLoad, count: int) -> tuple[float, list[float]]:
        publishers, memory = await connected_publishers(load), []
        began_at = time.monotonic()
        for publisher in publishers:
            publisher.begin()
        while sum(publisher.acknowledged for publisher in publishers) < count:
            await asyncio.sleep(_SAMPLE_SECONDS)
            memory.append(self._mebibytes())
        for publisher in publishers:
            publisher.stop()
        for publisher in publishers:
            await publisher.settle()
            publisher.close()
        acknowledged = sum(publisher.acknowledged for publisher in publishers)
        self.acknowledged += acknowledged
        return acknowledged / (time.monotonic() - began_at), memory

    def _mebibytes(self) -> float:
        return resident_bytes(self._pid) / 2**20

    def _spooled(self) -> float:
        with closing(HTTPConnection(self._metrics.netloc, timeout=_TIMEOUT)) as connection:
            connection.request("GET", self._metrics.path)
            families = text_string_to_metric_families(connection.getresponse().read().decode())
        return next(
            family.samples[0].value for family in families if family.name == "sluicemq_gateway_spool_messages"
        )


@contextmanager
def _edge(logs: Path, kafka: str, spool: Path) -> Iterator[_Edge]:
    node, settings = "spooling", {"SLUICEMQ_SPOOL": str(spool)}
    address, metrics = MqttAddress(node, LOOPBACK, *free_ports(1)), MetricsPorts([node])
    with Supervisor(logs) as supervisor:
        supervisor.start(metrics.observed(gateway_part(address, kafka, settings=settings, role="edge")))
        supervisor.wait_for(node, gateway.LISTENING, gateway.SECONDS_TO_START)
        yield _Edge(address, supervisor.pid(node), metrics.urls[node])


def _count_published(kafka: str) -> int:
    offsets = Offsets(kafka)
    reader = RangeReader(kafka)
    return sum(
        (record.key() or b"").startswith(b"bench/")
        for partition, end in offsets.ends(_TOPICS.publishes).items()
        for record in reader.records(_TOPICS.publishes, partition, 0, end)
    )


def _memory(name: str, samples: list[float]) -> Figure:
    early = max(samples[: len(samples) // 5 + 1])
    return Figure(name, max(samples), "MiB", at_most(_FLAT * early), {"in the first fifth": early})
