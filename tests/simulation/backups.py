"""`sluicemq backup` beside a seed's traffic and at rest. The verdict gets what a restore of each would deliver.

A small cluster would be saved before anything has moved. So the command stalls before some of its reads, and Kafka
compacts its topics meanwhile.
"""

import asyncio
import time
from collections import Counter, defaultdict
from concurrent.futures import Future
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass, field
from functools import reduce
from operator import or_
from pathlib import Path
from tempfile import TemporaryDirectory

from admin.backup import entries, folder, saving
from admin.backup.logs import Logs
from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from sluicemq.formats.mount_points import MountPoint
from sluicemq.stores import StoreUnavailableError, open_store
from tests.chaos.context import until
from tests.chaos.history import EDGE, GATEWAY, HOOK_MARK, ROLES, Arrival, Backup, Connection, Session
from tests.chaos.verdict.subscriptions import covers
from tests.simulation import retention, store
from tests.simulation.kafka.inspector import Inspector
from tests.simulation.machine.scheduler import Process, scheduler

_QUEUEING_SECONDS = 3.0
_MOST_BACKUPS = 15
_BETWEEN_BACKUPS = (0.3, 1.5)
_STALL_SECONDS = (1.0, 5.0)
_STALL_SHARES = {folder.INBOX: 0.02, folder.SESSIONS: 0.03, folder.GROUPS: 0.06, folder.RETAINED: 0.02}
"""Of the reads from the beginning of a part on. Share groups get most, because their messages move in circles."""
_ROUTER_SECONDS = 30.0


class _Command(Process):
    """One run of the command. Its Kafka clients end with it."""

    def __init__(self, path):
        super().__init__("backup")
        self._path, self._stalled_parts = path, set()

    def perhaps_stall(self):
        """Once for each part at most, because a backup owes only what is still queued when it ends."""
        begun = [part for part in _STALL_SHARES if any(self._path.glob(f"{part}.*"))]
        if not begun or begun[-1] in self._stalled_parts:
            return
        if scheduler.random.random() < _STALL_SHARES[begun[-1]]:
            self._stalled_parts.add(begun[-1])
            time.sleep(scheduler.random.uniform(*_STALL_SECONDS))
            retention.compact()


class _Stalling:
    """Stands for a command's reader of Kafka or the store."""

    def __init__(self, reader):
        self._reader, self._command = reader, scheduler.process

    def __getattr__(self, name):
        self._command.perhaps_stall()
        return getattr(self._reader, name)


@contextmanager
def _opened_logs(kafka, topics):
    with admin_errors():
        logs = Logs(kafka, topics, _Stalling(Inspector()))
        logs.offsets, logs.ranges = _Stalling(logs.offsets), _Stalling(logs.ranges)
        yield logs


class Backups:
    def __init__(self, stage, contexts):
        saving.opened_logs = _opened_logs  # Not on import: tests on a real Kafka share that process.
        self._stage, self._contexts = stage, contexts
        self._random = stage.context.options.random("backups")
        self._is_resting = False

    async def beside_traffic(self):
        """Several are under way at once. None begins after the one at rest."""
        await until(lambda: all(own.is_roaming for own in self._contexts))
        await asyncio.sleep(_QUEUEING_SECONDS)
        async with asyncio.TaskGroup() as running:
            for _ in range(_MOST_BACKUPS):
                if self._is_resting:
                    break
                running.create_task(self._take())
                await asyncio.sleep(self._random.uniform(*_BETWEEN_BACKUPS))

    async def at_rest(self):
        """Stop the edges and then the other nodes, as the manual says, and start them again after a backup."""
        stage, cluster = self._stage, self._stage.cluster
        self._is_resting = True
        names = [*cluster.edges, *cluster.gateways, *cluster.coordinators]
        async with AsyncExitStack() as stopped:
            for name in names:
                role = EDGE if name in cluster.edges else GATEWAY
                await stopped.enter_async_context(stage.failing(role, name, "gets SIGTERM", only_delays=True))
                cluster.components[name].restart_seconds = None
                await stage.stop(name)
            await self._take()
            for name in reversed(names):
                cluster.components[name].restart_seconds = 1.0
                cluster.launch(name)

    async def _take(self):
        timeline, history = self._stage.context.timeline, self._stage.context.history
        began_at, said = timeline.now(), []
        with TemporaryDirectory() as path:
            try:
                manifest = await self._run_command(Path(path), said.append)
            except (AdminError, StoreUnavailableError) as error:
                if not history.failed(began_at, timeline.now(), ROLES):
                    timeline.violation(f"the backup of {began_at:.1f} s has failed without a fault: {error}")
                return
            contents = _Contents.of(folder.Reader(Path(path), timeline.record))
        timeline.record(f"The backup of {began_at:.1f} s is saved, exact={manifest.is_exact:d}: {said}")
        if saving.UNTAKEN_HOOKED in said:  # It tells the operator to take another.
            return
        unforwarded = [edge for edge in self._stage.cluster.edges if f"edge {edge} has messages" in str(said)]
        for context in self._contexts:
            restored = contents.restored(context)
            backup = Backup(began_at, timeline.now(), restored, manifest.is_exact, unforwarded)
            context.history.backups.append(backup)

    async def _run_command(self, path, notify):
        process, outcome = _Command(path), Future()
        kafka = f"kafka-of-backup-{process.pid}.invalid:9092"
        topics = self._stage.cluster.topics

        def save():
            try:
                sessions = _Stalling(open_store(store.URL))
                outcome.set_result(saving.save(path, kafka, topics, sessions, None, _ROUTER_SECONDS, notify))
            except Exception as error:
                outcome.set_exception(error)

        process.start(save)
        try:
            await until(outcome.done)
        finally:
            process.kill()
        return outcome.result()


@dataclass
class _Contents:
    """A backup's messages, by where a restore puts them."""

    sessions: dict[str, entries.Session] = field(default_factory=dict)
    queues: dict[str, list[entries.Queued]] = field(default_factory=lambda: defaultdict(list))
    """By client id."""
    unassigned: dict[str, list[entries.Queued]] = field(default_factory=lambda: defaultdict(list))
    """By share group, those that no member has."""
    unrouted: list[bytes] = field(default_factory=list)
    """The payloads of delayed messages and wills, and of those in the inbox."""
    retained: list[bytes] = field(default_factory=list)

    @classmethod
    def of(cls, backup):
        contents = cls()
        for entry in backup.entries(folder.SESSIONS):
            if isinstance(entry, entries.Session):
                assert entry.client_id not in contents.sessions, f"{entry.client_id} is saved twice"
                contents.sessions[entry.client_id] = entry
                contents.unrouted += [entry.will.payload] if entry.will else []
                queue = contents.queues[entry.client_id]
            elif not entry.is_retained_copy:
                queue.append(entry)
        for entry in backup.entries(folder.GROUPS):
            if isinstance(entry, entries.Group):
                queue = contents.unassigned[entry.filter]
            elif isinstance(entry, entries.Queued):
                queue.append(entry)
        for part in (folder.INBOX, folder.DELAYED):
            contents.unrouted += [entry.payload for entry in backup.entries(part)]
        contents.retained = [entry.payload for entry in backup.entries(folder.RETAINED)]
        return contents

    def restored(self, context):
        """What one tenant's persistent clients, and a new subscriber to everything, would find."""
        history, now = context.history, context.timeline.now()
        topics = (*history.published.values(), *history.wills.values())
        by_payload = {message.payload: message for messages in topics for message in messages}

        def arrivals(payloads, **flags):
            found = (by_payload.get(payload.removesuffix(HOOK_MARK)) for payload in payloads)
            return [Arrival(one.topic, one.number, one.qos, now, 0, **flags) for one in found if one]

        def session(client, is_persistent, is_present, received):
            return Session(
                client, is_persistent, [Connection("", now, session_present=is_present)], [], received
            )

        mount = MountPoint(context.tenant) if context.tenant else None
        unrouted, served = arrivals(self.unrouted), set()
        restored = [session("reader", False, False, arrivals(self.retained, retain=True))]
        for client, filters in _filters_by_client(history).items():
            client_id = context.cluster_id(client)
            # One member stands for each group.
            own, served = filters - served, served | {name for name in filters if name.startswith("$share/")}
            queue = list(self.queues[client_id])
            for name in sorted(own):
                queue += self.unassigned[mount.filter(name) if mount else name]
            received = arrivals(_merged(entry for entry in queue if entry.packet_id is None))
            received += arrivals(_merged(entry for entry in queue if entry.packet_id is not None), dup=True)
            received += [later for later in unrouted if any(covers(name, later.topic) for name in own)]
            restored.append(session(client, True, client_id in self.sessions, received))
        return restored


def _filters_by_client(history):
    """All that each persistent client has ever asked for."""
    filters = defaultdict(set)
    for session in history.sessions:
        if session.is_persistent:
            filters[session.client].update(change.filter for change in session.changes)
    return filters


def _merged(queue):
    """The payloads that a client gets. The copies for overlapping filters become one."""
    by_filter = defaultdict(Counter)
    for entry in queue:
        by_filter[entry.filter][entry.payload] += 1
    return reduce(or_, by_filter.values(), Counter()).elements()
