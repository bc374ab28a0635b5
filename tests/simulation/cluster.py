"""Starts the cluster's processes, and starts again each one that ends."""

import asyncio
import logging
import os
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from admin.node import server
from admin.stack.gateway import MqttAddress
from coordinator.config import CoordinatorConfig
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.consumer_groups import intake_group
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.kafka_io.topics import create_topics
from sluicemq.stores import Limits
from sluicemq.telemetry.node import status_reporter
from sluicemq.telemetry.node.observed import Observed
from tests.simulation import store
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.event_loop import EventLoop
from tests.simulation.machine.scheduler import Process, Waiters, scheduler
from tests.simulation.machine.sockets import HOST
from tests.simulation.router import Router
from tests.simulation.sink import Sink

log = logging.getLogger(__name__)

KAFKA = "kafka.invalid:9092"
"""The model ignores addresses. This one would lead nowhere if a real client got it."""
_FIRST_PORT = 2_000
_RESTART_SECONDS = 1.0
_WATCH = Observed.watch


@dataclass
class Layout:
    """What a cluster consists of."""

    gateways: int = 2
    edges: int = 1
    coordinators: int = 0
    partitions: int = 4
    settings: dict[str, Any] = field(default_factory=dict)
    """Of every node, by the names of `GatewayConfig`."""
    node_settings: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    sharing: Sharing = field(default_factory=Sharing)
    stored_limit: int | None = None
    """The user's."""
    cached: int = Limits().cached
    sink_seconds: float = 5.0
    rollover_seconds: float = 10.0
    hooks_file: Path | None = None
    """With statements of hooks.py."""


@dataclass
class Component:
    name: str
    main: Callable[[str, Callable[[], None]], None]
    """Takes Kafka's address, and a function to call once it is ready."""
    process: Process | None = None
    is_ready: bool = False
    starts: int = 0
    restart_seconds: float | None = _RESTART_SECONDS
    """None leaves it stopped."""
    clock_offset: float = 0.0


class Cluster:
    """Create it in the first thread. An interpreter has one at a time."""

    def __init__(self, layout):
        self.layout, self.topics = layout, KafkaTopics()
        self.gateways = [f"gw{number + 1}" for number in range(layout.gateways)]
        self.edges = [f"edge{number + 1}" for number in range(layout.edges)]
        self.coordinators = [f"coordinator{number + 1}" for number in range(layout.coordinators)]
        self.addresses = {
            name: MqttAddress(name, HOST, _FIRST_PORT + 2 * index, _FIRST_PORT + 2 * index + 1)
            for index, name in enumerate((*self.gateways, *self.edges))
        }
        self.crashes = []
        """What has ended by itself, and why."""
        self.indicators = {}
        """Of each node's latest incarnation."""
        self.components = {}
        self._changed = Waiters()
        for name in (*self.coordinators, *self.addresses):
            self.add(name, partial(self._run_node, name))
        self.add("router", self.run_router)
        limits = Limits(layout.stored_limit, cached=layout.cached)
        self.add("sink", lambda kafka, ready: Sink(kafka, limits, layout.sink_seconds).run(ready))
        self._observe_nodes()

    def add(self, name, main):
        self.components[name] = Component(name, main)
        return self.components[name]

    def start(self):
        """Create the topics, start everything, and wait until it is ready."""
        create_topics(KAFKA, self.topics.shared(*[self.layout.partitions] * 6), replication=1)
        settings = SettingsLog(KAFKA, self.topics)
        settings.write_version()
        settings.propose([self.layout.sharing.recorded_by("the simulation")])
        for name in self.components:
            self.launch(name)
        for name in self.components:
            self.wait_ready(name)

    def launch(self, name):
        component = self.components[name]
        process = component.process = Process(name)
        process.clock_offset, component.starts = component.clock_offset, component.starts + 1
        process.on_exit.append(partial(self._ended, component, process))
        # The product keeps some state for each Kafka address, which must not be shared between processes.
        process.start(partial(self._main, component, f"kafka-of-{name}-{process.pid}.invalid:9092"))

    def wait_ready(self, name, seconds=120.0):
        component = self.components[name]
        if not self._changed.wait_for(lambda: component.is_ready, seconds):
            raise TimeoutError(f"{name} is not ready after {seconds:g} s. {' '.join(self.crashes[:1])}")

    def has_started(self):
        """Whether all is ready, and each coordinator has loaded its logs. Until then, an outage of Kafka ends it."""
        members = broker.groups[intake_group(self.topics.prefix)].members.values()
        nodes = {member.client_id.partition(":")[0] for member in members}  # It joins that group last.
        is_ready = all(component.is_ready for component in self.components.values())
        return is_ready and nodes.issuperset((*self.gateways, *self.coordinators))

    def run_router(self, kafka, ready):
        router = scheduler.process.router = Router(
            kafka, self.layout.rollover_seconds, self.layout.hooks_file
        )
        router.run(ready)

    def _main(self, component, kafka):
        try:
            component.main(kafka, partial(self._ready, component))
        except Exception as error:
            self._crash(error)
        os._exit(0)

    def _run_node(self, name, kafka, _ready):
        values = {
            "node": name,
            "kafka": kafka,
            **self.layout.settings,
            **self.layout.node_settings.get(name, {}),
        }
        if name not in self.edges:
            values["store"] = store.URL
        if name in self.coordinators:
            config = CoordinatorConfig.of(values.items())
        else:
            address, role = self.addresses[name], "edge" if name in self.edges else "combined"
            ports = {"port": address.port, "ws_port": address.websocket_port, "ws_enabled": True}
            config = GatewayConfig.from_values({"role": role, **ports, **values})
        EventLoop().run_until_complete(server.serve(config))

    def _observe_nodes(self):
        """A node tells its metrics server when it is ready, and its log why it exits."""

        def watched(observed, indicators):
            _WATCH(observed, indicators)
            self.indicators[scheduler.process.name] = indicators
            self._ready(self.components[scheduler.process.name])

        Observed.watch = watched
        status_reporter.resident_bytes = lambda: (
            100 << 20
        )  # The real size would vary, and with it a record's.
        server.crash = lambda _name, error: self._crash(error)
        server._return_free_memory = partial(asyncio.sleep, 0)
        threading.excepthook = lambda failure: self._crash(failure.exc_value)

    def _ready(self, component):
        component.is_ready = True
        self._changed.notify_all()

    def _crash(self, error):
        log.critical("Exits after a fatal error", exc_info=error)
        if scheduler.process.name not in self.components:
            raise error
        self.crashes.append(f"{scheduler.process.name} exited with {error!r}")
        os._exit(1)

    def _ended(self, component, process):
        if process is not component.process:  # It has a successor already.
            return
        component.is_ready = False
        if component.restart_seconds is not None:
            scheduler.call_later(component.restart_seconds, self.launch, component.name)
