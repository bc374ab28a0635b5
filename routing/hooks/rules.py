"""Rules derive an additional message, for another MQTT topic or an external Kafka topic.

A rule is `SELECT … AS topic[, … AS payload][, … AS user_properties] FROM messages [WHERE …]`. A message is repeated
for each rule that it matches, so one task writes it and its derived messages in order. Rules never see derived
messages, so they cannot loop.
"""

from collections.abc import Sequence
from typing import Any

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.errors import HooksError
from routing.hooks.analysis import analyzed, column, describe_error, kind, members, parse
from routing.hooks.attempts import attempt
from routing.hooks.configuration import Rule
from routing.hooks.guarding import reject_functions
from routing.hooks.messages import ORIGINAL, SOURCE, WRITABLE, is_topic, with_properties
from routing.hooks.reports import KAFKA_ONLY, as_report
from sluicemq.contracts.route_table import KAFKA
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES
from sluicemq.formats.message_table import ROUTES_DDL
from sluicemq.formats.message_topics import LARGEST_RECORD_BYTES
from sluicemq.router_steps.columns.row_by_row import row_by_row
from sluicemq.router_steps.publishes import has_room

_FORM = "write SELECT … AS topic, … AS payload FROM messages WHERE …"
_PUBLISH = ("topic", "value", "headers", "partition", "offset", "hits", ORIGINAL)
_RULE = "_rule"
"""The column with the index (`at`) of the rule that a row is for, and the `error` of its condition."""
_NO_RULE = -1


def apply_rules(
    messages: DataFrame,
    rules: Sequence[Rule],
    exact_guard: bool,
    applies: Sequence[Column],
    reports_to: str | None,
) -> DataFrame:
    """Messages → publishes: each message, followed by the output of each rule.

    Drops derived messages that have an invalid topic or are too large. `applies` limits each rule to some
    messages, in the order of `rules`. A rule that fails yields only a report to the Kafka topic `reports_to`, if any.

    Raises:
        HooksError: A rule is malformed or unsupported.
    """
    source = F.col(SOURCE)
    itself = F.struct(*(source[name].alias(name) for name in _PUBLISH), _kafka_route(None))
    spark = messages.sparkSession
    current = F.col(_RULE)
    conditions = {}
    attempts = {}
    for at, (rule, is_applied) in enumerate(zip(rules, applies, strict=True)):
        selected, condition = _parts(messages, rule)
        conditions[f"matches_{at}"] = attempt(spark, condition, ~source["passes_by"] & is_applied)
        is_due = (current["at"] == at) & current["error"].isNull()
        attempts[f"rule_{at}"] = attempt(spark, _output(messages, rule, selected), is_due)
    made = []
    for at, (rule, result) in enumerate(zip(rules, map(F.col, attempts), strict=True)):
        row = F.when(result["value"].isNotNull(), _derived(rule, result["value"]))
        if reports_to is not None:
            error = F.coalesce(result["error"], F.when(current["at"] == at, current["error"]))
            report = as_report(itself, rule.title, error, F.lit(False), reports_to)
            row = row.when(error.isNotNull(), report)
        made.append(row)
    repeated = _repeat_for_rules(messages, conditions)
    attempted = repeated.select(SOURCE, _RULE, *(result.alias(name) for name, result in attempts.items()))
    # A generator of one row, because Spark would copy a plain projection into each later filter.
    exploded = F.explode(F.array(F.coalesce(F.when(current["at"] == _NO_RULE, itself), *made)))
    rows = attempted.select(exploded.alias("row")).where(F.col("row").isNotNull())
    is_made = F.col("partition") >= RULES
    kept = ~is_made | (
        F.coalesce(is_topic(F.col("topic")), F.lit(False)) & has_room(exact_guard, LARGEST_RECORD_BYTES)
    )
    publishes = rows.select("row.*").where(kept)
    if not any(rule.kafka_topic for rule in rules):
        return publishes.drop("kafka_route")
    is_kafka = F.col("kafka_route").isNotNull()
    return publishes.select(
        F.when(is_kafka, F.concat(F.lit(KAFKA_ONLY), F.col("topic")))
        .otherwise(F.col("topic"))
        .alias("topic"),
        *_PUBLISH[1:5],
        F.when(is_kafka, F.array("kafka_route")).otherwise(F.col("hits")).alias("hits"),
        ORIGINAL,
    )


def _repeat_for_rules(messages: DataFrame, conditions: dict[str, Column]) -> DataFrame:
    """Add `_RULE`: a row for the message itself, then one for each attempted condition that holds or fails."""

    def entry(at: int, error: Column) -> Column:
        return F.struct(F.lit(at).alias("at"), error.alias("error"))

    entries = [entry(_NO_RULE, F.lit(None))]
    for at, tested in enumerate(map(F.col, conditions)):
        entries.append(F.when(tested["value"] | tested["error"].isNotNull(), entry(at, tested["error"])))
    listed = messages.withColumns(conditions).withColumn(_RULE, F.array_compact(F.array(*entries)))
    return listed.withColumn(_RULE, F.explode(row_by_row(_RULE)))


def _kafka_route(rule: Rule | None) -> Column:
    """The in-band route to a rule's Kafka topic, with the rule's name as the filter; null if it has none."""
    route = F.lit(None)
    if rule is not None and rule.kafka_topic is not None:
        route = F.struct(F.lit(rule.name), F.lit(KAFKA), F.lit(rule.kafka_topic))
    return route.cast(ROUTES_DDL.removeprefix("array<").removesuffix(">")).alias("kafka_route")


def _output(messages: DataFrame, rule: Rule, selected: dict[str, Column]) -> Column:
    """A struct of the rule's topic, value and headers."""
    wanted = messages.where(F.lit(True)).select(*selected.values())
    for field in wanted.schema.fields:
        kind_ = field.dataType.simpleString()
        if kind_ != WRITABLE[field.name] and not (field.name == "payload" and kind_ == "string"):
            raise HooksError(
                f"{rule.sql.location}: {field.name} is of type {kind_}; make it {WRITABLE[field.name]}"
            )
    headers = F.col(SOURCE)["headers"]
    if "user_properties" in selected:
        headers = with_properties(headers, selected["user_properties"])
    payload = F.coalesce(selected.get("payload", F.lit(b"")).cast("binary"), F.lit(b""))
    return F.struct(selected["topic"].alias("topic"), payload.alias("value"), headers.alias("headers"))


def _derived(rule: Rule, output: Column) -> Column:
    """The derived message, as a struct of the same type as the original."""
    source = F.col(SOURCE)
    return F.struct(
        *(output[name].alias(name) for name in ("topic", "value", "headers")),
        (F.lit(RULES + rule.number * RULE_STRIDE) + source["partition"]).alias("partition"),
        source["offset"].alias("offset"),
        F.lit(None).cast(ROUTES_DDL).alias("hits"),
        source[ORIGINAL].alias(ORIGINAL),
        _kafka_route(rule),
    )


def _parts(messages: DataFrame, rule: Rule) -> tuple[dict[str, Column], Column]:
    """A rule's selected columns by name, and its condition."""
    spark = messages.sparkSession
    location = rule.sql.location
    plan = parse(spark, rule.sql)
    if kind(plan) != "Project":
        raise HooksError(f"{location}: {_FORM}")
    below = plan.child()
    condition = F.lit(True)
    if kind(below) == "Filter":
        below, condition = below.child(), column(spark, below.condition())
    if kind(below) != "UnresolvedRelation" or below.name().lower() != "messages":
        raise HooksError(f"{location}: a rule reads messages and nothing else; {_FORM}")
    selected = {}
    for expression in members(plan.projectList()):
        evaluated = column(spark, expression)
        try:
            frame = messages.select(evaluated)
        except PySparkException as error:
            raise HooksError(describe_error(location, error)) from None
        if len(frame.columns) != 1 or frame.columns[0] not in WRITABLE:
            raise HooksError(f"{location}: a rule selects {', '.join(WRITABLE)} and nothing else; {_FORM}")
        _validate(frame, location)
        selected[frame.columns[0]] = evaluated
    try:
        _validate(messages.where(condition), location)
    except PySparkException as error:
        raise HooksError(describe_error(location, error)) from None
    if "topic" not in selected:
        raise HooksError(f"{location}: a rule needs a topic; {_FORM}")
    return selected, condition


def _validate(frame: DataFrame, location: str) -> None:
    plan: Any = analyzed(frame)
    if kind(plan) not in ("Project", "Filter"):
        raise HooksError(f"{location}: a rule must produce at most one row per message; {_FORM}")
    for expression in members(plan.expressions()):
        reject_functions(expression, location)
