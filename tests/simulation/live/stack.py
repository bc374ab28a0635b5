"""`embedded_stack` on the simulation: the same `Stack`, without metrics servers and without the admin server."""

import signal
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

from admin.stack.embedded import Stack
from edge.gateway.settings.config import GatewayConfig
from sluicemq.contracts.ordering import DEFAULT_RULES
from sluicemq.kafka_io.ordering import propose_rules
from sluicemq.kafka_io.topics import create_topics
from sluicemq.stores.tables import METADATA
from tests.simulation import store, tenants
from tests.simulation.cluster import KAFKA, Cluster, Layout
from tests.simulation.kafka.broker import broker
from tests.simulation.machine.event_loop import send_signal
from tests.simulation.machine.scheduler import Waiters, scheduler


class Server:
    """Kafka or the store. Neither is a simulated process, and both keep their data."""

    def __init__(self, model, seconds_to_restart):
        self.restarts, self._is_stopped = 0, False
        self._model, self._seconds_to_restart, self._recovered = model, seconds_to_restart, Waiters()

    def signal(self, number):
        if number == signal.SIGSTOP:
            self._model.is_frozen = True
        elif number != signal.SIGCONT:
            self._model.is_down = True
            scheduler.call_later(self._seconds_to_restart, self._restart)
        elif not self._model.is_down:
            self._model.recover()

    def wait_ready(self, seconds):
        assert self._recovered.wait_for(lambda: not self._model.is_down, seconds)

    def stop(self):
        """The next stack needs it, so it is ready at once. `simulated_stack` empties it."""
        self._is_stopped = True
        self._model.recover()

    def _restart(self):
        if self._is_stopped:
            return
        self.restarts += 1
        self._model.recover()
        self._recovered.notify_all()


class Program:
    """A node, the router or the sink."""

    def __init__(self, cluster, name):
        self._cluster, self._component = cluster, cluster.components[name]

    @property
    def restarts(self):
        return self._component.starts - 1

    def signal(self, number):
        process = self._component.process
        if number == signal.SIGSTOP:
            process.freeze()
        elif number == signal.SIGCONT:
            process.resume()
        else:
            send_signal(process, number)

    def wait_ready(self, seconds):
        self._cluster.wait_ready(self._component.name, seconds)

    def stop(self):
        self._component.restart_seconds = None
        self._component.main = lambda _kafka, _ready: None  # A restart may be scheduled already.
        self._component.process.kill()


class Supervisor:
    """What `Stack` needs of one. Each component has a single milestone: it is ready."""

    def __init__(self, cluster):
        self.cluster = cluster
        self._parts = {"kafka": Server(broker, 12.0), "valkey": Server(store.server, 1.5)}
        self._parts |= {name: Program(cluster, name) for name in cluster.components}
        self.names = list(self._parts)

    def restarts(self, name):
        return self._parts[name].restarts

    def signal(self, name, number):
        self._parts[name].signal(number)

    def stop_part(self, name):
        self._parts[name].stop()

    def wait_for(self, name, _milestone, seconds):
        self._parts[name].wait_ready(seconds)

    def wait_for_restart(self, name, restarts, _milestone, seconds):
        deadline = scheduler.now + seconds
        while self.restarts(name) <= restarts:
            assert scheduler.now < deadline, f"{name} has not restarted"
            scheduler.sleep(0.2)
        self._parts[name].wait_ready(seconds)


class SimulatedStack(Stack):
    mount_point = None
    """Of all clients, from the command line."""

    def kill(self, part):
        restarts = self.restarts(part)
        self.supervisor.signal(part, signal.SIGKILL)
        return restarts


@contextmanager
def simulated_stack(options):
    """Afterwards Kafka and the store are empty again."""
    cluster = Cluster(_layout_of(options))
    if SimulatedStack.mount_point:
        settings = cluster.layout.settings
        tenants.mount_clients(lambda _: SimulatedStack.mount_point, settings.get("application_clients"))
        settings |= tenants.AUTHENTICATING
    clients = options.client_partitions or 4
    topics = cluster.topics.shared(
        cluster.layout.partitions, session_partitions=clients, persisted_partitions=clients
    )
    create_topics(KAFKA, topics, replication=1)
    propose_rules(KAFKA, cluster.topics, options.ordering_rules or DEFAULT_RULES)
    cluster.start()
    supervisor = Supervisor(cluster)
    yield SimulatedStack(list(cluster.addresses.values()), KAFKA, options.data, supervisor, store.URL)
    for name in supervisor.names:
        supervisor.stop_part(name)
    scheduler.sleep(1.0)  # Requests that are on their way must not reach the next cluster.
    broker.reset()
    METADATA.drop_all(store.server.engine)
    METADATA.create_all(store.server.engine)
    assert not cluster.crashes


def _layout_of(options):
    names = {setting.variable: name for name, setting in GatewayConfig.settings().items()}
    router_options = dict(pairwise(options.router_options))
    return Layout(
        gateways=options.gateways,
        edges=options.edges,
        coordinators=options.coordinators,
        partitions=options.partitions or options.default_partitions,
        settings={names[variable]: value for variable, value in options.gateway_settings.items()},
        rollover_seconds=options.batch_seconds or Layout.rollover_seconds,
        hooks_file=Path(hooks) if (hooks := router_options.get("--hooks")) else None,
    )
