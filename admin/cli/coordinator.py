"""`sluicemq coordinator`: the cluster's services, without MQTT listeners."""

from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix
from admin.cli.node_options import NodeId, node_flags, require_store
from admin.cli.telemetry import ListenMetrics, LogFormatName, LogLevelName, read_telemetry
from admin.errors import AdminError, UsageError
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.node.server import run
lazy from coordinator.config import CoordinatorConfig
lazy from coordinator.errors import CoordinatorError
lazy from sluicemq.kafka_config.errors import KafkaIOError
lazy from sluicemq.stores import StoreError
lazy from sluicemq.telemetry.logs import configure_logs


def coordinator(
    node: NodeId,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    listen_metrics: ListenMetrics = None,
    log_format: LogFormatName = "text",
    log_level: LogLevelName = "warning",
) -> None:
    """Run one coordinator until SIGTERM or Ctrl-C.

    It owns sessions, dispatches shared subscriptions and serves edges, but accepts no MQTT clients. Run it near Kafka
    and the store. It prints `COORDINATING {json}` when it has started. Its other settings come from the environment and
    the `[gateway]` table of `--config`.
    """
    telemetry = read_telemetry(listen_metrics, log_format, log_level)
    config = CoordinatorConfig.load(**node_flags(node, kafka, kafka_config, topic_prefix, telemetry))
    require_store()
    configure_logs(telemetry.log_format, telemetry.log_level, part="coordinator", node=config.node)
    try:
        run(config)
    except (CoordinatorError, KafkaIOError, StoreError) as error:
        raise AdminError(f"The coordinator cannot run: {error}") from error
    except OSError as error:
        raise UsageError(
            f"Cannot listen on {listen_metrics} ({error.strerror}): give another address."
        ) from error
