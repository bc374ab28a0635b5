"""`sluicemq up`: keep a whole stack running on this machine."""

import json
import shlex
import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict
from pathlib import Path
from types import FrameType
from typing import Annotated, Literal

import typer

from admin.cli.console import notify
from admin.cli.identity_database import OptionalDatabaseUrl
from admin.cli.kafka_options import (
    ClientPartitions,
    Devices,
    ExistingKafka,
    KafkaConfig,
    Retention,
    TopicConfig,
    TopicPrefix,
    existing_cluster,
    topic_names,
    topic_overrides,
)
from admin.cli.ordering_option import OrderingRule, ordering_rules
from admin.errors import PartError, UsageError
from admin.stack.kafka import HEAP_MIB
from sluicemq.contracts.cluster_settings import NO_STORE, store_url
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.telemetry.disk_reserve import RESERVE_MIB, RESERVE_VARIABLE
lazy from admin.stack.administration import Administration, can_administrate
lazy from admin.stack.embedded import Stack, StackOptions, embedded_stack
lazy from admin.stack.growing import grow_stack
lazy from admin.stack.health_watch import watching_health
lazy from sluicemq.configuration.sources import file_path
lazy from sluicemq.formats.errors import TopicError
lazy from sluicemq.formats.patterns import TopicPattern

ADMINISTRATION_PORT = 8083
WEBSOCKET_PORT = 8084
"""The same default as for a standalone gateway."""
STOP_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)
_SINK_START_SECONDS = 45.0


class StopRequested(BaseException):
    """Raised by a stop signal. Like KeyboardInterrupt, it interrupts waits and bypasses `except Exception`."""


def up(
    gateways: Annotated[
        int,
        typer.Option(
            min=0, max=64, help="Combined gateways: edge and coordinator in one. 0 for an exact backup."
        ),
    ] = 2,
    port: Annotated[
        int,
        typer.Option(
            min=0, max=65535, help="The first gateway's port; the others follow it. 0 picks free ports."
        ),
    ] = 1883,
    ws_port: Annotated[
        int | None,
        typer.Option(
            "--ws-port",
            min=0,
            max=65535,
            help="The first gateway's WebSocket port; the others follow it.",
            show_default=f"{WEBSOCKET_PORT}, or free ones with --port 0",
        ),
    ] = None,
    host: Annotated[str, typer.Option(help="Address that the gateways listen on.")] = "127.0.0.1",
    data: Annotated[Path, typer.Option(help="Data folder; created if missing.")] = Path("data"),
    partitions: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=64,
            help="Partitions of the Kafka topic that all messages go through. With one, a client's"
            " messages stay in order across topics; with more, routing uses more cores.",
            show_default="the current count; 1 for a new cluster",
        ),
    ] = None,
    batch_seconds: Annotated[
        int | None,
        typer.Option(min=5, help="Length of the router's batches.", show_default="the router's default"),
    ] = None,
    store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STORE",
            help="Redis, SQLite or PostgreSQL URL of the session store, which queues messages for offline clients;"
            " or `none`.",
            show_default="an embedded Valkey server",
        ),
    ] = None,
    archive: Annotated[
        str | None,
        typer.Option(metavar="DIR", help="Archive all messages to this folder or Spark-supported URI."),
    ] = None,
    archive_format: Annotated[
        ArchiveFormat, typer.Option(help="Parquet files or a Delta Lake table.")
    ] = ArchiveFormat.PARQUET,
    archive_topic_filter: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FILTER",
            help="Archive only messages that match an MQTT filter. Repeatable.",
            show_default="all, including $SYS",
        ),
    ] = None,
    archive_keep_days: Annotated[
        int | None,
        typer.Option(
            min=1, metavar="N", help="Days after which archived messages are deleted.", show_default="never"
        ),
    ] = None,
    message_store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_MESSAGE_STORE",
            metavar="URL",
            help="Store acknowledged QoS 1 and 2 messages in this SQLite, PostgreSQL or MySQL database.",
        ),
    ] = None,
    message_store_topic_filter: Annotated[
        list[str] | None,
        typer.Option(
            metavar="FILTER",
            help="Store only messages that match an MQTT filter. Repeatable.",
            show_default="all except $SYS",
        ),
    ] = None,
    statistics: Annotated[bool, typer.Option(help="Store gateway statistics in SQL, for charts.")] = True,
    statistics_store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STATISTICS_STORE",
            metavar="URL",
            help="SQLite or PostgreSQL URL of the statistics store.",
            show_default="statistics.db in the data folder",
        ),
    ] = None,
    kafka_port: Annotated[int, typer.Option(min=0, max=65535, help="Kafka's port. 0 picks a free one.")] = 0,
    kafka_heap: Annotated[
        int, typer.Option(min=256, help="Kafka's heap in MiB; thousands of applications need 1024.")
    ] = HEAP_MIB,
    database: OptionalDatabaseUrl = None,
    admin: Annotated[bool, typer.Option(help="Serve the web console and HTTP API.")] = True,
    admin_port: Annotated[
        int | None,
        typer.Option(
            min=0,
            max=65535,
            help="The web console's port.",
            show_default=f"{ADMINISTRATION_PORT}, or a free one with --port 0",
        ),
    ] = None,
    spark_workers: Annotated[
        int,
        typer.Option(min=0, max=16, help="Run router and sinks on a Spark cluster with this many workers."),
    ] = 0,
    kafka: ExistingKafka = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    topic_config: TopicConfig = None,
    ordering_rule: OrderingRule = None,
    edges: Annotated[
        int, typer.Option(min=0, max=64, help="Additional gateways in the edge role, listed last in `mqtt`.")
    ] = 0,
    coordinators: Annotated[int, typer.Option(min=0, max=64, help="Additional coordinators.")] = 0,
    routers: Annotated[
        int, typer.Option(min=1, max=8, help="Routers: one is active, the others are standbys.")
    ] = 1,
    hooks: Annotated[
        Path | None,
        typer.Option(
            exists=True,
            dir_okay=False,
            metavar="FILE",
            help="A TOML file of transformations and rules for the router; reloaded when edited.",
        ),
    ] = None,
    rollover: Annotated[
        Literal["seamless", "pause"] | None,
        typer.Option(
            help="How the router reloads its table. A rule with `kafka_topic` needs `pause`.",
            show_default="seamless",
        ),
    ] = None,
    integrations: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE", help="Run the bridges, webhooks and Kafka integrations of this TOML file."
        ),
    ] = None,
    router_heap: Annotated[
        int | None,
        typer.Option(
            min=480,
            help="The router's heap in MiB.",
            show_default="640, or what --devices and the packet limit need",
        ),
    ] = None,
    devices: Devices = None,
    client_partitions: ClientPartitions = None,
    retention: Retention = None,
    disk_reserve_mib: Annotated[
        int,
        typer.Option(
            min=0,
            envvar=RESERVE_VARIABLE,
            help="Reject publishes while less is free on the data folder's disk, and less than a tenth of it.",
        ),
    ] = RESERVE_MIB,
    grow: Annotated[
        bool,
        typer.Option("--grow", help="First give an existing cluster these --partitions and --ordering-rule."),
    ] = False,
) -> None:
    """Run Kafka, the router and the gateways on this machine until Ctrl-C.

    When it accepts clients it prints one line, `READY {json}`: `mqtt` (a list of node, host, port and websocket_port),
    `kafka` (the bootstrap servers), `kafka_config`, `topic_prefix`, `data`, `store` (the embedded store's URL), `admin`
    (the web console's), and `metrics` (a URL per component). Crashed components are restarted. Data persists in the
    data folder.

    With `--kafka` or `--kafka-config` it uses an existing cluster, and creates the topics that are missing there.
    """
    if grow and partitions is None and not ordering_rule:
        raise UsageError("--grow needs the new count or rules: add --partitions N or --ordering-rule RULE.")
    if ws_port is None:
        ws_port = WEBSOCKET_PORT if port else 0
    if admin_port is None:
        admin_port = ADMINISTRATION_PORT if port else 0
    if admin and not can_administrate():
        notify("The web console is not installed: install sluicemq[admin] to enable it.")
        admin = False
    options = StackOptions(
        data,
        gateways,
        host,
        port,
        ws_port,
        kafka_port,
        kafka_heap,
        partitions,
        batch_seconds,
        persistence=store != NO_STORE,
        store=store_url(store),
        archive=archive,
        archive_format=archive_format,
        archive_filters=_topic_filters(archive_topic_filter, "--archive-topic-filter"),
        archive_keep_days=archive_keep_days,
        message_store=message_store,
        message_store_filters=_topic_filters(message_store_topic_filter, "--message-store-topic-filter"),
        statistics=statistics,
        statistics_store=statistics_store,
        administration=admin,
        administration_port=admin_port,
        database=database,
        spark_workers=spark_workers,
        kafka=existing_cluster(kafka, kafka_config),
        topic_prefix=topic_names(topic_prefix).prefix,
        topic_overrides=topic_overrides(topic_config, retention),
        disk_reserve=disk_reserve_mib,
        default_partitions=1,
        ordering_rules=ordering_rules(ordering_rule),
        edges=edges,
        coordinators=coordinators,
        routers=routers,
        router_heap=router_heap,
        devices=devices,
        client_partitions=client_partitions,
        integrations=integrations,
        router_options=(
            *(("--hooks", str(hooks.absolute())) if hooks else ()),
            *(("--rollover", rollover) if rollover else ()),
        ),
    )
    for number in STOP_SIGNALS:
        signal.signal(number, request_stop)
    try:
        if grow:
            grow_stack(options, notify)
        with embedded_stack(options, notify) as stack, _awaiting_sinks(stack):
            print(f"READY {stack_json(stack)}", flush=True)  # noqa: T201  (the line that scripts wait for)
            if not stack.mqtt:
                notify("No node accepts MQTT clients, so `sluicemq backup` now makes an exact copy.")
            if stack.administration:
                announce_console(stack.administration, is_own=database is None)
            with watching_health(stack.connection, stack.topics.prefix, notify):
                threading.Event().wait()
    except StopRequested:
        notify("Stopped.")


@contextmanager
def _awaiting_sinks(stack: Stack) -> Iterator[None]:
    """Sinks that are stopped during their start would store nothing of this run."""
    try:
        yield
    finally:
        if not stack.restarts("sink"):
            with suppress(PartError):
                stack.wait_ready("sink", _SINK_START_SECONDS)


def announce_console(administration: Administration, *, is_own: bool) -> None:
    """Print the console's URL and, if there are no users, how to create the first.

    Args:
        administration: The console's URL and database.
        is_own: Whether the stack created the database. Other URLs may contain a password and are not printed.
    """
    notify(f"The web console is starting at {administration.url}/")
    if administration.has_users:
        return
    setting = f"SLUICEMQ_DATABASE={administration.database} " if is_own else ""
    config = f" --config {shlex.quote(str(file))}" if (file := file_path()) else ""
    notify(f"No users exist yet. Create the administrator with:  {setting}sluicemq users add NAME{config}")


def stack_json(stack: Stack) -> str:
    """The stack's addresses and data folder as JSON."""
    where = {
        "mqtt": [asdict(address) for address in stack.mqtt],
        "kafka": stack.kafka,
        "kafka_config": stack.connection.config_file and str(stack.connection.config_file),
        "topic_prefix": stack.topics.prefix,
        "data": str(stack.data),
        "store": stack.store if "valkey" in stack.supervisor.names else None,  # another may have a password
        "admin": stack.administration and stack.administration.url,
        "metrics": dict(stack.metrics),
    }
    return json.dumps(where)


def request_stop(_number: int, _frame: FrameType | None) -> None:
    """Signal handler that raises StopRequested once."""
    for number in STOP_SIGNALS:  # A second Ctrl-C must not interrupt the shutdown.
        signal.signal(number, signal.SIG_IGN)
    notify("Stopping …")
    raise StopRequested


def _topic_filters(given: list[str] | None, flag: str) -> tuple[str, ...]:
    try:
        return tuple(TopicPattern.parse(pattern).filter for pattern in given or ())
    except TopicError as error:
        raise typer.BadParameter(str(error), param_hint=flag) from None
