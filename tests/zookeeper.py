"""A ZooKeeper server on loopback, from the jars of Kafka 3."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from admin.errors import UsageError
from admin.stack.jars import KAFKA_VERSION_VARIABLE, kafka_version
from admin.stack.kafka import java_command
from admin.stack.ports import LOOPBACK, free_ports
from admin.stack.supervisor import Part, Supervisor

_MAIN = "org.apache.zookeeper.server.ZooKeeperServerMain"


@contextmanager
def running_zookeeper(folder: Path) -> Iterator[str]:
    """Yields its address at once: a broker waits for it."""
    if not kafka_version().startswith("3."):
        raise UsageError(
            f"Kafka {kafka_version()} has no ZooKeeper mode: set {KAFKA_VERSION_VARIABLE} to a 3.x."
        )
    [port] = free_ports(1)
    folder.mkdir(parents=True)
    settings = [f"dataDir={folder}", f"clientPortAddress={LOOPBACK}", f"clientPort={port}", "tickTime=500"]
    (file := folder / "zookeeper.properties").write_text("\n".join([*settings, "admin.enableServer=false"]))
    with Supervisor(folder / "logs") as supervisor:
        supervisor.start(
            Part("zookeeper", [*java_command("-Xmx128m", "-XX:+UseSerialGC"), _MAIN, str(file)], ())
        )
        yield f"{LOOPBACK}:{port}"
