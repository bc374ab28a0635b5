"""`sluicemq admin`: serve the web console and HTTP API."""

import json
from contextlib import ExitStack
from typing import Annotated

import typer

from admin.cli.addresses import parse_address
from admin.cli.console import notify
from admin.cli.identity_database import DatabaseUrl, audit_days, open_or_create, plain_errors
from admin.cli.kafka_options import (
    KafkaConfig,
    TopicPrefix,
    cluster_connection,
    topic_names,
    topic_overrides,
)
from admin.cli.telemetry import ListenMetrics, LogFormatName, LogLevelName, read_telemetry
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.telemetry.addresses import ADMIN_ADDRESS, http_url
lazy from admin.clients.administered import AdministeredClients, open_clients
lazy from sluicemq.configuration.startup import configured_text
lazy from sluicemq.formats.errors import ContractError
lazy from sluicemq.kafka_config.connection import CONFIG_VARIABLE
lazy from sluicemq.kafka_io import KafkaConnection
lazy from sluicemq.kafka_io.version_check import exiting_on_other_version
lazy from sluicemq.stores.errors import StoreUrlError
lazy from sluicemq.stores.open import open_store, require_known_scheme
lazy from sluicemq.telemetry.health import CachedCheck
lazy from sluicemq.telemetry.logs import configure_logs
lazy from sluicemq.telemetry.server import serving

LISTENING = "LISTENING"
"""Prefix of the stdout line that announces the URL as JSON."""


def administration(
    database: DatabaseUrl,
    listen: Annotated[
        str,
        typer.Option(
            envvar="SLUICEMQ_ADMIN_LISTEN",
            help="Listen address. Beyond loopback, put a TLS proxy in front.",
        ),
    ] = ADMIN_ADDRESS,
    kafka: Annotated[
        str | None,
        typer.Option(
            envvar="TB_KAFKA_SERVERS",
            help="Kafka bootstrap servers of the cluster, HOST:PORT,HOST:PORT.",
            show_default="none: only the identity database is available",
        ),
    ] = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STORE",
            callback=store_url,
            help="URL of the session store, the same as its sink's.",
            show_default="none: queued-message counts are unavailable",
        ),
    ] = None,
    message_store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_MESSAGE_STORE",
            help="URL of the message store, the same as its sink's.",
            show_default="none: its messages and lag are unavailable",
        ),
    ] = None,
    statistics_store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STATISTICS_STORE",
            help="URL of the statistics store, the same as its sink's.",
            show_default="none: there are no charts",
        ),
    ] = None,
    listen_metrics: ListenMetrics = None,
    log_format: LogFormatName = "text",
    log_level: LogLevelName = "warning",
) -> None:
    """Serve the web console and HTTP API until Ctrl-C."""
    try:
        import uvicorn

        from admin.api.app import PREFIX, create_app
        from admin.api.metrics import ApiMetrics, EdgeLinks, IntegrationWorkers, database_check
        from admin.api.server import server_config
        from admin.api.services import Services
        from admin.cluster.cluster import ClusterSettings, ObservedCluster
        from admin.cluster.sinks import SinkUrls
        from admin.console.mount import mount_console
        from admin.console.view import HOME
        from sluicemq.identity.single_sign_on import configured_single_sign_on
        from sluicemq.kafka_io.clock_watch import ClockWatch
    except ModuleNotFoundError as error:
        raise AdminError(f"The administration needs {error.name}: install sluicemq[admin].") from error

    host, port = parse_address(listen)
    telemetry = read_telemetry(listen_metrics, log_format, log_level)
    configure_logs(telemetry.log_format, telemetry.log_level, part="admin")
    single_sign_on = configured_single_sign_on()
    names = topic_names(topic_prefix)
    connection = None
    topic_overrides(None)  # Reject an invalid SLUICEMQ_TOPIC_CONFIG before anything starts.
    if kafka or kafka_config or configured_text(CONFIG_VARIABLE):
        followed = [names.sessions, names.subscriptions, names.retained, names.delayed]
        followed += [names.states, names.command_answers]
        connection = cluster_connection(
            kafka, kafka_config, names, read=followed, write=[names.session_requests, names.delayed]
        )
    with plain_errors():
        opened = open_or_create(database)
    clients = cluster = clock = None
    comparing = ExitStack()
    try:
        if connection is not None:
            comparing.enter_context(exiting_on_other_version("administration", connection, names))
            clock = ClockWatch(connection, names)
            clock.start()
            clients = _open_clients(connection, topic_prefix, store)
            cluster = ObservedCluster(
                ClusterSettings(connection, topic_prefix, SinkUrls(store, message_store, statistics_store))
            )
            cluster.sinks.check_versions()
            cluster.recent.start()
        services = Services(
            opened, clients=clients, cluster=cluster, audit_days=audit_days(), single_sign_on=single_sign_on
        )
        if services.users.count() == 0 and single_sign_on is None:
            notify("No users exist yet: create the first with `sluicemq users add NAME`.")
        metrics = ApiMetrics()
        if cluster is not None:
            metrics.registry.register(EdgeLinks(cluster.known_states))
            metrics.registry.register(IntegrationWorkers(cluster.known_states))
        app = create_app(services, metrics)
        mount_console(app)
        config = server_config(app, host, port)
        bound = config.bind_socket()
        # Listen before announcing the URL, so that early connections wait in the backlog.
        bound.listen(config.backlog)
        url = http_url((host, bound.getsockname()[1]))
        notify(f"The console is at {url}{HOME}/, the API at {url}{PREFIX}/docs")
        print(f"{LISTENING} {json.dumps({'http': url})}", flush=True)  # noqa: T201  (the line that scripts wait for)
        with serving(metrics.registry, telemetry.listen, {"database": CachedCheck(database_check(opened))}):
            uvicorn.Server(config).run([bound])
    except OSError as error:
        if not error.filename:
            raise
        raise UsageError(
            f"Cannot listen on {error.filename} ({error.strerror}): give another address."
        ) from error
    finally:
        comparing.close()
        if clock is not None:
            clock.stop()
        for part in (clients, cluster):
            if part is not None:
                part.close()
        opened.close()


def _open_clients(kafka: KafkaConnection, prefix: str, store: str | None) -> AdministeredClients:
    """Start following a cluster's clients; Kafka need not be reachable yet.

    Raises:
        UsageError: The prefix or the store URL is invalid.
    """
    with reported_as(UsageError, ContractError, StoreUrlError):
        if store is None:
            return open_clients(kafka, prefix, None)
        require_known_scheme(store)
        return open_clients(kafka, prefix, lambda: open_store(store, prefix=prefix))
