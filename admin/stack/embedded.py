"""The whole broker on one machine, for `sluicemq up`, the demo, tests and benchmarks.

Kafka, the store, the router, the gateways, the sinks, the admin server and an optional Spark cluster run as supervised
processes. An existing Kafka cluster can replace the embedded broker.
"""

import os
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

from admin.errors import PartError, UsageError
from admin.kafka_errors import admin_errors
from admin.stack import administration, gateway, integrations, kafka, router, sink, spark_cluster, valkey
from admin.stack.administration import Administration, administration_at
from admin.stack.data_folder import DataFolder, locked_data_folder
from admin.stack.disk_space import make_room
from admin.stack.gateway import MqttAddress, coordinator_part, gateway_addresses, gateway_part, node_ids
from admin.stack.heaps import PACKET_VARIABLE, packet_limit, router_heap
from admin.stack.integrations import StackIntegrations, forget_removed, preferring_worker
from admin.stack.jars import ensure_jars, login_environment
from admin.stack.java import find_java
from admin.stack.kafka import HEAP_MIB, KafkaBroker
from admin.stack.metrics import MetricsPorts
from admin.stack.ports import LOOPBACK, free_ports, require_free
from admin.stack.router import has_role, router_names, router_part, slots_for
from admin.stack.sink import Sinks, check_stores, sink_part
from admin.stack.sink_announcement import announce_sinks
from admin.stack.spark_cluster import SparkCluster
from admin.stack.stack_kafka import StackKafka
from admin.stack.stack_settings import record_settings
from admin.stack.stack_upgrade import upgrade_stack
from admin.stack.supervisor import Part, Supervisor
from admin.stack.valkey import ValkeyServer
from admin.stack.wheel import build_wheel
from admin.topic_audit import DEFAULT_PARTITIONS
from admin.upgrade.context import Stores
from admin.upgrade.data_folder import add_binding
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.contracts.sharing import Sharing
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.topics import configured_overrides
from sluicemq.telemetry.disk_reserve import FOLDER_VARIABLE, RESERVE_VARIABLE

_READY_MILESTONES = {
    "kafka": kafka.STARTED,
    "valkey": valkey.STARTED,
    "sink": sink.STARTED,
    "admin": administration.STARTED,
    integrations.WORKER: integrations.STARTED,
    integrations.KAFKA_JOB: integrations.STARTED,
    "spark-master": spark_cluster.MASTER_STARTED,
}
_READY_MILESTONE_OF_GATEWAY = gateway.ROUTED
_ROLE_POLL_SECONDS = 0.25


@dataclass(frozen=True)
class StackOptions:
    """The configuration of a stack."""

    data: Path
    gateways: int = 2
    host: str = LOOPBACK
    port: int = 0
    """The first of the gateways' consecutive TCP ports; 0 picks free ones."""
    websocket_port: int = 0
    """The same for MQTT over WebSocket."""
    kafka_port: int = 0
    """0 picks a free port."""
    kafka_heap: int = HEAP_MIB
    """Kafka's heap in MiB."""
    partitions: int | None = None
    """Partitions of `tbmq.msg.all`; None: the existing count, or else `default_partitions`."""
    batch_seconds: int | None = None
    """Length of the router's batches; None leaves it to the router."""
    persistence: bool = True
    """Whether to run the session store and its sink, which persistent sessions need."""
    store: str | None = None
    """The session store's URL; None: an embedded Valkey server."""
    archive: str | None = None
    """Path or Spark-supported URI of the message archive; None disables it."""
    archive_format: ArchiveFormat = ArchiveFormat.PARQUET
    archive_filters: tuple[str, ...] = field(default=(), kw_only=True)
    """The MQTT filters of the messages to archive; empty for all."""
    archive_keep_days: int | None = field(default=None, kw_only=True)
    """None keeps archived messages forever."""
    message_store: str | None = None
    """The message store's URL; None disables it."""
    message_store_filters: tuple[str, ...] = field(default=(), kw_only=True)
    """The MQTT filters of the messages to store; empty for all except `$SYS`."""
    statistics: bool = False
    """Whether to store gateway statistics in SQL."""
    statistics_store: str | None = None
    """The statistics store's URL; None: an SQLite file in the data folder."""
    gateway_settings: Mapping[str, str] = field(default_factory=dict)
    """Extra gateway settings, by environment variable (docs/configuration.md)."""
    administration: bool = False
    """Whether to run the web console and HTTP API."""
    administration_port: int = 0
    """0 picks a free port."""
    database: str | None = None
    """The identity database's URL; None: an SQLite file in the data folder if `administration` is set."""
    spark_workers: int = 0
    """Workers of a Spark standalone cluster for the router and sinks; 0 runs them in local mode."""
    kafka: KafkaConnection | None = None
    """An existing cluster, from `KafkaConnection.load`; None: an embedded broker."""
    topic_prefix: str = DEFAULT_PREFIX
    topic_overrides: TopicOverrides | None = None
    """None: those of `SLUICEMQ_TOPIC_CONFIG`."""
    default_partitions: int = DEFAULT_PARTITIONS
    ordering_rules: OrderingRules | None = None
    """None: what the folder or cluster has, else the Sparkplug B rule."""
    edges: int = 0
    """Gateways in the edge role. They follow the combined ones in `Stack.mqtt`, and so do their ports."""
    coordinators: int = 0
    """Coordinators besides those inside the combined gateways."""
    routers: int = 1
    """One is active, and the others are standbys."""
    customize: Callable[[Part], Part] = lambda part: part
    """Adjusts the command or environment of each SluiceMQ process before its first start."""
    router_options: tuple[str, ...] = ()
    """More options of routing/job.py, such as `--hooks`."""
    router_heap: int | None = field(default=None, kw_only=True)
    """Each router's heap in MiB; None for what the devices, the packet limit and the partitions need."""
    devices: int | None = field(default=None, kw_only=True)
    """How many devices to size the routers for."""
    sharing: Sharing | None = field(default=None, kw_only=True)
    """Replaces the cluster's limits for lists of recipients, so that a test meets lists with few clients."""
    client_partitions: int | None = field(default=None, kw_only=True)
    """The partitions of a new cluster's session topics and `tbmq.msg.persisted`.

    Each costs CPU, so `devices` does not raise it.
    """
    disk_reserve: int = field(default=0, kw_only=True)
    """MiB to keep free on the data folder's disk (`sluicemq.telemetry.disk_reserve`)."""
    integrations: Path | None = None
    """An integrations file. The stack is ready once each integration has made its first attempt."""
    always_runs_kafka_integrations: bool = field(default=False, kw_only=True)
    """Whether they also run in a stack without gateways."""
    zookeeper: str | None = None
    """As for `KafkaBroker`."""


@dataclass(frozen=True)
class Stack:
    """A running stack, with components named `kafka`, `valkey`, `router`, `sink`, `gw1`, `edge1`, `coordinator1` etc.

    A Spark cluster adds `spark-master`, `spark-worker1` and so on. Bridges and webhooks add `integrations`, and Kafka
    integrations `kafka-integrations`.
    """

    mqtt: list[MqttAddress]
    kafka: str
    """Bootstrap servers."""
    data: Path
    supervisor: Supervisor
    store: str | None = None
    """The store's URL; None without persistence."""
    statistics: str | None = None
    """The statistics store's URL; None if it is disabled."""
    metrics: Mapping[str, str] = field(default_factory=dict)
    """Metrics URLs by component. The same servers provide `/health/ready`."""
    administration: Administration | None = None
    """The admin server, which may still be starting: use `wait_ready("admin")`."""
    topics: KafkaTopics = field(default_factory=KafkaTopics)
    existing_kafka: KafkaConnection | None = None
    """The cluster, if it is not embedded; then there is no part `kafka`."""

    @property
    def connection(self) -> KafkaConnection:
        """How to reach the stack's Kafka."""
        return self.existing_kafka or KafkaConnection(self.kafka)

    @property
    def routers(self) -> list[str]:
        """The routers' part names: `router`, `router2` and so on."""
        return [name for name in self.supervisor.names if name.startswith("router")]

    def active_router(self, seconds: float = 60.0) -> str:
        """Wait until exactly one responsive router is active, and return its name.

        Raises:
            PartError: The time ran out.
        """
        deadline = time.monotonic() + seconds
        while len(active := self.routers_in_role("active")) != 1:
            if time.monotonic() > deadline:
                raise PartError(
                    f"{len(active)} routers are active after {seconds:.0f} s: see {self.supervisor.logs}."
                )
            time.sleep(_ROLE_POLL_SECONDS)
        return active[0]

    def routers_in_role(self, role: str) -> list[str]:
        """The responsive routers that are `active` or `standby` now."""
        return [name for name in self.routers if has_role(self.metrics[name], role)]

    def stop_standbys(self) -> None:
        """Stop every router but the active one, which then has no handover to wait for when it stops."""
        if len(self.routers) > 1:
            for name in set(self.routers).difference(self.routers_in_role("active")):
                self.supervisor.stop_part(name)

    def stop_data_path(self) -> None:
        """Stop all that writes messages, and the router last. The sinks can then store everything."""
        self.stop_standbys()
        names = self.supervisor.names
        others = [name for name in names[names.index("router") :] if name not in ("sink", *self.routers)]
        for name in (*reversed(others), *self.routers):
            self.supervisor.stop_part(name)

    def pid(self, part: str) -> int:
        """A component's process id. For `router` it is the JVM, the parent of the job's Python process."""
        return self.supervisor.pid(part)

    def kill(self, part: str) -> int:
        """SIGKILL a component, which the supervisor restarts. Return the count to pass to `wait_restarted`."""
        restarts = self.supervisor.restarts(part)
        os.kill(self.pid(part), signal.SIGKILL)
        return restarts

    def terminate(self, part: str) -> int:
        """Like `kill`, but send SIGTERM to the component's process group."""
        restarts = self.supervisor.restarts(part)
        self.supervisor.signal(part, signal.SIGTERM)
        return restarts

    def pause(self, part: str) -> None:
        """Send SIGSTOP to a component's process group."""
        self.supervisor.signal(part, signal.SIGSTOP)

    def resume(self, part: str) -> None:
        """Send SIGCONT to a component's process group."""
        self.supervisor.signal(part, signal.SIGCONT)

    def restarts(self, part: str) -> int:
        """A component's restart count."""
        return self.supervisor.restarts(part)

    def wait_restarted(self, part: str, restarts: int, seconds: float = 120.0) -> None:
        """Wait until a component's restart count exceeds `restarts` and it is ready again.

        Raises:
            PartError: The wait timed out.
        """
        self.supervisor.wait_for_restart(part, restarts, _ready_milestone(part), seconds)

    def wait_ready(self, part: str, seconds: float = 120.0) -> None:
        """Wait until a component's current process is ready.

        Raises:
            PartError: The wait timed out, or the component keeps crashing.
        """
        self.supervisor.wait_for(part, _ready_milestone(part), seconds)


def _ready_milestone(part: str) -> str:
    if part.startswith("spark-worker"):
        return spark_cluster.WORKER_STARTED
    if part.startswith("router"):
        return router.STARTED
    if part.startswith("coordinator"):
        return gateway.COORDINATING
    return _READY_MILESTONES.get(part, _READY_MILESTONE_OF_GATEWAY)


@contextmanager
def embedded_stack(
    options: StackOptions, on_event: Callable[[str], None] = lambda _event: None
) -> Iterator[Stack]:
    """Start a stack and wait until it is ready. Stop all its processes when the block exits; the data remains.

    Options are validated as far as possible before any process starts.

    Args:
        options: The stack's configuration.
        on_event: Called with one line for each start-up step and each restart.

    Raises:
        UsageError: The data folder or the store cannot be used, or a port is in use.
        ConfigurationError: The integrations file is invalid.
        AdminError: The folder is in use, Java or the jars are missing, or a component did not start.
    """
    if options.edges and not (options.gateways or options.coordinators):
        raise UsageError("Edges need a coordinator: give at least 1 for --gateways or --coordinators.")
    if options.routers < 1:
        raise UsageError("Nothing would route messages: give at least 1 for --routers.")
    integrated = StackIntegrations(options.integrations) if options.integrations else None
    with locked_data_folder(options.data) as data:
        mqtt = gateway_addresses(
            options.gateways, options.host, options.port, options.websocket_port, options.edges
        )
        find_java()
        ensure_jars()
        broker, stack_kafka = _kafka(options, data)
        if options.disk_reserve:
            make_room(data, options.disk_reserve, stack_kafka.overrides, on_event)
        add_binding(data.path)
        stack_kafka.claim(data)
        own_store = None
        if options.persistence and options.store is None:
            own_store = ValkeyServer(data.valkey, *free_ports(1))
        sinks = _sinks(options, data, own_store)
        administered = _administration(options, data)
        if url := (administered.database if administered else options.database):
            database = {"SLUICEMQ_DATABASE": url}
            options = replace(options, gateway_settings=database | dict(options.gateway_settings))
        bootstrap = stack_kafka.connection.bootstrap
        # A stack without gateways is for an exact backup, during which nothing may publish.
        has_integrations = bool(mqtt) or options.always_runs_kafka_integrations
        integration_parts = integrated.parts(data, bootstrap, mqtt) if integrated and has_integrations else []
        jobs = [
            *router_names(options.routers),
            *(["sink"] if sinks else []),
            *(["admin"] if administered else []),
            *(part.name for part in integration_parts),
        ]
        metrics = MetricsPorts(
            [*(address.node for address in mqtt), *node_ids("coordinator", options.coordinators), *jobs]
        )
        if broker is None:
            partitions = _prepare_topics(stack_kafka, options, options.partitions, on_event)
        else:  # The router needs the count for its task slots, and starts before the broker can answer.
            stored = kafka.stored_partitions(broker.data, stack_kafka.topics.publishes)
            partitions = options.partitions or stored or options.default_partitions
        with Supervisor(data.logs, [data.lock], on_event) as supervisor:
            launcher = _Launcher(supervisor, options, data, stack_kafka, partitions, metrics, on_event)
            if own_store:
                supervisor.start(own_store.prepare())
            cluster = launcher.start_spark_cluster(sinks) if options.spark_workers else None
            launcher.start_data_path(broker, mqtt, sinks.store, cluster)
            if data.integrations.exists():
                forget_removed(stack_kafka, integrated.names if integrated else ())
            launcher.start_integrations(integration_parts)
            if administered:
                launcher.start(administered.part(bootstrap, sinks.urls))
            announce_sinks(
                stack_kafka.connection, stack_kafka.topics.states, sinks, forget_others=broker is not None
            )
            if sinks:
                # Start the sinks last and do not wait: clients work without them, and their start is CPU-heavy.
                launcher.start(
                    sink_part(data, bootstrap, sinks, cluster=cluster, packet_bytes=_max_packet_size(options))
                )
            stack = Stack(
                mqtt,
                bootstrap,
                data.path,
                supervisor,
                sinks.store,
                sinks.statistics,
                metrics.urls,
                administered,
                stack_kafka.topics,
                options.kafka,
            )
            try:
                yield stack
            finally:
                stack.stop_data_path()


def _kafka(options: StackOptions, data: DataFolder) -> tuple[KafkaBroker | None, StackKafka]:
    """The broker to start, if any, and the Kafka that the parts use."""
    topics = KafkaTopics(options.topic_prefix)
    with admin_errors():
        overrides = options.topic_overrides or configured_overrides()
    if options.kafka is None:
        nodes = node_ids("gw", options.gateways) + node_ids("edge", options.edges)
        overrides = TopicOverrides.beside_broker(nodes) + overrides

    def reached_by(connection: KafkaConnection) -> StackKafka:
        is_embedded = options.kafka is None
        return StackKafka(
            connection,
            topics,
            overrides,
            is_embedded,
            options.default_partitions,
            options.ordering_rules,
            _max_packet_size(options),
            options.client_partitions,
        )

    if options.kafka:
        if options.kafka_port or options.kafka_heap != HEAP_MIB:
            raise UsageError(
                "--kafka-port and --kafka-heap configure the embedded broker: omit them with --kafka."
            )
        return None, reached_by(options.kafka)
    port, controller_port = free_ports(2)
    if options.kafka_port:
        port = options.kafka_port
        require_free(LOOPBACK, port, "--kafka-port")
    broker = KafkaBroker(data.kafka, port, controller_port, options.kafka_heap, zookeeper=options.zookeeper)
    return broker, reached_by(KafkaConnection(broker.bootstrap))


def _prepare_topics(
    cluster: StackKafka, options: StackOptions, partitions: int | None, on_event: Callable[[str], None]
) -> int:
    nodes = node_ids("gw", options.gateways) + node_ids("coordinator", options.coordinators)
    return cluster.prepare_topics(nodes, partitions, on_event, node_ids("edge", options.edges))


def _max_packet_size(options: StackOptions) -> int:
    return packet_limit(options.gateway_settings.get(PACKET_VARIABLE))


def _administration(options: StackOptions, data: DataFolder) -> Administration | None:
    if not options.administration:
        return None
    database = options.database or data.identity
    return administration_at(options.host, options.administration_port, database)


def _sinks(options: StackOptions, data: DataFolder, own_store: ValkeyServer | None) -> Sinks:
    """The sinks to run; raises UsageError if a store is unusable."""
    check_stores(options.store, options.message_store, options.statistics_store)
    return Sinks(
        own_store.url if own_store else options.store,
        options.archive,
        options.archive_format,
        options.message_store,
        (options.statistics_store or data.statistics) if options.statistics else None,
        options.archive_filters,
        options.archive_keep_days,
        options.message_store_filters,
    )


@dataclass(frozen=True)
class _Launcher:
    """Starts the parts in the order of their dependencies."""

    supervisor: Supervisor
    options: StackOptions
    data: DataFolder
    kafka: StackKafka
    partitions: int
    metrics: MetricsPorts
    on_event: Callable[[str], None]

    def start(self, part: Part) -> None:
        """Start a part that uses Kafka and serves metrics."""
        if mib := self.options.disk_reserve:
            reserve = {FOLDER_VARIABLE: str(self.data.path), RESERVE_VARIABLE: str(mib)}
            part = replace(part, environment={**part.environment, **reserve})
        self.supervisor.start(self.options.customize(self.metrics.observed(self.kafka.attach(part))))

    def start_spark_cluster(self, sinks: Sinks) -> SparkCluster:
        # Each worker could carry everything, so that one is enough while another is down.
        cores = self.options.routers * slots_for(self.partitions) + sinks.slots
        wheel = build_wheel(self.data.path / "wheel")
        cluster = SparkCluster(self.data.spark, free_ports(1)[0], wheel, self.options.spark_workers, cores)
        self.supervisor.start(cluster.master())
        for number in range(1, cluster.workers + 1):
            worker = cluster.worker(number)
            environment = {**worker.environment, **login_environment(self.kafka.connection)}
            self.supervisor.start(replace(worker, environment=environment))
        self.supervisor.wait_for("spark-master", spark_cluster.MASTER_STARTED, spark_cluster.SECONDS_TO_START)
        return cluster

    def start_data_path(
        self,
        broker: KafkaBroker | None,
        mqtt: list[MqttAddress],
        store: str | None,
        cluster: SparkCluster | None,
    ) -> None:
        """Start the broker, upgrade its data, start the router and the gateways, and wait until messages are routed."""
        supervisor = self.supervisor
        options = self.options
        bootstrap = self.kafka.connection.bootstrap
        began_at = time.monotonic()

        def report(what: str) -> None:
            self.on_event(f"{what} ({time.monotonic() - began_at:.1f} s)")

        # Both JVMs take seconds to load their classes, so they start together, and the router waits for its topics.
        # It would not wait for an upgrade, or for the limits of `sharing`.
        starts_router_early = broker is not None and self.data.is_current and options.sharing is None
        if broker:
            supervisor.start(broker.prepare())
        if starts_router_early:
            self._start_router("router", cluster)
        if broker:
            supervisor.wait_for("kafka", kafka.STARTED, kafka.SECONDS_TO_START)
            _prepare_topics(self.kafka, options, self.partitions, self.on_event)
        report(f"Kafka is up on {bootstrap}")
        if store is not None and options.store is None:
            supervisor.wait_for("valkey", valkey.STARTED, valkey.SECONDS_TO_START)
        self._upgrade(store)
        record_settings(
            self.kafka, self.data, store, options.gateway_settings, self.on_event, options.sharing
        )
        if not starts_router_early:
            self._start_router("router", cluster)
        if (
            "--hooks" in options.router_options
        ):  # until the router announces them, nodes retain what is published
            supervisor.wait_for("router", router.STARTED, router.SECONDS_TO_START)
        self._start_nodes(mqtt, store, report)
        supervisor.wait_for("router", router.STARTED, router.SECONDS_TO_START)
        report("The router is running")
        for address in mqtt:
            supervisor.wait_for(address.node, gateway.ROUTED, gateway.SECONDS_TO_START)
        report("End-to-end routing works")
        for name in router_names(options.routers)[1:]:
            self._start_router(name, cluster)
            supervisor.wait_for(name, router.STARTED, router.SECONDS_TO_START)
            report(f"Standby {name} is ready")

    def start_integrations(self, parts: list[Part]) -> None:
        """Wait for them, because a new integration gets no earlier message."""
        for part in parts:
            self.start(part)
        for part in parts:
            self.supervisor.wait_for(part.name, integrations.STARTED, integrations.SECONDS_TO_START)
            self.on_event(f"Component {part.name} is running; metrics {self.metrics.urls[part.name]}")

    def _upgrade(self, store: str | None) -> None:
        options = self.options
        given = Stores(
            options.topic_prefix,
            options.store,
            options.database,
            options.message_store,
            options.statistics_store,
        )
        valkey_url = store if options.store is None else None
        upgrade_stack(self.kafka, self.data, given, valkey_url, self.on_event)

    def _start_router(self, name: str, cluster: SparkCluster | None) -> None:
        options = self.options
        bootstrap = self.kafka.connection.bootstrap
        job_options = () if options.batch_seconds is None else ("--batch-seconds", str(options.batch_seconds))
        arguments = job_options + options.router_options
        heap = options.router_heap or router_heap(options.devices, _max_packet_size(options), self.partitions)
        part = router_part(self.data, bootstrap, self.partitions, arguments, cluster, name, heap)
        # A starting JVM would take the CPU that the standby needs for its takeover.
        self.start(replace(part, restart_delay=router.SECONDS_TO_TAKE_OVER) if options.routers > 1 else part)

    def _start_nodes(self, mqtt: list[MqttAddress], store: str | None, report: Callable[[str], None]) -> None:
        """Edges start last, so that they stop while a coordinator still serves them."""
        options = self.options
        bootstrap = self.kafka.connection.bootstrap
        coordinators = node_ids("coordinator", options.coordinators)
        for node in coordinators:
            self.start(coordinator_part(node, bootstrap, store, options.gateway_settings))
        settings = options.gateway_settings
        if options.integrations:
            settings = preferring_worker(settings, options.host)
        for index, address in enumerate(mqtt):
            role = "combined" if index < options.gateways else "edge"
            self.start(gateway_part(address, bootstrap, store, settings, role))
        for node in coordinators:
            self.supervisor.wait_for(node, gateway.COORDINATING, gateway.SECONDS_TO_START)
            report(f"Coordinator {node} is running; metrics {self.metrics.urls[node]}")
        for address in mqtt:
            self.supervisor.wait_for(address.node, gateway.LISTENING, gateway.SECONDS_TO_START)
            report(
                f"Gateway {address.node} listens on {address.host}:{address.port}, WebSocket {address.websocket_port};"
                f" metrics {self.metrics.urls[address.node]}"
            )
