"""`sluicemq nodes`: drain a running node, and remove a stopped one."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.errors import AdminError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients.errors import ClusterError
lazy from admin.cluster.cluster import ClusterSettings, ObservedCluster, open_cluster
lazy from admin.cluster.states import ALIVE
lazy from admin.formatting import counted

app = typer.Typer(help="Drain and remove nodes. `sluicemq status` lists them.", no_args_is_help=True)

Node = Annotated[str, typer.Argument(help="The node's id.", show_default=False)]
_POLL_SECONDS = 0.2
_REPORTS_TO_CONFIRM = 4


@app.command()
def drain(
    node: Node,
    rate: Annotated[float, typer.Option(min=0.01, max=1e6, help="Clients to disconnect per second.")] = 100.0,
    cancel: Annotated[
        bool, typer.Option("--cancel", help="End the drain, and accept clients again.")
    ] = False,
    wait: Annotated[bool, typer.Option(help="Return only when the node has no clients.")] = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Send a node's clients elsewhere: it fails its readiness check, rejects new ones and disconnects the others.

    The drain lasts until it is cancelled or the node restarts.
    """
    with _cluster(kafka, kafka_config, topic_prefix) as cluster:
        cluster.drain(node, None if cancel else rate)
        _follow(cluster, node, 0.0 if cancel else rate, until_empty=wait and not cancel)


@app.command()
def remove(
    node: Node,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Delete a stopped node's Kafka topics, unless they hold acknowledged messages that are not forwarded."""
    with _cluster(kafka, kafka_config, topic_prefix) as cluster:
        deleted = cluster.remove_node(node)
    notify(*(f"Deleted {name}" for name in deleted), f"Removed {node}")


@contextmanager
def _cluster(kafka: str | None, config: Path | None, prefix: str) -> Iterator[ObservedCluster]:
    connection = cluster_connection(kafka, config, topic_names(prefix))
    with reported_as(AdminError, ClusterError), open_cluster(ClusterSettings(connection, prefix)) as cluster:
        yield cluster


def _follow(cluster: ObservedCluster, node: str, rate: float, *, until_empty: bool) -> None:
    """Print the node's reports until they show the request, and if wanted until it has no clients."""
    reports = set[int]()
    shown = None
    while True:
        state, seen = next(report for report in cluster.states.view.gateways() if report[0].node == node)
        reports.add(state.at_ms)
        if state.drain_rate == rate:
            if state.connections != shown:
                shown = state.connections
                notify(
                    f"{node} {'is draining' if rate else 'accepts clients'}, and has {counted(shown, 'client')}"
                )
            if not until_empty or not shown:
                return
        if seen.liveness != ALIVE:
            raise AdminError(f"{node} has stopped reporting: see `sluicemq status`.")
        if state.drain_rate != rate and (shown is not None or len(reports) > _REPORTS_TO_CONFIRM):
            raise AdminError(f"{node} does not follow this request: it has restarted, or was given another.")
        time.sleep(_POLL_SECONDS)
