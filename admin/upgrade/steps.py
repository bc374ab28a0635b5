"""The steps of an upgrade, in their order. Each is a function in a module of its own.

A step finds out from the data what is left to do. It can therefore be killed at any point and run again, and it
changes nothing that is current.
"""

from collections.abc import Callable
from typing import NamedTuple

from admin.upgrade.context import Cluster, Progress, Stores
from admin.upgrade.redis_keys import convert_redis_keys
from admin.upgrade.sql_stores import migrate_databases


class StoreStep(NamedTuple):
    """Runs in every upgrade, before the cluster's steps: a store may join a cluster that is current already.

    It gets no Kafka, because an edge's machine may have only a database. It skips a store whose URL is None.
    """

    title: str
    apply: Callable[[Stores, Progress], None]


class ClusterStep(NamedTuple):
    """Runs while the cluster's version is lower than `version`."""

    version: int
    title: str
    apply: Callable[[Cluster, Progress], None]


STORE_STEPS: list[StoreStep] = [
    StoreStep("Convert the keys in Redis", convert_redis_keys),
    StoreStep("Migrate the SQL databases", migrate_databases),
]

CLUSTER_STEPS: list[ClusterStep] = []
