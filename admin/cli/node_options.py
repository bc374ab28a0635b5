"""What `sluicemq gateway` and `sluicemq coordinator` have in common."""

from pathlib import Path
from typing import Annotated, Any

import typer

from admin.cli.kafka_options import load_connection, topic_overrides
from admin.errors import UsageError
from sluicemq.contracts.cluster_settings import NO_STORE, STORE
lazy from sluicemq.configuration.startup import configured_text
lazy from sluicemq.telemetry.settings import TelemetrySettings

NodeId = Annotated[
    str,
    typer.Option(
        envvar="TB_SERVICE_ID", help="This node's id: unique in the cluster, stable across restarts."
    ),
]


def require_store() -> None:
    """An MQTT 3 client cannot be told that its session is not kept, so only the operator may decide that."""
    if configured_text(STORE) is None:
        raise UsageError(
            f"There is no session store, so nothing could be queued for offline clients: set {STORE} to its URL,"
            f" or to {NO_STORE} to end every session with its connection."
        )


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
