"""What `sluicemq gateway` and `sluicemq coordinator` have in common."""

from pathlib import Path
from typing import Annotated, Any

import typer

from admin.cli.kafka_options import load_connection, topic_overrides
lazy from sluicemq.telemetry.settings import TelemetrySettings

NodeId = Annotated[
    str,
    typer.Option(
        envvar="TB_SERVICE_ID", help="This node's id: unique in the cluster, stable across restarts."
    ),
]


def node_flags(
    node: str, kafka: str | None, kafka_config: Path | None, prefix: str | None, telemetry: TelemetrySettings
) -> dict[str, Any]:
    """The settings that override the environment and the file; raises UsageError."""
    connection = load_connection(kafka, kafka_config)
    topic_overrides(None)  # Reject an invalid SLUICEMQ_TOPIC_CONFIG before anything starts.
    flags: dict[str, Any] = {
        "node": node,
        "kafka": connection.bootstrap,
        "kafka_config": connection.config_file,
        "metrics_listen": telemetry.listen,
    }
    return flags if prefix is None else flags | {"topic_prefix": prefix}
