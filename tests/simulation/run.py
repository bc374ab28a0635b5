"""Runs one seed to its end, and judges it. An interpreter can do that once."""

import asyncio
import hashlib
import io
import logging
import sqlite3
import sys
import tempfile
import time
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from admin.share_entities import entity_topic
from sluicemq.contracts import state_record
from sluicemq.formats.errors import RecordError
from sluicemq.formats.mount_points import MountPoint
from sluicemq.kafka_io.topics import create_topics
from tests.chaos.context import RunContext, until
from tests.chaos.drop_counts import Totals
from tests.chaos.history import EDGE, NEVER, DropCounts, Failure, History, Node
from tests.chaos.plan import Options
from tests.chaos.verdict import judge
from tests.chaos.workload import Workload
from tests.simulation import limits, logins, store, tenants
from tests.simulation.acknowledgements import watch_acknowledgements
from tests.simulation.backups import Backups
from tests.simulation.clients import Bystanders, any_client_of
from tests.simulation.cluster import KAFKA, Cluster
from tests.simulation.faults import BACKGROUND, FAULTS, Stage
from tests.simulation.features import APPLICATIONS_FILTER
from tests.simulation.hooks import DERIVE, MARK, MOVE, hooks_file
from tests.simulation.invariants import check_invariants
from tests.simulation.kafka.broker import broker
from tests.simulation.machine import system
from tests.simulation.machine.scheduler import scheduler
from tests.simulation.shared_loops import forbid_reads

RECOVERY = "Recovery"
"""In place of a guarantee: nothing exits by itself, and the cluster and its clients get over every fault."""
_LEAST_TRAFFIC = 20.0
_BETWEEN_FAULTS = (0.5, 4.0)
_COUNTING = 2.0
_DEFECTS = (AssertionError, AttributeError, LookupError, TypeError, ValueError)
"""A node retries after these too, which could hide them."""


@dataclass(frozen=True)
class Violation:
    guarantee: str
    kind: str
    text: str
    tenant: str = ""


@dataclass
class Run:
    """What has happened."""

    history: History
    events: list[tuple[float, str]]
    """Of clients and faults, and the nodes' logs, with the seconds since the run began."""
    began_at: float
    """On the scheduler's clock."""
    violations: list[Violation] = field(default_factory=list)
    checked: dict[str, int] = field(default_factory=dict)
    """The number of cases, by guarantee."""
    tenants: dict[str, History] = field(default_factory=dict)
    """If there are any, `history` has only the faults and the counts of drops."""

    def seen_by(self, tenant):
        return replace(self, history=self.tenants[tenant]) if tenant else self

    @property
    def digest(self):
        """Of everything that the clients saw, and of where and when each record was appended."""
        digest = hashlib.sha256("".join(map(repr, (self.history, *self.tenants.values()))).encode())
        for topic in broker.topics.values():
            for partition in topic.partitions:
                digest.update(repr([(entry.key, entry.appended_at) for entry in partition.journal]).encode())
        return digest.hexdigest()[:16]


class _Timeline(logging.Handler):
    """As that of a chaos run, in memory. It also takes the nodes' logs."""

    def __init__(self, nodes):
        super().__init__(logging.INFO)
        self.began_at, self.events, self.violations = scheduler.now, [], []
        self.offline = []
        """When spooling edges said that they were."""
        self._nodes = nodes

    def now(self):
        return round(time.monotonic() - self.began_at, 6)

    def record(self, event):
        self.events.append((scheduler.now - self.began_at, event))

    announce = record

    def violation(self, description):
        self.violations.append(description)
        self.record(f"VIOLATION {description}")

    def emit(self, record):
        node, text = scheduler.process.name, self.format(record)
        self.record(f"LOG {node} {record.levelname}: {text}")
        if record.name == "asyncio" and record.levelno >= logging.ERROR and node in self._nodes:
            self.violation(f"{node}'s event loop reported: {text.splitlines()[0]} {text.splitlines()[-1]}")
        elif record.exc_info and isinstance(record.exc_info[1], _DEFECTS):
            self.violation(f"{node} logged a defect: {text.splitlines()[0]} {text.splitlines()[-1]}")
        periods = [period for period in self.offline if period.component == node and period.ended_at == NEVER]
        if text.startswith("The edge is offline") and not periods:
            self.offline.append(Failure(EDGE, node, self.now()))
        for period in periods if text.startswith("The edge is online") else ():
            period.ended_at = self.now()


def run_scenario(scenario):
    """Call it in the first thread."""
    system.reseed(scenario.seed)
    limits.apply(scenario.tiny)
    broker.speed, store.server.seconds_per_call = scenario.speed, scenario.speed.latency
    sys.stdout = io.StringIO()  # Nodes announce their addresses there.
    if scenario.tenants or scenario.has_logins:
        login_of = logins.login_of if scenario.has_logins else tenants.without_rules
        tenants.mount_clients(tenants.in_password, scenario.layout.settings["application_clients"], login_of)
        scenario.layout.settings |= tenants.AUTHENTICATING
    with tempfile.TemporaryDirectory() as folder:
        if "hooks" in scenario.features:
            scenario.layout.hooks_file = Path(folder, "hooks.toml")
            scenario.layout.hooks_file.write_text(hooks_file(MARK, MOVE, DERIVE))
        if scenario.spooling_edge:
            spool = {"spool": Path(folder), "spool_qos2": 2 in scenario.spooled_levels}
            scenario.layout.node_settings = {scenario.spooling_edge: spool}
            _close_databases_on_exit()
        return _run(scenario, Cluster(scenario.layout))


def _close_databases_on_exit():
    """A killed edge must release its spool."""
    connect = sqlite3.connect

    def connect_for_process(*arguments, **options):
        database = connect(*arguments, **options)
        scheduler.process.on_exit.append(database.close)
        return database

    sqlite3.connect = connect_for_process


def _run(scenario, cluster):
    spools = {scenario.spooling_edge: scenario.spooled_levels}
    nodes = {
        name: Node(address.host, address.port, name in cluster.edges, spools.get(name, ()))
        for name, address in cluster.addresses.items()
    }
    timeline = _Timeline(cluster.components)
    logging.basicConfig(level=logging.INFO, format="%(message)s", handlers=[timeline], force=True)
    history = History(nodes, offline=timeline.offline, limits=scenario.limits, drops=[])
    run = Run(
        history, timeline.events, timeline.began_at, tenants=tenants.histories_of(scenario.tenants, history)
    )
    for own in (history, *run.tenants.values()):
        own.has_hooks = "hooks" in scenario.features
    options = Options(scenario.seed, calm=0.0, rate=1.0, presence="presence" in scenario.features)
    try:
        cluster.start()
    except TimeoutError as error:
        run.violations.append(Violation(RECOVERY, "start", str(error)))
        return run
    forbid_reads(cluster)
    check_invariants(cluster)
    filters = [MountPoint(tenant).topic(APPLICATIONS_FILTER) for tenant in run.tenants] or [
        APPLICATIONS_FILTER
    ]
    create_topics(
        KAFKA, [entity_topic(cluster.topics, filter, scenario.layout.partitions) for filter in filters]
    )
    contexts = [
        RunContext(options, tenants.TenantTimeline(timeline, tenant), own, tenant=tenant)
        for tenant, own in run.tenants.items()
    ] or [RunContext(options, timeline, history)]
    watch_acknowledgements(contexts)
    asyncio.run(_drive(scenario, cluster, run, contexts))
    run.violations += [Violation(RECOVERY, "exit", crash) for crash in cluster.crashes]
    verdicts = {tenant: judge(own) for tenant, own in run.tenants.items()}
    verdicts[""] = tenants.judge_drops(history, run.tenants) if run.tenants else judge(history)
    for tenant, verdict in verdicts.items():
        for guarantee, row in verdict.rows.items():
            run.checked[guarantee.value] = run.checked.get(guarantee.value, 0) + row.checked.total()
            run.violations += [
                Violation(guarantee.value, case.kind, case.violation, tenant) for case in row.violations
            ]
    run.violations += [Violation(RECOVERY, "run", problem) for problem in timeline.violations]
    return run


async def _drive(scenario, cluster, run, contexts):
    """The first context also has the faults and the bystanders."""

    def workload_of(own):
        clients = [any_client_of(own, plan) for plan in scenario.plans]
        return (
            tenants.TenantWorkload(own, clients, run.history, run.tenants)
            if own.tenant
            else Workload(own, clients)
        )

    context, workloads = contexts[0], list(map(workload_of, contexts))
    stage = Stage(contexts, cluster, [client for workload in workloads for client in workload.clients])

    backups = Backups(stage, contexts) if "backups" in scenario.features else None

    async def inject_faults():
        async with context.expecting("the coordinators to load their logs"):
            await until(
                lambda: cluster.has_started() and all(own.history.began_at < NEVER for own in contexts)
            )
        for name in scenario.faults:
            await asyncio.sleep(stage.random.uniform(*_BETWEEN_FAULTS))
            await FAULTS[name].inject(stage)
        elapsed = context.timeline.now() - context.history.began_at
        await asyncio.sleep(max(_LEAST_TRAFFIC - elapsed, _BETWEEN_FAULTS[1]))
        if backups:
            await backups.at_rest()

    async with asyncio.TaskGroup() as group:
        beside = [BACKGROUND[name](stage, context.options.random(name)) for name in scenario.background]
        beside += [logins.OtherLogins(own, scenario.plans).run() for own in contexts if scenario.has_logins]
        beside += [backups.beside_traffic()] if backups else []
        tasks = [
            group.create_task(work)
            for work in (*beside, _count_drops(context.timeline, run.history, cluster))
        ]
        bystanders = group.create_task(Bystanders(context, pause=1.5).run())
        others = [group.create_task(other.run(context.draining.wait)) for other in workloads[1:]]
        await workloads[0].run(inject_faults)
        for other in others:
            if context.draining.is_set():
                await other
            other.cancel()
        for task in tasks if context.draining.is_set() else (*tasks, bystanders):
            task.cancel()


async def _count_drops(timeline, history, cluster):
    """From the store and the nodes' reports, as status does."""
    totals, stored, position = Totals(), store.inspect(), 0
    reports = broker.partition(cluster.topics.states, 0)
    while True:
        entries, position = reports.read(position, reports.end, sys.maxsize)
        for entry in entries:
            with suppress(RecordError):  # The topic also has keys of other kinds.
                totals.add(state_record.decode(entry.key, entry.value))
        history.drops.append(DropCounts(timeline.now(), stored.counts().dropped, totals.by_name()))
        await asyncio.sleep(_COUNTING)
