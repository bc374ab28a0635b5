"""The steps of an upgrade, in their order. Each is a function in a module of its own.

A step finds out from the data what is left to do. It can therefore be killed at any point and run again, and it
changes nothing that is current.
"""

from collections.abc import Callable
from typing import NamedTuple

from admin.upgrade.context import Cluster, Progress, Stores
from admin.upgrade.edge_leases import end_leases
from admin.upgrade.redis_keys import convert_redis_keys
from admin.upgrade.router_position import move_position
from admin.upgrade.sessions import convert_sessions
from admin.upgrade.share_members import convert_share_members
from admin.upgrade.sql_stores import migrate_databases
from admin.upgrade.state_records import delete_unused_records
from admin.upgrade.topics import complete_topics
from sluicemq.contracts.cluster_version import VERSION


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

CLUSTER_STEPS: list[ClusterStep] = [
    ClusterStep(4, "Create and correct the Kafka topics", complete_topics),
    ClusterStep(4, "Convert the sessions and their unread events", convert_sessions),
    ClusterStep(4, "Note what share groups' members were sent at QoS 2", convert_share_members),
    ClusterStep(4, "Move the router's position to Kafka", move_position),
    ClusterStep(4, "Delete unused status records", delete_unused_records),
    ClusterStep(VERSION, "End the edges' leases", end_leases),
]
