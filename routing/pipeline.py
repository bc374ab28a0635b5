"""The plan: publishes ⋈ routes → routed records. The same for batch and stream, and for each trigger.

Every operator that multiplies rows must yield one at a time: see sluicemq.router_steps.columns.row_by_row.
"""

from collections.abc import Collection, Mapping, Sequence

from pyspark.sql import DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.hooks.hooks import Hooks
from routing.size_guard import DEFAULT_LIMITS, SizeLimits, drop_oversize
from sluicemq.contracts.drop_record import MISSING_TOPIC, OVERSIZE
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.message_table import PROBE_KEY
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.formats.topics import Shape
from sluicemq.router_steps.drops import Keep, uncounted
from sluicemq.router_steps.publishes import has_room, read_publishes
from sluicemq.router_steps.routed import ReroutedRange, address_records
from sluicemq.router_steps.targets import find_targets


def route(
    publishes: DataFrame,
    routes: DataFrame,
    shapes: Sequence[Shape],
    topics: KafkaTopics = KafkaTopics(),  # noqa: B008 - it is frozen
    generation: int = 0,
    quarantine: Collection[str] = (),
    exact_guard: bool = False,
    hooks: Hooks | None = None,
    backlog: ReroutedRange | None = None,
    limits: SizeLimits = DEFAULT_LIMITS,
    fences_from: Mapping[int, int] | None = None,
    missing: Collection[str] = (),
    keep: Keep = uncounted,
) -> DataFrame:
    """Route messages to the nodes and persistent clients that subscribe to them.

    Args:
        publishes: Records of `tbmq.msg.all` with headers, as Spark's Kafka source gives them.
        routes: The route table (sluicemq.contracts.route_table), as the `mqtt_routes` data source gives it.
        shapes: The shapes of filters to look for. Routes of other shapes work only in-band.
        topics: The names of the Kafka topics.
        generation: The router's generation, for answers to probes.
        quarantine: Kafka topics not to write to, because they are missing or unavailable.
        exact_guard: Whether the size check includes headers (see `read_publishes`).
        hooks: User-defined transformations and rules; None adds nothing to the plan.
        backlog: Limits older messages to the Kafka topics that lack them.
        limits: Larger records are dropped.
        fences_from: The end offsets of `tbmq.msg.all`, read before `shapes` and `routes`. The query fails at a later
            fence that requires a newer table, so it must not start after these offsets. None ignores all fences.
        missing: The part of `quarantine` whose messages are lost.
        keep: Drops their records and, with `exact_guard`, those that exceed Kafka's limits.

    Returns:
        topic, key, value, headers: what Spark's Kafka sink takes. One row for each (message, filter, target) whose kind
        takes the message's QoS, and for a probe one for each partition of the subscription table.
    """
    if hooks is None:
        messages = read_publishes(publishes, limit=LARGEST_RECORD_BYTES if exact_guard else limits.routed)
        has_rules = False
        kafka_topics = frozenset[str]()
    else:
        messages = hooks.to_route(publishes, exact_guard, topics.hooked)
        if limits.routed < LARGEST_RECORD_BYTES and not exact_guard:  # hooks apply only that limit
            messages = messages.where(has_room(False, limits.routed))
        has_rules = hooks.has_rules
        kafka_topics = hooks.kafka_topics | {topics.hooked}
    if exact_guard:  # until then, the limit is above any gateway's
        # Measured once, but dropped after the join: without a target, nobody misses the message.
        messages = messages.withColumn("fits", has_room(True, limits.routed))

    def drop(records: DataFrame) -> DataFrame:
        if exact_guard:
            records = keep(records, F.col("fits"), OVERSIZE)
        if missing:
            is_lost = F.col("topic").isin(*sorted(missing)) & (F.col("filter") != PROBE_KEY)
            records = keep(records, ~is_lost, MISSING_TOPIC)
        return drop_oversize(records, limits.rule_topics, keep if exact_guard else uncounted)

    targets = find_targets(messages, routes, shapes, kafka_topics, fences_from)
    return address_records(targets, topics, generation, quarantine, has_rules, kafka_topics, backlog, drop)
