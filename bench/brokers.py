"""Brokers to measure: ours and its peers, each as addresses and process ids."""

import getpass
import os
import shutil
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from admin.stack.embedded import Stack
from admin.stack.jars import jars_of
from admin.stack.java import find_java
from admin.stack.ports import LOOPBACK, free_ports
from bench.load.process import ROOT

OURS, MOSQUITTO, NATS, HIVEMQ = "SluiceMQ", "mosquitto", "nats", "HiveMQ CE"
BASELINE = "baseline"
"""SluiceMQ of another commit."""
_SECONDS_TO_START = 20.0
_JVM_SECONDS = 120.0
"""For HiveMQ to start with a fleet's sessions."""
_HIVEMQ_SETTINGS = """<?xml version="1.0"?>
<hivemq>
  <listeners><tcp-listener><port>{port}</port><bind-address>{host}</bind-address></tcp-listener></listeners>
  <mqtt><queued-messages><max-queue-size>1000000</max-queue-size></queued-messages></mqtt>
  <anonymous-usage-statistics><enabled>false</enabled></anonymous-usage-statistics>
</hivemq>
"""
_HIVEMQ_LOGGING = """<configuration>
  <appender name="console" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%d %level %msg%n%ex</pattern></encoder>
  </appender>
  <root level="INFO"><appender-ref ref="console"/></root>
</configuration>
"""


@dataclass(frozen=True)
class Broker:
    """A running broker."""

    name: str
    ports: tuple[int, ...]
    """One per node; each peer has a single node."""
    pid: int
    """The process that serves the first port."""
    processes: dict[str, int] = field(default_factory=dict)
    """Whose CPU seconds to measure."""
    host: str = LOOPBACK

    @property
    def subscribe_port(self) -> int:
        """The last node's port, so that messages cross nodes if there are several."""
        return self.ports[-1]


def broker_of(stack: Stack) -> Broker:
    """Our own broker."""
    processes = {name: stack.pid(name) for name in stack.supervisor.names}
    return Broker(
        OURS, tuple(address.port for address in stack.mqtt), processes[stack.mqtt[0].node], processes
    )


@contextmanager
def mosquitto(
    folder: Path, access: str = "allow_anonymous true", port: int = 0, saves_sessions: bool = False
) -> Iterator[Broker | None]:
    """Run the installed Mosquitto with raised limits; yields None if it is not installed.

    Args:
        folder: Its working files; each concurrent instance needs its own.
        access: Configuration lines for authentication and authorization.
        port: 0 picks a free one.
        saves_sessions: Whether it writes its state into the folder when it stops, and reads it when it starts.
    """
    program = _program("mosquitto")
    if program is None:
        yield None
        return
    port = port or free_ports(1)[0]
    persistence = f"true\npersistence_location {folder}/" if saves_sessions else "false"
    settings = folder / "mosquitto.conf"
    # Started as root, it would switch to a user who cannot read the folder.
    settings.write_text(
        f"user {getpass.getuser()}\nlistener {port} {LOOPBACK}\n{access}\npersistence {persistence}\n"
        "set_tcp_nodelay true\nmax_queued_messages 0\nmax_inflight_messages 0\nlog_type error\n"
    )
    with _running(MOSQUITTO, [program, "-c", str(settings)], port, folder) as broker:
        yield broker


@contextmanager
def nats(folder: Path) -> Iterator[Broker | None]:
    """Run the installed nats-server with its MQTT listener and JetStream on disk; None if it is not installed.

    Version 2.9 speaks only MQTT 3.1.1, without QoS 2 or shared subscriptions.
    """
    program = _program("nats-server")
    if program is None:
        yield None
        return
    port, nats_port = free_ports(2)
    settings = folder / "nats.conf"
    settings.write_text(
        f'server_name: bench\nlisten: "{LOOPBACK}:{nats_port}"\n'
        f'jetstream {{ store_dir: "{folder / NATS}" }}\nmqtt {{ listen: "{LOOPBACK}:{port}" }}\n'
    )
    with _running(NATS, [program, "-c", str(settings)], port, folder) as broker:
        yield broker


@contextmanager
def hivemq(folder: Path, port: int = 0) -> Iterator[Broker]:
    """Run HiveMQ Community Edition with its default file persistence and longer queues, downloading it if needed.

    By default it would listen on all addresses and report usage statistics, so its settings are written first.
    """
    port, home = port or free_ports(1)[0], folder / "hivemq"
    for name in ("conf", "data", "extensions"):
        (home / name).mkdir(parents=True, exist_ok=True)
    (home / "conf/config.xml").write_text(_HIVEMQ_SETTINGS.format(port=port, host=LOOPBACK))
    (home / "conf/logback.xml").write_text(_HIVEMQ_LOGGING)
    jars = jars_of(Path(__file__).with_name("ivy-hivemq.xml"), "hivemq")
    command = [find_java(), "-cp", os.pathsep.join(map(str, jars))]
    command += ["--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", f"-Dhivemq.home={home}"]
    command += [str(Path(__file__).with_name("HiveMq.java")), str(home)]
    with _running(HIVEMQ, command, port, folder, _JVM_SECONDS) as broker:
        yield broker


def is_installed(peer: str) -> bool:
    """Whether a peer's program is installed."""
    return _program(peer) is not None


def _program(name: str) -> str | None:
    return shutil.which(name) or shutil.which(name, path="/usr/sbin:/usr/local/sbin")


@contextmanager
def _running(
    name: str, command: list[str], port: int, folder: Path, seconds: float = _SECONDS_TO_START
) -> Iterator[Broker]:
    """It has `seconds` to start, and a quarter of that to stop."""
    with (folder / f"{name}.log").open("wb") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log, cwd=ROOT)
        try:
            _wait_until_open(name, process, port, seconds)
            yield Broker(name, (port,), process.pid, {name: process.pid})
        finally:
            process.terminate()
            try:
                process.wait(seconds / 4)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


def _wait_until_open(name: str, process: subprocess.Popen[bytes], port: int, seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while True:
        try:
            socket.create_connection((LOOPBACK, port), 1).close()
        except OSError:
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"{name} did not start on port {port}") from None
            time.sleep(0.05)  # the peers have no readiness signal
        else:
            return
