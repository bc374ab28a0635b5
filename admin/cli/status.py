"""`sluicemq status`: a live view of the cluster in the terminal.

It reads Kafka directly, so troubleshooting needs neither an API token nor a running API server.
"""

import json
import sys
import threading
from contextlib import suppress
from dataclasses import asdict
from typing import Annotated

import typer
lazy from rich.live import Live

from admin.cli.console import out
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, checked_connection, topic_names
from admin.errors import AdminError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.cli.status_page import Page
lazy from admin.cli.tenants import TenantPage, observed, tenant_named
lazy from admin.clients.errors import ClusterError
lazy from admin.cluster.cluster import ClusterSettings, ObservedCluster, open_cluster
lazy from admin.cluster.nodes import Node, RouterDetails, nodes_of, router_of
lazy from admin.cluster.overview import Overview
lazy from sluicemq.kafka_io import KafkaConnection


def status(
    kafka: KafkaServers = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    once: Annotated[bool, typer.Option("--once", help="Print the status once and exit.")] = False,
    as_json: Annotated[bool, typer.Option("--json", help="Print the status as JSON and exit.")] = False,
    interval: Annotated[float, typer.Option(min=0.2, max=3600, help="Seconds between refreshes.")] = 2.0,
    kafka_config: KafkaConfig = None,
    forget_sink: Annotated[
        str | None, typer.Option(metavar="NAME", help="Remove a retired sink from the list, and exit.")
    ] = None,
    forget_router: Annotated[
        str | None, typer.Option(metavar="ID", help="Remove a retired router from the list, and exit.")
    ] = None,
    forget_integration: Annotated[
        str | None, typer.Option(metavar="NAME", help="Remove a retired integration from the list, and exit.")
    ] = None,
    tenant: Annotated[
        str | None,
        typer.Option(
            metavar="MOUNT_POINT", help="Show only this tenant's sessions, retained messages and drops."
        ),
    ] = None,
) -> None:
    """Show nodes, sessions, messages, routers, sinks and integrations, live, until Ctrl-C.

    With --once or --json, the exit status is 1 if there is any warning.
    """
    states = [topic_names(topic_prefix).states]
    forgets = any(name is not None for name in (forget_sink, forget_router, forget_integration))
    connection = checked_connection(kafka, kafka_config, read=states, write=states if forgets else ())
    is_once = as_json or once or not sys.stdout.isatty()
    if tenant is not None and not forgets:
        _of_tenant(connection, topic_prefix, tenant, None if is_once else interval, as_json=as_json)
        return
    with open_cluster(ClusterSettings(connection, topic_prefix)) as cluster:
        if forgets:
            _forget(cluster, forget_sink, forget_router, forget_integration)
        elif is_once:
            _once(cluster, as_json=as_json)
        else:
            _live(cluster, interval)


def _of_tenant(
    kafka: KafkaConnection, topic_prefix: str, tenant: str, interval: float | None, *, as_json: bool
) -> None:
    """Without an `interval`, print it once."""
    name = tenant_named(tenant)
    with observed(kafka, topic_prefix) as sources:
        page = TenantPage(name, *sources)
        if interval is not None:
            tick = threading.Event()
            with suppress(KeyboardInterrupt), Live(page.render(), console=out, screen=True) as live:
                while not tick.wait(interval):
                    live.update(TenantPage(name, *sources).render())
            return
    if as_json:
        typer.echo(page.as_json())
    else:
        out.print(page.render())
    if page.status.warnings:
        raise typer.Exit(1)


def _forget(cluster: ObservedCluster, sink: str | None, router: str | None, integration: str | None) -> None:
    try:
        if sink is not None:
            cluster.forget_sink(sink)
        if router is not None:
            cluster.forget_router(router)
        if integration is not None:
            cluster.forget_integration(integration)
    except ClusterError as error:
        raise AdminError(f"Not removed: {error}.") from error


def _once(cluster: ObservedCluster, *, as_json: bool) -> None:
    found, nodes, router = _sample(cluster)  # once, so that the exit status matches the output
    if as_json:
        shown = {
            "overview": asdict(found),
            "nodes": [asdict(node) for node in nodes],
            "router": asdict(router),
        }
        print(json.dumps(shown))  # noqa: T201 - for programs; rich would wrap and colour it
    else:
        page = Page()
        page.take(found, nodes, router)
        out.print(page.render(out.width))
    if found.warnings:
        raise typer.Exit(1)


def _live(cluster: ObservedCluster, interval: float) -> None:
    cluster.overview()  # fail before switching to the alternate screen
    page = Page()
    page.take(*_sample(cluster))
    tick = threading.Event()
    try:
        with Live(page.render(out.width), console=out, screen=True, auto_refresh=False) as live:
            while not tick.wait(interval):
                page.take(*_sample(cluster))
                live.update(page.render(out.width), refresh=True)
    except KeyboardInterrupt:
        return


def _sample(cluster: ObservedCluster) -> tuple[Overview, list[Node], RouterDetails]:
    view = cluster.states.view
    return cluster.overview(), nodes_of(view), router_of(view)
