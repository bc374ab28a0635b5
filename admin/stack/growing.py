"""`sluicemq up --grow`: first a run without nodes, in which the readers finish the old partitions."""

from collections.abc import Callable
from dataclasses import replace

from admin.backup.logs import opened_logs
from admin.growing import await_preconditions, grow
from admin.stack.data_folder import KAFKA_FOLDER
from admin.stack.embedded import StackOptions, embedded_stack
from admin.stack.kafka import stored_partitions
from sluicemq.contracts.kafka_topics import KafkaTopics

_SECONDS_TO_CATCH_UP = 600.0
_BATCH_SECONDS = 5  # the router stores its position so often


def grow_stack(options: StackOptions, notify: Callable[[str], None]) -> None:
    """Give an existing cluster `options.partitions` and `ordering_rules`. Raises as `embedded_stack` and `grow` do."""
    topics = KafkaTopics(options.topic_prefix)
    count = _current_count(options, topics)
    wanted = max(options.partitions or 0, count)
    rules = options.ordering_rules
    if not count or (wanted == count and rules is None):
        return
    change = (
        f"from {count} to {wanted} partitions" if wanted > count else f"with the ordering rules '{rules}'"
    )
    notify(f"Growing {topics.publishes} {change}; clients can connect afterwards")
    without_nodes = replace(
        options,
        partitions=count,
        ordering_rules=None,
        gateways=0,
        edges=0,
        coordinators=0,
        routers=1,
        administration=False,
        batch_seconds=_BATCH_SECONDS,
        always_runs_kafka_integrations=True,
    )
    with embedded_stack(without_nodes) as stack, opened_logs(stack.connection, topics) as logs:
        await_preconditions(logs, notify, _SECONDS_TO_CATCH_UP)
        stack.supervisor.stop_part("router")
        grow(logs, wanted, rules, notify)


def _current_count(options: StackOptions, topics: KafkaTopics) -> int:
    """0 for a new cluster."""
    if options.kafka is None:
        return stored_partitions(options.data / KAFKA_FOLDER, topics.publishes)
    with opened_logs(options.kafka, topics) as logs:
        return len(logs.ends(topics.publishes))
