"""`sluicemq gateway`: one gateway, for production."""

import logging
from typing import Annotated, Literal

import typer

from admin.cli.addresses import parse_address
from admin.cli.kafka_options import KafkaConfig, KafkaServers, topic_overrides
from admin.cli.node_options import NodeId, node_flags, require_store
from admin.cli.telemetry import ListenMetrics, LogFormatName, LogLevelName, read_telemetry
from admin.errors import AdminError, UsageError
from sluicemq.contracts.topic_overrides import RETENTION
lazy from admin.node.server import run
lazy from coordinator.errors import CoordinatorError
lazy from edge.gateway.errors import GatewayError
lazy from edge.gateway.settings.config import GatewayConfig
lazy from sluicemq.identity.errors import IdentityError
lazy from sluicemq.kafka_config.errors import KafkaIOError
lazy from sluicemq.stores import StoreError
lazy from sluicemq.telemetry.logs import configure_logs

log = logging.getLogger(__name__)

_LEASE_SHARE = 0.9
"""Of the downlinks' retention. The rest is for an edge that has returned to begin reading."""


def gateway(
    node: NodeId,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    listen: Annotated[
        str | None, typer.Option(help="Address to accept MQTT clients on.", show_default="127.0.0.1:1883")
    ] = None,
    listen_ws: Annotated[
        str | None,
        typer.Option(
            "--listen-ws",
            help="Address to accept MQTT over WebSocket on, at any path.",
            show_default="none, or 127.0.0.1:8084 with LISTENER_WS_ENABLED",
        ),
    ] = None,
    listen_tls: Annotated[
        str | None,
        typer.Option(
            "--listen-tls",
            help="Address to accept MQTT over TLS on; LISTENER_SSL_PEM_CERT and LISTENER_SSL_PEM_KEY name its files.",
            show_default="none, or 127.0.0.1:8883 with LISTENER_SSL_ENABLED",
        ),
    ] = None,
    listen_wss: Annotated[
        str | None,
        typer.Option(
            "--listen-wss",
            help="Address to accept MQTT over WebSocket over TLS on, at any path.",
            show_default="none, or 127.0.0.1:8085 with LISTENER_WSS_ENABLED",
        ),
    ] = None,
    topic_prefix: Annotated[
        str | None, typer.Option(help="Prefix of all Kafka topic names.", show_default="tbmq")
    ] = None,
    listen_metrics: ListenMetrics = None,
    log_format: LogFormatName = "text",
    log_level: LogLevelName = "warning",
    role: Annotated[
        Literal["combined", "edge"],
        typer.Option(
            envvar="SLUICEMQ_ROLE",
            help="`combined` includes a coordinator. An `edge` only terminates MQTT and may be far from Kafka;"
            " it needs a coordinator or a combined gateway in the cluster.",
        ),
    ] = "combined",
    spool: Annotated[
        str | None,
        typer.Option(
            metavar="DIR",
            help="Store publishes here, and keep accepting clients while Kafka is unreachable. Needs `--role edge`.",
            show_default="none, or SLUICEMQ_SPOOL",
        ),
    ] = None,
) -> None:
    """Run one gateway until SIGTERM or Ctrl-C.

    It accepts MQTT 3.1, 3.1.1 and 5.0 clients and prints `LISTENING {json}` when it does. Its other settings come from
    the environment and `--config`; `sluicemq config show` lists them.
    """
    telemetry = read_telemetry(listen_metrics, log_format, log_level)
    given = node_flags(node, kafka, kafka_config, topic_prefix, telemetry) | {"role": role}
    if spool is not None:
        if not spool:
            raise typer.BadParameter("it is empty; name a directory", param_hint="--spool")
        given["spool"] = spool
    if listen is not None:
        given["host"], given["port"] = parse_address(listen)
        given["tcp_enabled"] = True
    for kind, address in (("tls", listen_tls), ("ws", listen_ws), ("wss", listen_wss)):
        if address is not None:
            given[f"{kind}_host"], given[f"{kind}_port"] = parse_address(address)
            given[f"{kind}_enabled"] = True
    config = GatewayConfig.load(**given)
    if role != "edge":
        require_store()
    configure_logs(telemetry.log_format, telemetry.log_level, part="gateway", node=config.node)
    if ignored := config.ignored_settings:
        log.warning("An edge ignores these settings; set them on the coordinators: %s", ", ".join(ignored))
    try:
        config.load_certificates()  # Fail before waiting for Kafka or a coordinator.
        run(_with_covered_lease(config))
    except (CoordinatorError, GatewayError, KafkaIOError, StoreError, IdentityError) as error:
        raise AdminError(f"The gateway cannot run: {error}") from error
    except OSError as error:
        where = error.filename or f"{config.host}:{config.port}"
        raise UsageError(f"Cannot listen on {where} ({error.strerror}): give another address.") from error


def _with_covered_lease(config: GatewayConfig) -> GatewayConfig:
    """While an edge has its lease, its clients count as connected, so Kafka must still have what waits for them."""
    downlinks = map(topic_overrides(None).apply, config.topics.of_edge(config.node))
    retentions = [topic.config.get(RETENTION, "") for topic in downlinks]
    covered = [_LEASE_SHARE * int(retention) / 1_000 for retention in retentions if retention.isdecimal()]
    lease = max(1.0, min([config.lease, *covered]))
    if config.role != "edge" or lease == config.lease:
        return config
    log.warning(
        "The lease is %g s instead of %g, because Kafka keeps this edge's topics no longer",
        lease,
        config.lease,
    )
    return config.model_copy(update={"lease": lease})
