"""`sluicemq topics`: create, check, repair, grow and describe the Kafka topics."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Annotated, Literal

import typer
from rich.table import Column, Table

from admin.cli.console import notify, out
from admin.cli.kafka_options import (
    Devices,
    KafkaConfig,
    KafkaServers,
    Retention,
    TopicConfig,
    TopicPrefix,
    checked_connection,
    topic_names,
    topic_overrides,
)
from admin.cli.ordering_option import OrderingRule, ordering_rules
from admin.cli.topic_acls import acls
from admin.cli.topic_growth import grow
from admin.errors import AdminError, UsageError, reported_as
from admin.topic_audit import DEFAULT_PARTITIONS, TopicAudit, is_advisory, shared_topics
from sluicemq.formats.message_topics import DEFAULT_PREFIX, LARGEST_PACKET_BYTES, MAX_PACKET_BYTES
lazy from admin.formatting import counted
lazy from admin.internal_topics import internal_differences, sync_internal_topics
lazy from admin.kafka_errors import admin_errors
lazy from admin.kafka_requirements import (
    access_warnings,
    cluster_problems,
    group_problems,
    missing_requests,
    version_warnings,
)
lazy from admin.kafka_topics import AUTOMATIC, Difference, TopicAdministration, topic_administration
lazy from admin.topic_ordering import establish_rules, require_rules
lazy from admin.topic_repair import obstacle, plan_replicas, repair_topics, retention_effects
lazy from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
lazy from sluicemq.contracts.ordering import OrderingRules
lazy from sluicemq.contracts.record_sizes import sized_for
lazy from sluicemq.contracts.sizing import client_partitions
lazy from sluicemq.formats.errors import ContractError
lazy from sluicemq.identity.changes import record_change
lazy from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError, OtherVersionError
lazy from sluicemq.kafka_io.ordering import read_rules
lazy from sluicemq.kafka_io.version_check import check_version

app = typer.Typer(
    help="Create, check, repair, grow and describe the Kafka topics of a cluster.", no_args_is_help=True
)

Nodes = Annotated[
    list[str] | None, typer.Option("--node", help="A node whose own topics to include; repeatable.")
]
Role = Annotated[
    Literal["combined", "edge", "coordinator"],
    typer.Option(help="The role of each `--node`. An edge also has an uplink and an event topic."),
]
Partitions = Annotated[
    int | None,
    typer.Option(
        min=1,
        help="Partitions of tbmq.msg.all, which carries all messages.",
        show_default=f"the current count; {DEFAULT_PARTITIONS} for a new cluster",
    ),
]
SubscriptionPartitions = Annotated[int, typer.Option(min=1, help="Partitions of the subscription log.")]
_BY_DEVICES = "the current count; for a new cluster 4, or what --devices needs"
SessionPartitions = Annotated[
    int | None,
    typer.Option(
        min=1,
        help="Partitions of the session topics, the inbox and the edge leases.",
        show_default=_BY_DEVICES,
    ),
]
PersistedPartitions = Annotated[
    int | None,
    typer.Option(
        min=1, help="Partitions of the message topic for persistent sessions.", show_default=_BY_DEVICES
    ),
]
SharePartitions = Annotated[
    int, typer.Option(min=1, help="Partitions of the message topic for share groups.")
]
ReplicationFactor = Annotated[
    int | None,
    typer.Option(min=1, help="Replicas that every partition needs.", show_default="that of tbmq.msg.all"),
]
MaxPacketSize = Annotated[
    int,
    typer.Option(
        min=256,
        max=LARGEST_PACKET_BYTES,
        envvar="NETTY_MAX_PAYLOAD_SIZE",
        help="The largest MQTT packet, in bytes, that the topics must allow. A higher limit is kept.",
    ),
]

_PARTITION_FLAGS = {
    "publishes": "--partitions",
    "subscriptions": "--subscription-partitions",
    "session_requests": "--session-partitions",
    "persisted": "--persisted-partitions",
    "shares": "--share-partitions",
}
"""By the attribute of `KafkaTopics` whose partition count they set."""


@app.command()
def create(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    node: Nodes = None,
    partitions: Partitions = None,
    subscription_partitions: SubscriptionPartitions = 2,
    session_partitions: SessionPartitions = None,
    persisted_partitions: PersistedPartitions = None,
    share_partitions: SharePartitions = 4,
    replication_factor: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Replicas of each partition.",
            show_default="that of tbmq.msg.all; at first min(3, brokers), or the cluster's default if higher",
        ),
    ] = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    topic_config: TopicConfig = None,
    ordering_rule: OrderingRule = None,
    max_packet_size: MaxPacketSize = MAX_PACKET_BYTES,
    role: Role = "combined",
    devices: Devices = None,
    retention: Retention = None,
) -> None:
    """Create the topics that are missing, and leave the others unchanged.

    Exit status 1 if one of them exists with other partitions or settings. Differences in replication or segment size,
    and in other topics under the prefix, are only warnings.
    """
    names = topic_names(topic_prefix)
    overrides = topic_overrides(topic_config, retention)
    rules = ordering_rules(ordering_rule)
    node_topics = _node_topics(names, node, role)
    counts = partitions, subscription_partitions, session_partitions, persisted_partitions, share_partitions
    with topic_administration(checked_connection(kafka, kafka_config), overrides) as administration:
        topics = _shared_topics(administration, names, counts, devices) + node_topics
        created = establish_rules(administration, names, rules, replication_factor or AUTOMATIC)
        try:
            created += administration.create(topics, replication_factor or AUTOMATIC, max_packet_size)
        finally:
            if created:
                record_change(f"Created {counted(len(created), 'Kafka topic')}", topics=created)
        sync_internal_topics(administration, names, notify)
        notify(*([f"Created {name}" for name in created] or ["All topics already exist."]))
        notify(_rules_line(administration, names), *_version_warnings(administration, names))
        differences = _audit(administration, names, replication_factor, max_packet_size).differences(topics)
    if differences:
        _print(differences)
        notify("Warning: existing topics differ.", *_remedies(names, differences))
    required = {topic.name for topic in topics}
    if any(difference.topic in required and not is_advisory(difference) for difference in differences):
        raise typer.Exit(1)


@app.command()
def check(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    node: Nodes = None,
    partitions: Partitions = None,
    subscription_partitions: SubscriptionPartitions = 2,
    session_partitions: SessionPartitions = None,
    persisted_partitions: PersistedPartitions = None,
    share_partitions: SharePartitions = 4,
    replication_factor: ReplicationFactor = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    topic_config: TopicConfig = None,
    ordering_rule: OrderingRule = None,
    max_packet_size: MaxPacketSize = MAX_PACKET_BYTES,
    role: Role = "combined",
    devices: Devices = None,
    retention: Retention = None,
) -> None:
    """Check that the cluster meets SluiceMQ's requirements, and the topics under the prefix. It creates none.

    Exit status 1 if a requirement is unmet, or a topic is missing or has other partitions, replication or settings.
    """
    names = topic_names(topic_prefix)
    overrides = topic_overrides(topic_config, retention)
    rules = ordering_rules(ordering_rule)
    node_topics = _node_topics(names, node, role)
    counts = partitions, subscription_partitions, session_partitions, persisted_partitions, share_partitions
    with topic_administration(checked_connection(kafka, kafka_config), overrides) as administration:
        admin = administration.admin
        if lacking := list(missing_requests(admin)):  # The other checks would need them.
            notify(*lacking)
            raise typer.Exit(1)
        topics = _shared_topics(administration, names, counts, devices) + node_topics
        audit = _audit(administration, names, replication_factor, max_packet_size)
        if names.states in audit.found:
            notify(_rules_line(administration, names, rules))
        planned = [administration.overrides.apply(sized_for(topic, audit.packet_bytes)) for topic in topics]
        problems = [*cluster_problems(admin, names, planned), *group_problems(admin.connection, names)]
        warnings = [f"Warning: {text}" for text in (*version_warnings(admin), *access_warnings(admin, names))]
        differences = audit.differences(topics) + internal_differences(administration, audit.replication)
    if differences:
        _print(differences)
        notify(*_remedies(names, differences))
    notify(*warnings, *(problems or ["The cluster meets SluiceMQ's requirements."]))
    if differences or problems:
        raise typer.Exit(1)
    notify(f"All {len(audit.found)} topics are correct; the replication factor is {audit.replication}.")


@app.command()
def repair(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    replication_factor: ReplicationFactor = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    topic_config: TopicConfig = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Show the changes without making them.")] = False,
    max_packet_size: MaxPacketSize = MAX_PACKET_BYTES,
    retention: Retention = None,
) -> None:
    """Correct the settings of all topics under the prefix and add missing replicas, while the cluster runs.

    Exit status 1 if a difference needs a decision: a missing topic, a partition count, or a shorter retention.
    """
    names = topic_names(topic_prefix)
    overrides = topic_overrides(topic_config, retention)
    with topic_administration(checked_connection(kafka, kafka_config), overrides) as administration:
        audit = _audit(administration, names, replication_factor, max_packet_size)
        obstacles = {
            difference: obstacle(audit, difference)
            for difference in audit.differences(shared_topics(names, audit.found))
        }
        changes = [obstacle for obstacle, reason in obstacles.items() if reason is None]
        changes += internal_differences(administration, audit.replication)
        replicas = plan_replicas(audit, administration.admin.brokers())
        if changes:
            _print(changes)
            notify(*retention_effects(names, changes))
        if dry_run or not changes:
            notify("Dry run: nothing was changed." if changes else "No changes to make.")
        else:
            if replicas:
                notify(
                    f"Adding replicas to {len(replicas)} partitions; waiting for Kafka to copy their data …"
                )
            repair_topics(administration.admin, audit, changes, replicas)
            notify(f"Repaired {len({change.topic for change in changes})} topics.")
    if remaining := [reason for reason in obstacles.values() if reason]:
        notify(*remaining)
        raise typer.Exit(1)


@app.command()
def describe(
    kafka: KafkaServers = None, kafka_config: KafkaConfig = None, topic_prefix: TopicPrefix = DEFAULT_PREFIX
) -> None:
    """List the topics that exist, with their partitions, settings and replicas, and the ordering rules."""
    names = topic_names(topic_prefix)
    with topic_administration(checked_connection(kafka, kafka_config)) as administration:
        found = administration.states(names)
        rules = _rules_line(administration, names) if names.states in found else None
    table = Table(Column("Kafka topic", no_wrap=True), "partitions", "settings", "replicas")
    for state in found.values():
        settings = "\n".join(f"{name}={value}" for name, value in state.config.items())
        table.add_row(state.name, str(state.partitions), settings, str(state.replication))
    out.print(table)
    if rules:
        out.print(rules)


app.command()(grow)
app.command()(acls)


def _shared_topics(
    administration: TopicAdministration,
    names: KafkaTopics,
    counts: tuple[int | None, int, int | None, int | None, int],
    devices: int | None,
) -> list[KafkaTopic]:
    """`counts` are the arguments of `KafkaTopics.shared`, with None for what the cluster has, or else needs."""

    def current(topic: str, if_new: int) -> int:
        existing = administration.existing([topic])
        return existing[0].partitions if existing else if_new

    publishes, subscriptions, sessions, persisted, shares = counts
    publishes = publishes or current(names.publishes, DEFAULT_PARTITIONS)
    return names.shared(
        publishes,
        subscriptions,
        sessions or current(names.session_requests, client_partitions(devices)),
        persisted or current(names.persisted, client_partitions(devices)),
        shares,
        delayed_partitions=current(names.delayed, publishes),
    )


def _version_warnings(administration: TopicAdministration, names: KafkaTopics) -> Iterator[str]:
    try:
        with suppress(KafkaAccessError, KafkaNotReadyError):  # `_rules_line` has said so
            check_version(administration.admin.connection, names)
    except OtherVersionError as error:
        yield f"Warning: {error}."


def _rules_line(
    administration: TopicAdministration, names: KafkaTopics, required: OrderingRules | None = None
) -> str:
    """Show the stored rules. Unless some are required, a user who may not read records only gets a warning."""
    try:
        with admin_errors():
            found = read_rules(administration.admin.connection, names)
    except AdminError as error:
        if required:
            raise
        return f"Warning: {error}"
    if required:
        require_rules(found, required)
    if found.patterns and not found.below_mount_points:
        return f"Ordering rules: {found}\nThey apply below mount points only after `sluicemq topics grow`."
    return f"Ordering rules: {found}"


def _node_topics(names: KafkaTopics, nodes: list[str] | None, role: str) -> list[KafkaTopic]:
    if role != "combined" and not nodes:
        raise UsageError(f"--role {role} applies to no node: add --node.")
    topics_of = names.of_edge if role == "edge" else names.of_node
    with reported_as(UsageError, ContractError):
        return [topic for node in dict.fromkeys(nodes or []) for topic in topics_of(node)]


def _audit(
    administration: TopicAdministration, names: KafkaTopics, replication: int | None, packet_bytes: int
) -> TopicAudit:
    """Read the topics, and print the warnings about the cluster."""
    admin = administration.admin
    audit = TopicAudit(
        names, administration.states(names), administration.overrides, replication, packet_bytes
    )
    for warning in audit.warnings(len(admin.brokers()), admin.auto_creates_topics()):
        notify(f"Warning: {warning}")
    return audit


def _remedies(names: KafkaTopics, differences: list[Difference]) -> Iterator[str]:
    """Only those that help with these differences."""
    settings = {difference.setting for difference in differences}
    if "topic" in settings:
        yield "`sluicemq topics create` adds missing topics."
    if settings - {"topic", "partitions"}:
        yield "`sluicemq topics repair` corrects settings and replication."
    if counts := {
        difference.topic: difference.found for difference in differences if difference.setting == "partitions"
    }:
        flags = " ".join(
            f"{flag} {counts[topic]}"
            for attribute, flag in _PARTITION_FLAGS.items()
            if (topic := getattr(names, attribute)) in counts
        )
        keep = (
            f"give {flags}"
            if flags
            else "delete that topic if it holds nothing you need, and create it again"
        )
        yield (
            "A partition count cannot change, because keys would move to other partitions:"
            f" {keep}, or start a new cluster under another --topic-prefix."
        )
        if names.publishes in counts:
            yield f"Only {names.publishes} can get more, during a pause: see `sluicemq topics grow --help`."


def _print(differences: list[Difference]) -> None:
    table = Table(Column("Kafka topic", no_wrap=True), "setting", "expected", "actual")
    for difference in differences:
        table.add_row(difference.topic, difference.setting, difference.wanted, difference.found)
    out.print(table)
