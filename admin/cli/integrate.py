"""`sluicemq integrate`: run or check the integrations of a file."""

import asyncio
import os
import socket
from contextlib import ExitStack
from pathlib import Path
from typing import Annotated

import typer

from admin.cli.console import notify, out
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, load_connection, topic_names
from admin.cli.telemetry import ListenMetrics, LogFormatName, LogLevelName, read_telemetry
from admin.errors import AdminError, UsageError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.integrations.check import Outcome, check_connections
lazy from admin.integrations.kafka_job import running_kafka_job
lazy from admin.stack.jars import login_environment
lazy from edge.integrations.worker import build_integrations, reporting, run_worker
lazy from sluicemq.configuration.integrations.bridge import BrokerUrl
lazy from sluicemq.configuration.integrations.file import Integrations, read_integrations
lazy from sluicemq.configuration.startup import configured_text
lazy from sluicemq.kafka_config.connection import CONFIG_VARIABLE
lazy from sluicemq.kafka_io.version_check import exiting_on_other_version
lazy from sluicemq.telemetry.addresses import Address, address_text
lazy from sluicemq.telemetry.logs import configure_logs


def integrate(
    file: Annotated[Path, typer.Argument(help="The integrations, in TOML.", show_default=False)],
    check: Annotated[
        bool, typer.Option("--check", help="Validate the file, try each connection, and exit.")
    ] = False,
    broker: Annotated[
        list[str] | None,
        typer.Option(metavar="URL", help="A gateway, in place of the file's `broker.url`. Repeatable."),
    ] = None,
    worker_id: Annotated[
        str | None, typer.Option(help="This worker's name in the status.", show_default="the host name")
    ] = None,
    kafka_job: Annotated[
        bool, typer.Option(help="Also run the Spark job for the file's Kafka tables. Only one worker may.")
    ] = True,
    checkpoint: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER",
            help="That job's folder for checkpoints and logs.",
            show_default="FILE.checkpoint",
        ),
    ] = None,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    listen_metrics: ListenMetrics = None,
    log_format: LogFormatName = "text",
    log_level: LogLevelName = "warning",
) -> None:
    """Run MQTT bridges, webhooks and Kafka integrations until SIGTERM or Ctrl-C.

    A second worker with the same file stands by for the bridges and webhooks. Each prints `INTEGRATING {json}` when
    every integration has made its first attempt. Bridges and webhooks need Kafka only to report their state.
    """
    telemetry = read_telemetry(listen_metrics, log_format, log_level)
    topics = topic_names(topic_prefix)
    tables = _with_gateways(read_integrations(file), broker)
    integrations = build_integrations(tables)
    has_job = kafka_job and bool(tables.to_kafka or tables.from_kafka)
    has_kafka = has_job or kafka or kafka_config or configured_text(CONFIG_VARIABLE)
    connection = load_connection(kafka, kafka_config) if has_kafka else None
    if check:
        _show(
            asyncio.run(
                check_connections(tables, integrations, connection if has_job else None, topic_prefix)
            )
        )
        return
    worker = worker_id or socket.gethostname()
    configure_logs(telemetry.log_format, telemetry.log_level, part="integrations")
    with ExitStack() as exits:
        is_job_started = None
        if connection:
            exits.enter_context(exiting_on_other_version("worker", connection, topics))
            exits.enter_context(reporting(integrations, connection, topics, worker))
        else:
            notify(
                "Without --kafka, the backlog is unknown, and the status and the console omit these integrations."
            )
        if connection and has_job:
            options = {
                "file": file,
                "worker-id": worker,
                "kafka": connection.bootstrap,
                "kafka-config": connection.config_file,
                "topic-prefix": topic_prefix,
                "listen-metrics": telemetry.listen and _next_port(telemetry.listen),
                "log-format": log_format,
            }
            os.environ.update(login_environment(connection))  # for the job
            folder = checkpoint or Path(f"{file}.checkpoint")
            is_job_started = exits.enter_context(running_kafka_job(folder, options, notify))
        try:
            run_worker(integrations, worker, telemetry.listen, is_job_started or (lambda: True))
        except OSError as error:
            raise UsageError(
                f"Cannot listen on {listen_metrics} ({error.strerror}): give another address."
            ) from error


def _with_gateways(tables: Integrations, urls: list[str] | None) -> Integrations:
    if not urls:
        return tables
    try:
        broker = tables.broker.model_copy(update={"url": tuple(map(BrokerUrl.parse, urls))})
    except ValueError as error:
        raise UsageError(f"--broker is invalid: {error}.") from None
    return tables.model_copy(update={"broker": broker})


def _next_port(address: Address) -> str:
    host, port = address
    return address_text(host, port and port + 1)


def _show(outcomes: list[Outcome]) -> None:
    for outcome in outcomes:
        out.print(
            f"{'ok' if outcome.is_working else 'FAILED':6} {outcome.name}: {outcome.text}", soft_wrap=True
        )
    if failed := sum(not outcome.is_working for outcome in outcomes):
        raise AdminError(f"The file is valid, but {failed} of {len(outcomes)} connections failed.")
