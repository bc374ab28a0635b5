"""The Kafka that a stack uses, embedded or existing: its topics, and how parts are pointed at it."""

import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

from admin.errors import AdminError, UsageError
from admin.internal_topics import sync_internal_topics
from admin.kafka_errors import admin_errors
from admin.kafka_topics import Difference, topic_administration
from admin.stack.data_folder import DataFolder
from admin.stack.jars import login_environment
from admin.stack.supervisor import Part
from admin.topic_audit import DEFAULT_PARTITIONS, TopicAudit, shared_topics
from admin.topic_ordering import establish_rules
from admin.topic_repair import apply_settings, is_harmless, retention_effects
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import OrderingRules
from sluicemq.contracts.topic_overrides import OVERRIDES_VARIABLE, RETENTION, SEGMENT_AGE, TopicOverrides
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
from sluicemq.kafka_config.connection import CONFIG_VARIABLE
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.record_limits import check_packet_limit
from sluicemq.kafka_io.topics import check_cleanup_policies, topics_command


@dataclass(frozen=True)
class StackKafka:
    """A cluster and the stack's topics on it."""

    connection: KafkaConnection
    topics: KafkaTopics
    overrides: TopicOverrides
    is_embedded: bool
    default_partitions: int = DEFAULT_PARTITIONS
    """Partitions of `tbmq.msg.all`, if it does not exist and no count is required."""
    ordering_rules: OrderingRules | None = None
    """What the cluster must have; None accepts what it has."""
    max_packet_size: int = MAX_PACKET_BYTES
    client_partitions: int | None = None
    """The partitions of the session topics and `tbmq.msg.persisted`, if they do not exist."""

    def attach(self, part: Part) -> Part:
        """The part with the topic prefix, the overrides and the path of the client properties; never their content."""
        environment = {
            # Empty if there is no file, to mask an inherited one that is meant for another cluster.
            CONFIG_VARIABLE: str(self.connection.config_file or ""),
            OVERRIDES_VARIABLE: str(self.overrides),
            **login_environment(self.connection),
        }
        command = [*part.command, "--topic-prefix", self.topics.prefix]
        return replace(part, command=command, environment={**part.environment, **environment})

    def claim(self, data: DataFolder) -> None:
        """Check access to an existing cluster, and bind the data folder to this cluster and prefix.

        Raises:
            UsageError: The folder holds the offsets of another cluster or prefix.
            AdminError: The cluster does not answer, or denies access.
        """
        cluster_id = None
        if not self.is_embedded:
            names = [topic.name for topic in self.topics.shared()]
            with admin_errors():
                check_access(self.connection, read=names, write=names)
            with topic_administration(self.connection) as administration:
                cluster_id = administration.admin.cluster_id()
        bind_data_folder(data, cluster_id, self.topics.prefix)

    def prepare_topics(
        self,
        nodes: Iterable[str],
        partitions: int | None,
        on_event: Callable[[str], None],
        edges: Iterable[str] = (),
    ) -> int:
        """Create the missing topics; return the number of partitions of `tbmq.msg.all`.

        Args:
            nodes: The combined gateways and coordinators. Their topics must exist before the router first writes.
            partitions: What `tbmq.msg.all` must have; None accepts what it has.
            on_event: Receives warnings.
            edges: The edges.

        Raises:
            AdminError: The topics cannot be created or used.
        """
        with topic_administration(self.connection, self.overrides) as administration:
            admin = administration.admin
            found = administration.states(self.topics)
            publishes = found.get(self.topics.publishes)
            count = publishes.partitions if publishes else partitions or self.default_partitions
            if partitions not in (None, count):
                raise AdminError(
                    f"Kafka has {count} partitions in {self.topics.publishes}, not {partitions}: give --partitions"
                    f" {count}, or another {'data folder' if self.is_embedded else 'topic prefix'}."
                    + (" --grow adds the missing ones." if partitions and partitions > count else "")
                )
            wanted = shared_topics(self.topics, found, count, self.client_partitions)
            wanted += [topic for node in nodes for topic in self.topics.of_node(node)]
            wanted += [topic for node in edges for topic in self.topics.of_edge(node)]
            establish_rules(administration, self.topics, self.ordering_rules)
            administration.create(wanted, packet_bytes=self.max_packet_size)
            sync_internal_topics(administration, self.topics, on_event, is_own_broker=self.is_embedded)
            audit = TopicAudit(self.topics, found, self.overrides, max_packet_size=self.max_packet_size)
            differences = audit.differences(topic for topic in wanted if topic.name in found)
            if self.is_embedded:
                # Nobody else administers this broker, so its size limits and syncing are brought up to date here.
                changes = [difference for difference in differences if _is_automatic(audit, difference)]
                apply_settings(admin, changes)
                for effect in retention_effects(self.topics, changes):
                    on_event(effect)
                return count
            check_cleanup_policies(self.connection, self.topics)
            check_packet_limit(self.connection, self.topics, self.max_packet_size)
            if differences:
                command = topics_command("repair", self.connection, self.topics.prefix)
                on_event(
                    f"Warning: existing topics differ from what SluiceMQ needs: see `{command} --dry-run`."
                )
            for warning in audit.warnings(len(admin.brokers()), admin.auto_creates_topics()):
                on_event(f"Warning: {warning}")
        return count


def _is_automatic(audit: TopicAudit, difference: Difference) -> bool:
    given = audit.overrides.of(difference.topic)
    follows_retention = difference.setting == SEGMENT_AGE and RETENTION in given
    return difference.setting in given or follows_retention or is_harmless(audit, difference)


def bind_data_folder(data: DataFolder, cluster_id: str | None, prefix: str) -> None:
    """Record which topics the folder's checkpoints and stores refer to; `cluster_id` is None for the embedded broker.

    Raises:
        UsageError: They refer to others.
    """
    if data.has_run:
        used = _binding(data)
        if used != (cluster_id, prefix):
            raise UsageError(
                f"The data folder {data.path} holds the offsets of {_describe(*used)}, and cannot be used with"
                f" {_describe(cluster_id, prefix)}: give another --data folder."
            )
    else:
        data.bind(cluster_id, prefix)
        data.note_current()


def _binding(data: DataFolder) -> tuple[str | None, str]:
    try:
        stored = json.loads(data.binding.read_text())
        return stored["cluster_id"], stored["topic_prefix"]
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UsageError(
            f"Cannot read {data.binding} ({error}): restore it, or give another --data folder."
        ) from error


def _describe(cluster_id: str | None, prefix: str) -> str:
    return f"topic prefix {prefix} on " + (
        f"Kafka cluster {cluster_id}" if cluster_id else "its embedded broker"
    )
