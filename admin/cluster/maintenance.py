"""Drains a running node, and removes a stopped one."""

from contextlib import nullcontext

from admin.clients.errors import ConflictError, NotFoundError, RejectedError
from admin.clients.outcomes import recorded
from admin.cluster.downlinks import paused_target
from admin.cluster.states import ALIVE, StateView
from admin.cluster.uplinks import unforwarded_records
from admin.formatting import counted
from admin.kafka_errors import admin_errors
from admin.kafka_topics import topic_administration
from sluicemq.contracts import drain_record
from sluicemq.contracts.drain_record import DrainWanted
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.state_record import COORDINATOR, gateway_key
from sluicemq.formats.errors import ContractError
from sluicemq.kafka_io import Kafka
from sluicemq.kafka_io.edge_records import StoredEdge, read_edges
from sluicemq.kafka_io.writing import Writer


def drain_node(kafka: Kafka, topics: KafkaTopics, view: StateView, node: str, rate: float | None) -> None:
    """Ask a node to disconnect `rate` clients a second; None cancels that. Its next report shows the effect.

    Raises:
        NotFoundError, ConflictError: It is unknown, or cannot be drained.
        AdminError: Kafka failed.
    """
    state, seen = next(((state, seen) for state, seen in view.gateways() if state.node == node), (None, None))
    if state is None or seen is None:
        known = ", ".join(state.node for state, _ in view.gateways())
        raise NotFoundError(f"there is no node {node!r}; known nodes: {known or 'none'}")
    if seen.liveness != ALIVE:
        raise ConflictError(f"{node} is not running, or cannot reach Kafka")
    if state.role == COORDINATOR:
        raise ConflictError(f"{node} is a coordinator and has no clients: just stop it")
    if state.drain_rate is None:
        raise ConflictError(f"{node} has not joined the cluster: stop it instead")
    summary = f"Began to drain {node}" if rate else f"Ended the drain of {node}"
    with recorded(summary, node=node, rate=rate or 0), admin_errors():
        Writer(kafka).write(
            topics.disconnects(node), *drain_record.encode(DrainWanted(state.boot, rate or 0.0))
        )


def remove_node(kafka: Kafka, topics: KafkaTopics, view: StateView, node: str) -> list[str]:
    """Delete a stopped node's topics and its entry in the node list; returns the topics.

    Raises:
        NotFoundError, ConflictError, RejectedError: It is unknown, running, or has messages that would be lost.
        AdminError: Kafka failed.
    """
    try:
        names = {topic.name for topic in topics.of_edge(node)}
    except ContractError as error:
        raise RejectedError(str(error)) from None
    is_listed = _check_stopped(view, node)
    writer = Writer(kafka)
    with admin_errors(), topic_administration(kafka) as administration:
        existing = set(administration.admin.names(f"{topics.prefix}."))
        if not is_listed and not names & existing:
            raise NotFoundError(f"there is no node {node!r}")
        _forwarded_edge(kafka, topics, node, existing)
        has_routes = {topics.router, topics.downlink(node)} <= existing
        with paused_target(writer, topics, view, topics.downlink(node)) if has_routes else nullcontext():
            _check_stopped(view, node)  # again, because it may have started meanwhile
            edge = _forwarded_edge(kafka, topics, node, existing)
            with (
                recorded(f"Removed the node {node}", node=node, topics=sorted(names & existing)),
                admin_errors(),
            ):
                deleted = administration.admin.delete(sorted(names & existing))
        if edge is not None:
            writer.write(topics.edges, node.encode(), None, partition=edge.partition)
        writer.write(topics.states, gateway_key(node), None)
    return deleted


def _check_stopped(view: StateView, node: str) -> bool:
    """Raise `ConflictError` if the node runs or has spooled messages; returns whether it has ever reported."""
    reports = [(state, seen) for state, seen in view.gateways() if state.node == node]
    for state, seen in reports:
        if seen.liveness == ALIVE:
            raise ConflictError(f"{node} is running: drain and stop it first")
        if state.spool and state.spool.records:
            raise ConflictError(
                f"{node} last had {counted(state.spool.records, 'acknowledged message')} in its spool: start it until"
                " they are forwarded. If its disk is lost, forget the node in the console or the API first"
            )
    return bool(reports)


def _forwarded_edge(kafka: Kafka, topics: KafkaTopics, node: str, existing: set[str]) -> StoredEdge | None:
    """The node's record if it is an edge. Raises `ConflictError` while its uplink is in use."""
    edge = read_edges(kafka, topics).get(node) if topics.edges in existing else None
    if topics.uplink(node) in existing:
        if waiting := unforwarded_records(kafka, topics, node, edge):
            raise ConflictError(
                f"{topics.uplink(node)} has {counted(waiting, 'record')} with acknowledged messages that are not"
                " forwarded: run a coordinator or a combined gateway, and try again"
            )
        if edge is not None and edge.state.lease_ms:
            raise ConflictError(
                f"the edge {node} still has its lease: try again when a coordinator has ended it"
            )
    return edge
