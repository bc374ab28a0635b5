"""`save` on a cluster that keeps moving messages between any two of its reads."""

from collections import Counter
from contextlib import closing
from itertools import chain, repeat
from pathlib import Path
from tempfile import mkdtemp
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from admin.backup import folder, logs, persisted, saving
from admin.backup.entries import Group, Queued, Session
from admin.errors import AdminError
from sluicemq.contracts import application_progress
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.contracts.tenant_record import TenantRecords
from sluicemq.stores import open_store
from tests.admin.backup.simulated_cluster import RECEIVERS, TOPICS, SimulatedCluster
from tests.admin.backup.simulated_kafka import Readers
from tests.seeds import seeds


@pytest.fixture
def simulated(seed, tmp_path, monkeypatch):
    monkeypatch.setattr(application_progress, "MOST_LISTED", 3)
    with closing(open_store(f"sqlite:///{tmp_path}/store.db")) as store:
        cluster = SimulatedCluster(seed, store if seed % 5 else None)
        cluster.run(250)
        cluster.change_speeds()
        yield cluster


def rest():
    """Nothing happens."""


@pytest.fixture
def save(simulated, tmp_path, monkeypatch):
    """Take a backup that calls `pause` before each request to Kafka or the store."""

    def save(pause):
        def paused(name):
            return lambda *arguments: pause() or getattr(simulated.store, name)(*arguments)

        compacted = TOPICS.sessions, TOPICS.share_states, TOPICS.subscriptions, TOPICS.delayed
        readers = Mock(return_value=Readers(simulated.kafka, pause, compacted))
        settings = SimpleNamespace(
            settings={}, rules=OrderingRules(), reports=list, read=lambda: settings, tenants=TenantRecords()
        )
        for module, name, value in (
            (logs, "Offsets", readers),
            (logs, "RangeReader", readers),
            (logs, "Inspector", readers),
            (saving, "SettingsLog", lambda *_: settings),
            (saving, "record_limit", lambda *_: 8 << 20),
            (saving, "epoch_ms", lambda: simulated.now_ms),
            (saving, "_running_nodes", lambda _: ["n"] if pause is not rest else []),
            (saving, "await_router", lambda *_: simulated.route_all()),
            (persisted, "_FOLDED_BYTES", 5_000),
        ):
            monkeypatch.setattr(module, name, value)
        store = SimpleNamespace(
            **{name: paused(name) for name in ("backlog", "backlogs", "partition_position")}
        )
        path = Path(mkdtemp(dir=tmp_path))
        saving.save(path, None, TOPICS, simulated.store and store, None, 1, print)
        return deliveries(folder.Reader(path, print))

    return save


def deliveries(backup):
    """By receiver, how often a restored cluster would deliver each payload."""
    unrouted = [entry.payload for part in (folder.INBOX, folder.DELAYED) for entry in backup.entries(part)]
    queued, owners = {name: [] for name in RECEIVERS}, []
    for entry in (*backup.entries(folder.GROUPS), *backup.entries(folder.SESSIONS)):
        if isinstance(entry, Group):
            owners.append(entry.filter)
        elif isinstance(entry, Session):
            owners.append(entry.client_id)
            unrouted += [entry.will.payload] if entry.will else []
        elif isinstance(entry, Queued):
            queued[entry.filter if entry.filter in queued else owners[-1]].append(entry.payload)
    assert len(owners) == len(set(owners)), "a repeated restore clears a queue before it fills it"
    return {name: Counter(unrouted + payloads) for name, payloads in queued.items()}


def pauses(cluster, first):
    """The cluster stands still until one of the backup's requests, runs for long there, and then at random."""
    steps = chain(
        repeat(0, first), [120], iter(lambda: cluster.random.choices((0, 3, 60), (16, 6, 1))[0], None)
    )
    return lambda: cluster.run(next(steps))


@pytest.mark.parametrize("seed", seeds(30))
def test_a_live_backup_has_all_that_was_acknowledged_before_it(seed, simulated, save):
    for first in (seed, 30 + seed, 60 + seed):  # a backup makes about 90 requests
        acknowledged = set(simulated.acknowledged)
        saved = save(pauses(simulated, first))
        lost = {
            name: sorted(acknowledged - simulated.finished[name] - set(saved[name])) for name in RECEIVERS
        }
        assert not any(lost.values()), f"lost: {lost}"


@pytest.mark.parametrize("seed", seeds(12))
def test_a_backup_at_rest_has_each_unfinished_message_once(simulated, save):
    for _ in range(4):
        for is_stalled in (False, True):
            simulated.is_owner_stalled = is_stalled
            simulated.run(80)
        while simulated.moving:
            simulated.run(1)
        simulated.commit_position()
        for name, saved in save(rest).items():
            assert set(saved) & simulated.acknowledged == simulated.acknowledged - simulated.finished[name]
            assert max(saved.values(), default=1) == 1


@pytest.mark.parametrize("seed", [1])
def test_a_store_that_goes_back_fails_the_backup(simulated, save, tmp_path, monkeypatch):
    while simulated.store.partition_position(0) is None:
        simulated.run(1)
    with closing(open_store(f"sqlite:///{tmp_path}/replica.db")) as replica:
        monkeypatch.setattr(simulated.store, "backlogs", replica.backlogs)
        with pytest.raises(AdminError, match="older copy"):
            save(rest)
