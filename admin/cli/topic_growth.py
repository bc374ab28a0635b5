"""`sluicemq topics grow`."""

from typing import Annotated

import typer

from admin import growing
from admin.cli.console import notify
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.cli.ordering_option import OrderingRule, ordering_rules
from sluicemq.contracts.routed_record import RULE_STRIDE
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.backup.logs import opened_logs
lazy from admin.stack.router import slots_for
lazy from sluicemq.identity.changes import record_change
lazy from sluicemq.kafka_io.ordering import read_rules


def grow(
    partitions: Annotated[
        int | None,
        typer.Option(
            min=1, max=RULE_STRIDE - 1, help="The new count for tbmq.msg.all.", show_default="the present one"
        ),
    ] = None,
    ordering_rule: OrderingRule = None,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    timeout: Annotated[
        float, typer.Option(min=0, help="Seconds to wait for the router and Kafka integrations to catch up.")
    ] = growing.SECONDS_TO_CATCH_UP,
    allow_reordering: Annotated[
        bool,
        typer.Option(
            "--allow-reordering",
            help="Go ahead although messages wait for a group of APPLICATIONs, a Kafka integration or their delay.",
        ),
    ] = False,
) -> None:
    """Add partitions to tbmq.msg.all, so that the router uses more cores, or change the ordering rules.

    First stop all coordinators and combined gateways, and then the routers. Edges keep their clients and go on
    accepting publishes. Exit status 1 if a step is missing; nothing is changed then. It is safe to run it again.
    """
    names = topic_names(topic_prefix)
    wanted = ordering_rules(ordering_rule)
    with opened_logs(cluster_connection(kafka, kafka_config, names), names) as logs:
        has_changed = growing.grow(
            logs, partitions, wanted, notify, timeout, allows_reordering=allow_reordering
        )
        partitions = partitions or len(logs.ends(names.publishes))
        layout = f"{partitions} partitions and the ordering rules '{read_rules(logs.kafka, names)}'"
    if has_changed:
        record_change(f"Gave {names.publishes} {layout}", topics=[names.publishes])
    notify(
        f"{names.publishes} {'now' if has_changed else 'already'} has {layout}.",
        f"Start the routers, each with {slots_for(partitions)} task slots, and then the coordinators.",
    )
