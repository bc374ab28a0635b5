"""Applies the steps of an upgrade, and writes the cluster's version last."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from admin.upgrade.context import Cluster, Progress, Stores
from admin.upgrade.standstill import Standstill
from admin.upgrade.steps import CLUSTER_STEPS, STORE_STEPS
from sluicemq.contracts.cluster_version import VERSION, describe, mismatch
from sluicemq.identity.errors import IdentityError
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.stores import StoreError

type _Work = tuple[str, Callable[[Progress], None]]
"""A step's title, and its function with all but the last argument."""


def upgrade_cluster(cluster: Cluster, progress: Progress) -> bool:
    """Bring a cluster and its stores to this release's version. False if the cluster had it already.

    It can be killed at any point and run again. Until it has ended, no component of this release starts.

    Raises:
        AdminError: The cluster is newer, a component runs, or a step has failed.
    """
    with _explained_errors():
        log = SettingsLog(cluster.kafka, cluster.topics).read()
        if log.version > VERSION:
            raise AdminError(f"{mismatch(log.version)}.")
        if log.version == VERSION:
            upgrade_stores(cluster.stores, progress)
            return False
        progress(f"Upgrading the cluster from {describe(log.version)} to version {VERSION}")
        standstill = Standstill(cluster)
        standstill.establish(progress)
        due = [step for step in CLUSTER_STEPS if step.version > log.version]
        work = [(step.title, partial(step.apply, cluster.stores)) for step in STORE_STEPS]
        work += [(step.title, partial(step.apply, cluster)) for step in due]
        _apply(work, progress)
        standstill.confirm()
        log.write_version(VERSION)
    return True


def upgrade_stores(stores: Stores, progress: Progress) -> None:
    """Convert only stores. One that is current shows no progress. Raises `AdminError`."""
    with _explained_errors():
        for step in STORE_STEPS:
            step.apply(stores, partial(_show, progress, f"{step.title}: "))


def _apply(work: Sequence[_Work], progress: Progress) -> None:
    for number, (title, apply) in enumerate(work, 1):
        progress(f"Step {number} of {len(work)}: {title}")
        apply(partial(_show, progress, "  "))


def _show(progress: Progress, prefix: str, line: str) -> None:
    progress(prefix + line)


@contextmanager
def _explained_errors() -> Iterator[None]:
    try:
        with admin_errors():
            yield
    except (StoreError, IdentityError) as error:
        raise AdminError(f"The upgrade has stopped: {error}. Run it again when that is corrected.") from error
