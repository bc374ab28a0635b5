"""Gives a new cluster its ordering rules and its version, before any message can be published."""

from admin.errors import AdminError
from admin.kafka_errors import admin_errors
from admin.kafka_topics import AUTOMATIC, TopicAdministration
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.ordering import DEFAULT_RULES, SPARKPLUG, OrderingRules
from sluicemq.kafka_io.ordering import propose_rules, read_rules
from sluicemq.kafka_io.settings_log import SettingsLog


@admin_errors()
def establish_rules(
    administration: TopicAdministration,
    names: KafkaTopics,
    wanted: OrderingRules | None,
    replication_factor: int = AUTOMATIC,
) -> list[str]:
    """Give a new cluster its rules and version, before its other topics exist. Returns the topics created for that.

    Safe to interrupt, repeat and run concurrently. A `wanted` of None accepts the rules of an existing cluster, and
    gives a new one the default.

    Raises:
        AdminError: The cluster has other rules than those wanted, or Kafka failed.
    """
    admin = administration.admin
    created = []
    shared = {topic.name: topic for topic in names.shared()}
    states = shared.pop(names.states)
    # Not just tbmq.msg.all: if that was lost, retained messages and sessions still refer to its partitions.
    if shared.keys().isdisjoint(admin.names()):
        created = administration.create([states], replication_factor)
        propose_rules(admin.connection, names, wanted or DEFAULT_RULES)
        SettingsLog(admin.connection, names).write_version()
    if wanted is not None:
        exists = created or names.states in admin.names()
        require_rules(read_rules(admin.connection, names) if exists else OrderingRules(), wanted)
    return created


def require_rules(found: OrderingRules, wanted: OrderingRules) -> None:
    """Raise AdminError if the cluster's rules are not those wanted."""
    # Up to 0.5.0 the default was `sparkplug` alone, and scripts name it to check a cluster that has the default.
    names_the_default = found.patterns == DEFAULT_RULES.patterns and wanted.patterns == (SPARKPLUG,)
    if found.patterns != wanted.patterns and not names_the_default:
        raise AdminError(
            f"This cluster's ordering rules are '{found}', not '{wanted}', and cannot change without a pause:"
            " omit --ordering-rule, or give it to `sluicemq topics grow` or `sluicemq up --grow`."
        )
