"""The brokers that a fleet connects to: the embedded stack, `sluicemq up` of any checkout, and the peers."""

import random
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from itertools import batched
from pathlib import Path

import psutil

from admin.errors import UsageError
from admin.stack.embedded import Stack, StackOptions, embedded_stack
from admin.stack.ports import LOOPBACK, require_free
from admin.stack.supervisor import Part
from bench.brokers import HIVEMQ, MOSQUITTO, hivemq, mosquitto
from bench.certificates import write_certificates
from bench.credentials import password_file, password_settings
from bench.fleet.links import PREFERRED_SOURCE, Listeners
from bench.fleet.options import Variant
from bench.fleet.passwords import hashes_of, password_of
from bench.processes import name_of
from bench.up import python_of, running_up, wait_for_sink

_GATEWAYS = 2
_FIXED_PORTS = range(12_000, 16_000)
"""Below the ephemeral ports and those of `free_ports`, so that they stay free during a restart."""
_SECONDS_TO_RESTART = 300.0


class FleetBroker(ABC):
    """A broker that can be started again on the same ports and data. The methods block."""

    listeners: Listeners
    """Known once it has started."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._running = ExitStack()

    @abstractmethod
    def start(self) -> None:
        """Start, and wait until it is ready."""

    @abstractmethod
    def processes(self) -> dict[int, str]:
        """The component of each process tree, by the id of its root."""

    def stop(self) -> None:
        """Stop gracefully, if it runs."""
        self._running.close()

    def written_bytes(self) -> int:
        """The size of Kafka's segments and of the store's files; 0 for Mosquitto, which queues in memory."""
        size = 0
        for path in (*self._folder.glob("data/kafka/**/0*.log"), *self._folder.glob("data/valkey/*/*")):
            with suppress(FileNotFoundError):  # compacted meanwhile
                size += path.stat().st_size
        return size

    def restart(self) -> None:
        """Stop everything, and start it again."""
        self.stop()
        self.start()


class StackBroker(FleetBroker):
    """Two gateways and one partition, as `sluicemq up` starts them."""

    def __init__(
        self, folder: Path, variant: Variant, users: Sequence[str], devices: int | None = None
    ) -> None:
        """`users` get credentials if the variant has passwords; `devices` is as for `sluicemq up`."""
        super().__init__(folder)
        ports = _consecutive_ports(3 * _GATEWAYS)
        tcp, websocket, tls = batched(ports, _GATEWAYS, strict=True)
        settings = {"SLUICEMQ_PREFERRED_CLIENTS": PREFERRED_SOURCE}
        authority = None
        if variant.hashing:
            settings |= password_settings(folder, hashes_of(users, variant.hashing))
        if variant.transport == "tls":
            files = write_certificates(folder)
            settings |= {"LISTENER_SSL_ENABLED": "true", "LISTENER_SSL_PEM_CERT": str(files.broker)}
            authority = str(files.authority)
        used = tls if variant.transport == "tls" else tcp
        self.listeners = Listeners(used, variant.transport, authority, bool(variant.hashing))
        self._tls_ports = {f"{LOOPBACK}:{port}": own for port, own in zip(tcp, tls, strict=True)}
        self._options = StackOptions(
            folder / "data",
            gateways=_GATEWAYS,
            port=tcp[0],
            websocket_port=websocket[0],
            default_partitions=1,
            gateway_settings=settings,
            customize=self._with_tls_port,
            devices=devices,
        )
        self.stack: Stack

    def start(self) -> None:
        """Also wait for the sink."""
        self.stack = self._running.enter_context(embedded_stack(self._options))
        self.stack.wait_ready("sink")

    def processes(self) -> dict[int, str]:
        """Nodes of one role are one component."""
        supervisor, roles = self.stack.supervisor, {"gw": "gateway"}
        kinds = {name: name.rstrip("0123456789") for name in supervisor.names}
        return {supervisor.pid(name): roles.get(kind, kind) for name, kind in kinds.items()}

    def kill_node(self) -> None:
        """SIGKILL the last node, and wait until the supervisor has brought it back."""
        node = self.stack.mqtt[-1].node
        self.stack.wait_restarted(node, self.stack.kill(node), _SECONDS_TO_RESTART)

    def kill_router(self) -> None:
        """SIGKILL it; the supervisor brings it back."""
        self.stack.kill("router")

    def _with_tls_port(self, part: Part) -> Part:
        if "--listen" not in part.command:
            return part
        port = self._tls_ports[part.command[part.command.index("--listen") + 1]]
        return replace(part, environment={**part.environment, "LISTENER_SSL_BIND_PORT": str(port)})


class UpBroker(FleetBroker):
    """`sluicemq up` of a checkout without the admin server, over TCP. It can be started only once."""

    def __init__(self, folder: Path, source: Path) -> None:
        super().__init__(folder)
        self._source = source
        self._pid = 0

    def start(self) -> None:
        """Also wait for the sink, whose start would count as the devices' CPU."""
        data = self._folder / "data"
        running = running_up(data, "--no-admin", source=self._source, python=python_of(self._source))
        up = self._running.enter_context(running)
        wait_for_sink(data)
        self._pid = up.pid
        self.listeners = Listeners([address["port"] for address in up.ready["mqtt"]])

    def processes(self) -> dict[int, str]:
        """The supervisor's children."""
        return {child.pid: name_of(child.pid).split()[0] for child in psutil.Process(self._pid).children()}


class MosquittoBroker(FleetBroker):
    """One Mosquitto, which saves its sessions when it stops."""

    def __init__(self, folder: Path, variant: Variant, users: Sequence[str]) -> None:
        """The arguments are as for `StackBroker`."""
        super().__init__(folder)
        lines, authority = ["allow_anonymous true"], None
        if variant.hashing:
            lines = [password_file(folder, {user: password_of(user) for user in users})]
        if variant.transport == "tls":
            files = write_certificates(folder)
            lines += [f"certfile {files.broker}", f"keyfile {files.broker}"]
            authority = str(files.authority)
        [self._port] = _consecutive_ports(1)
        self.listeners = Listeners([self._port], variant.transport, authority, bool(variant.hashing))
        self._access = "\n".join(lines)
        self._pid = 0

    def start(self) -> None:
        """Raises `RuntimeError` if Mosquitto is not installed."""
        running = mosquitto(self._folder, self._access, self._port, saves_sessions=True)
        if (broker := self._running.enter_context(running)) is None:
            raise RuntimeError("Mosquitto is not installed: install it, or give --no-fleet-peer")
        self._pid = broker.pid

    def processes(self) -> dict[int, str]:
        """Its only process."""
        return {self._pid: MOSQUITTO}


class HiveMqBroker(FleetBroker):
    """One HiveMQ CE, for anonymous devices over TCP."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder)
        [self._port] = _consecutive_ports(1)
        self.listeners = Listeners([self._port])
        self._pid = 0

    def start(self) -> None:
        """The first start downloads it."""
        self._pid = self._running.enter_context(hivemq(self._folder, self._port)).pid

    def processes(self) -> dict[int, str]:
        """Its only process."""
        return {self._pid: HIVEMQ}


def _consecutive_ports(count: int) -> list[int]:
    for first in random.sample(_FIXED_PORTS, 100):  # nosec B311
        try:
            for port in range(first, first + count):
                require_free(LOOPBACK, port)
        except UsageError:
            continue
        return list(range(first, first + count))
    raise RuntimeError(
        f"no {count} consecutive ports from {_FIXED_PORTS.start} on are free: stop other servers"
    )
