"""`sluicemq tenants`, and the status of one tenant."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from typing import Annotated

import typer
from rich.console import Group
from rich.table import Table
from rich.text import Text

from admin.cli.cells import plain
from admin.cli.console import notify
from admin.cli.identity_database import plain_errors
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.cli.status_page import dropped_of_one
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients.errors import ClusterError
lazy from admin.clients.view import ClusterView, follow_cluster, loaded
lazy from admin.cluster.cluster import ClusterSettings, open_cluster
lazy from admin.cluster.states import StateView
lazy from admin.formatting import size
lazy from admin.kafka_errors import admin_errors
lazy from admin.tenants import (
    TenantStatus,
    described,
    drops_of_tenant,
    forget_tenant,
    status_of,
    store_limits,
    tenants_of,
    with_typed_limits,
)
lazy from sluicemq.identity.mount_points import typed_mount_point
lazy from sluicemq.kafka_io import KafkaConnection
lazy from sluicemq.kafka_io.settings_log import SettingsLog

app = typer.Typer(
    help="List, limit and remove the tenants, which credentials name by a mount point.", no_args_is_help=True
)

_COLUMNS = ("mount point", "sessions", "connected", "retained", "limits")


@app.command("list")
def list_tenants(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    search: Search = "",
    limit: Limit = None,
    as_json: AsJson = False,
) -> None:
    """List the tenants that have had a session, or have retained messages or limits."""
    listing = Listing(
        _COLUMNS, _cells, asdict, "No tenant has connected: see `sluicemq credentials add --help`."
    )
    topics = topic_names(topic_prefix)
    connection = cluster_connection(kafka, kafka_config, topics, read=[topics.states])
    with observed(connection, topic_prefix) as (view, states):
        listing.print(tenants_of(view, states), search, limit, as_json=as_json)


@app.command("limit")
def change_limits(
    mount_point: Annotated[str, typer.Argument(help="The tenant's mount point.")],
    sessions: Annotated[str | None, typer.Option(metavar="N", help="Its sessions, connected or not.")] = None,
    retained: Annotated[str | None, typer.Option(metavar="N", help="Its retained messages.")] = None,
    retained_bytes: Annotated[str | None, typer.Option(metavar="N", help="Their bytes.")] = None,
    publish_rate: Annotated[
        str | None,
        typer.Option(metavar="RATE", help="Publishes of all its clients on each node, as count:seconds."),
    ] = None,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Change the given limits. The value `none` removes one. No session ends, and no message is deleted."""
    given = {
        "sessions": sessions,
        "retained": retained,
        "retained_bytes": retained_bytes,
        "publish_rate": publish_rate,
    }
    if all(text is None for text in given.values()):
        raise UsageError("Give --sessions, --retained, --retained-bytes or --publish-rate.")
    name = tenant_named(mount_point)
    topics = topic_names(topic_prefix)
    connection = cluster_connection(kafka, kafka_config, topics, read=[topics.states], write=[topics.states])
    with admin_errors():
        log = SettingsLog(connection, topics).read()
    with plain_errors():
        limits = with_typed_limits(log.tenants.limits_of(name), **given)
        store_limits(log, name, limits)
    notify(f"Limits of {name}: {'; '.join(described(limits)) or 'none of its own'}")


@app.command()
def remove(
    mount_point: Annotated[str, typer.Argument(help="The tenant's mount point.")],
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Forget a tenant that has no sessions or retained messages left, and its limits. Its credentials stay."""
    name = tenant_named(mount_point)
    topics = topic_names(topic_prefix)
    connection = cluster_connection(kafka, kafka_config, topics, read=[topics.states], write=[topics.states])
    with observed(connection, topic_prefix) as (view, states):
        tenant = next((tenant for tenant in tenants_of(view, states) if tenant.mount_point == name), None)
    if tenant is None:
        raise AdminError(f"There is no tenant {name}: see `sluicemq tenants list`.")
    with plain_errors():
        forget_tenant(SettingsLog(connection, topics), tenant)
    notify(f"Removed the tenant {name}")


def tenant_named(text: str) -> str:
    """The mount point in an argument. Raises `UsageError`."""
    if not text:
        raise UsageError("The mount point is empty: give a name.")
    with plain_errors():
        return typed_mount_point(text)


@contextmanager
def observed(kafka: KafkaConnection, topic_prefix: str) -> Iterator[tuple[ClusterView, StateView]]:
    """Load a cluster's sessions and retained messages, and follow them for the time of a block."""
    with (
        reported_as(AdminError, ClusterError),
        open_cluster(ClusterSettings(kafka, topic_prefix)) as cluster,
        loaded(*follow_cluster(kafka, cluster.names)) as view,
    ):
        yield view, cluster.states.view


class TenantPage:
    """One sample for `sluicemq status --tenant`."""

    def __init__(self, name: str, view: ClusterView, states: StateView) -> None:
        self.status = status_of(name, view, states)
        self._drops = drops_of_tenant(name, states)

    def as_json(self) -> str:
        """For programs."""
        return json.dumps({"tenant": asdict(self.status), "most_dropped": list(map(asdict, self._drops))})

    def render(self) -> Group:
        """For a terminal."""
        table = Table(show_header=False, box=None, pad_edge=False)
        for label, cell in zip(_COLUMNS, _cells(self.status), strict=True):
            table.add_row(Text(label, "bold"), cell)
        warnings = (Text("Warning: ", "yellow").append(plain(warning)) for warning in self.status.warnings)
        return Group(table, *warnings, *map(dropped_of_one, self._drops))


def _cells(tenant: TenantStatus) -> tuple[Text, ...]:
    return (
        plain(tenant.mount_point),
        Text(f"{tenant.sessions:,}"),
        Text(f"{tenant.connected:,}"),
        Text(f"{tenant.retained:,} ({size(tenant.retained_bytes)})"),
        plain("; ".join(described(tenant.limits)) or "none of its own"),
    )
