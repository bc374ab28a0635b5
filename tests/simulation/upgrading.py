"""`sluicemq cluster upgrade` on the model of Kafka, and edges that state an earlier version."""

import logging
from unittest.mock import patch

from admin.upgrade import upgrading
from admin.upgrade.context import Cluster, Stores
from admin.upgrade.topics import complete_topics
from edge.gateway.link import lease
from sluicemq.contracts.cluster_version import UNNUMBERED
from sluicemq.contracts.link.leases import Join
from sluicemq.kafka_io.edge_records import read_edges
from tests.simulation.machine.scheduler import scheduler

log = logging.getLogger(__name__)


def make_older(process):
    """From now on, this process joins as an edge of an earlier release does. Its successor is current."""

    def join(lease_ms, version):
        return Join(lease_ms) if scheduler.process is process else Join(lease_ms, version)

    lease.Join = join


def upgrade(kafka, topics):
    """Without the step for the topics, which needs kafka-python's admin client."""
    steps = [step for step in upgrading.CLUSTER_STEPS if step.apply is not complete_topics]
    with patch.object(upgrading, "CLUSTER_STEPS", steps):
        assert upgrading.upgrade_cluster(Cluster(kafka, topics, Stores(topics.prefix)), log.info)


def is_refused(kafka, topics, node):
    return read_edges(kafka, topics)[node].state.refused_version == UNNUMBERED
