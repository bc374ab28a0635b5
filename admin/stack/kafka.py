"""The embedded Kafka: one broker in KRaft mode, in one small JVM, on the loopback address.

Its data survives restarts, including `kill -9` and a change of ports. What a power cut
must not lose is synced by the settings of its topics (`sluicemq.contracts.syncing`).
"""

import base64
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from admin.durable_files import sync_folder
from admin.errors import PartError
from admin.stack.class_sharing import read_archive, use_archive
from admin.stack.jars import broker_jars
from admin.stack.java import LEAN_MEMORY, find_java
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor

STARTED = "KAFKA STARTED"
"""Printed when the broker accepts clients; log4j2.properties derives it from Kafka's last start-up log line."""
SECONDS_TO_START = 90.0
"""A start takes about 3 s, but log recovery after a crash may read gigabytes."""

HEAP_MIB = 384
"""Keeps the whole stack under 2 GiB. Kafka holds records in the page cache but per-topic state on the heap, so
thousands of APPLICATION topics need more.
"""
_LARGE_HEAP_MIB = 1_024
"""From here on, a heap is collected as Kafka's own scripts do it. A serial collection takes a second for 500 MiB."""
_JAVA = ("-Xss512k", "-XX:MaxMetaspaceSize=128m", "-XX:ReservedCodeCacheSize=64m")
_SMALL_HEAP = (
    "-Xms64m",
    "-Xmn32m",  # the JVM fills whatever young generation it gets
    *LEAN_MEMORY,
    "-XX:+UseSerialGC",
)

_PROPERTIES = """\
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@{host}:{controller_port}
listeners=PLAINTEXT://{host}:{port},CONTROLLER://{host}:{controller_port}
advertised.listeners=PLAINTEXT://{host}:{port}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
log.dirs={log_dir}
# Topics must be created explicitly, with their required settings.
auto.create.topics.enable=false
# One broker: no replication and no rebalance delay.
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
# A killed broker can register again only after its old session expires (9 s by default).
broker.session.timeout.ms=3000
broker.heartbeat.interval.ms=500
# After a crash the broker starts loading its groups, loses leadership, regains it and loads them again. Kafka takes
# a late end of the first load for that of the second, which can disable the groups. Small reads end the first in time.
offsets.load.buffer.size=4096
# Readers wait for the open transaction of a killed gateway until the broker notices its timeout.
transaction.abort.timed.out.transaction.cleanup.interval.ms=500
# Fifty partitions of the offsets topic are for many brokers; each costs files and start-up time.
offsets.topic.num.partitions=4
transaction.state.log.num.partitions=2
share.coordinator.state.topic.num.partitions=2
# Kafka's own topics would each keep segments of 100 MiB.
offsets.topic.segment.bytes=16777216
transaction.state.log.segment.bytes=16777216
# A full disk gets its space back sooner than after the default of five minutes.
log.retention.check.interval.ms=30000
# The cleaner's default buffer, 128 MiB, would be a third of this heap.
log.cleaner.dedupe.buffer.size=16777216
# Requests are small, so this keeps the request queue well below the heap size.
queued.max.requests=200
num.network.threads=2
num.io.threads=4
"""
_OF_KRAFT = ("process.roles", "controller.", "listener", "broker.")


@dataclass(frozen=True)
class KafkaBroker:
    """An embedded broker's configuration."""

    data: Path
    """Its own folder: `kafka.properties` and `log/`."""
    port: int
    controller_port: int
    heap_mib: int = HEAP_MIB
    zookeeper: str | None = None
    """A server's address, to run Kafka 3 without KRaft; only for tests."""

    @property
    def bootstrap(self) -> str:
        """The address for clients, HOST:PORT."""
        return f"{LOOPBACK}:{self.port}"

    def prepare(self, stop_timeout: float = 15.0) -> Part:
        """Write the settings, format new storage, and describe the broker's process.

        Args:
            stop_timeout: Seconds between SIGTERM and SIGKILL.

        Raises:
            PartError: The storage could not be formatted.
            AdminError: Java is missing, or the jars could not be downloaded.
        """
        self.data.mkdir(parents=True, exist_ok=True)
        self._properties.write_text(self._settings())
        # The marker is written last, so that an interrupted format is repeated.
        formatted = self.data / "formatted"
        if not formatted.exists() and self.zookeeper is None:
            self._format()
            sync_folder(self.data)  # Kafka does not sync its bootstrap.checkpoint
            formatted.touch()
        command = broker_command(self._properties, self.heap_mib)
        return Part("kafka", command, milestones=(STARTED,), stop_timeout=stop_timeout)

    @property
    def _properties(self) -> Path:
        return self.data / "kafka.properties"

    def _settings(self) -> str:
        log_dir = (self.data / "log").absolute()
        text = _PROPERTIES.format(
            host=LOOPBACK, port=self.port, controller_port=self.controller_port, log_dir=log_dir
        )
        if self.zookeeper is None:
            return text
        kept = [line for line in text.splitlines() if not line.startswith(_OF_KRAFT)]
        # A killed broker can register again only after its session has expired.
        added = [f"zookeeper.connect={self.zookeeper}", "zookeeper.session.timeout.ms=1500"]
        added += ["zookeeper.connection.timeout.ms=60000", f"listeners=PLAINTEXT://{self.bootstrap}"]
        return "\n".join([*kept, *added])

    def _format(self) -> None:
        command = [*storage_command(self._properties), "--ignore-formatted", "--cluster-id", _cluster_id()]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            output = (done.stdout + done.stderr).strip().splitlines()[-1:]
            raise PartError(f"Kafka's storage in {self.data} could not be formatted ({' '.join(output)}).")


def broker_command(properties: Path, heap_mib: int, *java_options: str) -> list[str]:
    """The command that runs a broker from the cached jars."""
    collector = _SMALL_HEAP if heap_mib < _LARGE_HEAP_MIB else (f"-Xms{heap_mib}m", "-XX:+UseG1GC")
    options = (f"-Xmx{heap_mib}m", *_JAVA, *collector, *use_archive("kafka", broker_jars()), *java_options)
    return [*java_command(*options), "kafka.Kafka", str(properties)]


def storage_command(properties: Path) -> list[str]:
    """The command that formats a broker's storage; append `--cluster-id`."""
    java = java_command(
        "-Xmx128m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", *read_archive("kafka", broker_jars())
    )
    return [*java, "kafka.tools.StorageTool", "format", "--config", str(properties)]


def java_command(*options: str) -> list[str]:
    """The command that runs a class of the broker's jars; append its name."""
    logging = f"-Dlog4j2.configurationFile={Path(__file__).with_name('log4j2.properties')}"
    return [find_java(), *options, logging, "-cp", ":".join(map(str, broker_jars()))]


def _cluster_id() -> str:
    """A new id in the form that Kafka wants: 16 random bytes in URL-safe base64, without padding."""
    cluster = base64.urlsafe_b64encode(uuid.uuid4().bytes).decode().rstrip("=")
    return _cluster_id() if cluster.startswith("-") else cluster  # It would read as an option.


@contextmanager
def running_kafka(data: Path, stop_timeout: float = 15.0) -> Iterator[tuple[KafkaBroker, Supervisor]]:
    """Start one supervised broker on free ports, and stop it when the block exits."""
    port, controller_port = free_ports(2)
    broker = KafkaBroker(data, port, controller_port)
    part = broker.prepare(stop_timeout)
    with Supervisor(data / "logs") as supervisor:
        supervisor.start(part)
        supervisor.wait_for("kafka", STARTED, SECONDS_TO_START)
        yield broker, supervisor


def stored_partitions(data: Path, topic: str) -> int:
    """A topic's partition count in a broker's folder, which may be stopped; 0 if it has no such topic."""
    folders = (data / "log").glob(f"{topic}-*")
    return sum(folder.name.removeprefix(f"{topic}-").isdecimal() for folder in folders)
