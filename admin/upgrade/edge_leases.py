"""Ends the lease of every edge, so that each has to join again and state its version.

An edge with a spool stays up during an upgrade, and coordinators would otherwise go on serving it. The lease ends with
a `Leave` in the edge's uplink, and not at once: the records before that, such as a client's clean disconnect, then
still take effect.
"""

from admin.formatting import counted
from admin.upgrade.context import Cluster, Progress
from sluicemq.contracts.link.envelope import wrap
from sluicemq.contracts.link.leases import Leave
from sluicemq.kafka_io.edge_records import read_edges
from sluicemq.kafka_io.topics import list_topics
from sluicemq.kafka_io.writing import Record, Writer


def end_leases(cluster: Cluster, progress: Progress) -> None:
    """A second `Leave` has no effect."""
    existing = set(list_topics(cluster.kafka))
    records = []
    for node, edge in read_edges(cluster.kafka, cluster.topics).items():
        uplink = cluster.topics.uplink(node)
        if edge.state.lease_ms and uplink in existing:
            value, headers = wrap(Leave(), edge.state.boot)
            records.append(Record(uplink, b"", value, headers, partition=0))
    if records:
        Writer(cluster.kafka).write_all(records)
        progress(f"Ended {counted(len(records), 'lease')}")
