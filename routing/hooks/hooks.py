"""The configured hooks, as `route` applies them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from pyspark.errors import PySparkException
from pyspark.sql import Column, DataFrame, SparkSession
from pyspark.sql import functions as F  # noqa: N812 - the conventional alias

from routing.errors import HooksError
from routing.hooks.analysis import describe_error, lenient
from routing.hooks.certificates import as_births, as_certificates
from routing.hooks.configuration import HooksConfiguration, Rule, read_configuration
from routing.hooks.handback import add_settlements, hand_back, is_review, read_with_originals
from routing.hooks.messages import SOURCE, as_messages
from routing.hooks.rules import apply_rules
from routing.hooks.transformations import handle_failures, load_lookup, transform
from sluicemq.columns.headers import HEADERS_DDL
from sluicemq.columns.offsets import before_offsets
from sluicemq.contracts.kafka_topics import KafkaTopics

_RECORDS_DDL = (
    f"key binary, value binary, headers {HEADERS_DDL}, partition int, offset bigint, timestamp timestamp"
)


@dataclass(frozen=True)
class ReplacedHooks:
    """An earlier configuration, which still applies to the messages that it may have processed."""

    configuration: HooksConfiguration
    ends: Mapping[int, int]
    """By partition of `tbmq.msg.all`, the first offset that it does not apply to."""

    def applies_from(self, starts: Mapping[int, int]) -> bool:
        """Whether it applies to any message at or after these offsets."""
        return any(starts.get(partition, 0) < end for partition, end in self.ends.items())


@dataclass(frozen=True)
class Hooks:
    """A configuration, ready to be applied."""

    configuration: HooksConfiguration
    replaced: tuple[ReplacedHooks, ...] = ()
    """Oldest first."""
    reports_to: str | None = None
    """The Kafka topic for reports of failures (sluicemq.contracts.hook_failure_record); None: there are no reports."""

    @classmethod
    def load(cls, spark: SparkSession, file: Path, topics: KafkaTopics) -> Hooks:
        """Read and validate a configuration; raises `HooksError` if it or a hook is invalid."""
        hooks = cls(read_configuration(file))
        hooks.validate(spark, topics)
        return hooks

    def validate(self, spark: SparkSession, topics: KafkaTopics) -> None:
        """Check the lookups and the plan without consuming a message; raises `HooksError`."""
        for rule in self.configuration.rules:
            if rule.kafka_topic is not None and rule.kafka_topic.startswith(f"{topics.prefix}."):
                raise HooksError(
                    f"rule {rule.name}: {rule.kafka_topic} is one of the broker's own Kafka topics; name another"
                )
        self._check_keys(spark)
        self._check_plan(spark)

    @property
    def has_rules(self) -> bool:
        """Whether any rules are configured."""
        return bool(self._rules)

    @property
    def kafka_topics(self) -> frozenset[str]:
        """The Kafka topics that rules and reports are written to."""
        return frozenset(filter(None, [*(rule.kafka_topic for rule in self._rules), self.reports_to]))

    def to_route(self, records: DataFrame, exact_guard: bool, hooked_topic: str) -> DataFrame:
        """`publishes`, with what needs a coordinator addressed to `tbmq.msg.hooked` (handback.py)."""
        digest = F.lit(self.configuration.digest)
        for earlier in reversed(self.replaced):
            is_earlier = before_offsets(earlier.ends)
            digest = F.when(is_earlier, earlier.configuration.digest).otherwise(digest)
        publishes = self.publishes(add_settlements(records, hooked_topic), exact_guard)
        return hand_back(publishes, digest, hooked_topic)

    def publishes(self, records: DataFrame, exact_guard: bool) -> DataFrame:
        """Like `read_publishes`, with all transformations and rules applied, and with the column `_original`.

        Raises:
            HooksError: A hook is invalid or unsupported.
        """
        found = as_births(read_with_originals(records, exact_guard))
        versions = list(self._versions())
        with lenient(records.sparkSession):
            for configuration, applies in versions:
                lookups = {lookup.name: load_lookup(records, lookup) for lookup in configuration.lookups}
                for transformation in configuration.transformations:
                    messages, changed = transform(as_messages(found, applies), transformation, lookups)
                    found = handle_failures(messages, changed, transformation, exact_guard, self.reports_to)
            found = as_certificates(found)
            if not self._rules:
                return found.drop("timestamp")
            is_new = ~is_review(F.col(SOURCE)["headers"])
            conditions = [
                applies & is_new for configuration, applies in versions for _ in configuration.rules
            ]
            return apply_rules(as_messages(found), self._rules, exact_guard, conditions, self.reports_to)

    @property
    def _rules(self) -> list[Rule]:
        return [
            *(rule for earlier in self.replaced for rule in earlier.configuration.rules),
            *self.configuration.rules,
        ]

    def _versions(self) -> Iterator[tuple[HooksConfiguration, Column]]:
        """Each configuration, oldest first, with the condition that selects its messages."""
        remains = F.lit(True)
        for earlier in self.replaced:
            yield earlier.configuration, remains & before_offsets(earlier.ends)
            remains = ~before_offsets(earlier.ends)
        yield self.configuration, remains

    def _check_keys(self, spark: SparkSession) -> None:
        empty = spark.createDataFrame([], _RECORDS_DDL)
        for lookup in self.configuration.lookups:
            try:
                counted = load_lookup(empty, lookup).groupBy(*lookup.key).agg(F.count("*").alias("rows"))
                twice = counted.where("rows > 1").first()
            except PySparkException as error:
                raise HooksError(describe_error(f"lookup {lookup.name}", error)) from None
            if twice is not None:
                key = ", ".join(map(str, twice[:-1]))
                raise HooksError(f"lookup {lookup.name}: it has several rows for {key}; choose a unique key")

    def _check_plan(self, spark: SparkSession) -> None:
        """Reject shuffles and Python operators that appear only in the physical plan."""
        row = {"key": b"t", "value": b"", "headers": [], "partition": 0, "offset": 0}
        plan = self.publishes(spark.createDataFrame([row], _RECORDS_DDL), exact_guard=False)
        physical = plan._jdf.queryExecution().executedPlan().toString()
        shuffles = physical.replace("BroadcastExchange", "")
        if "Exchange" in shuffles or "SortMergeJoin" in shuffles:
            raise HooksError(
                "the hooks need a shuffle of messages; join only declared lookups, with LEFT JOIN … ON …"
            )
        if "Python" in physical or "ArrowEval" in physical:
            raise HooksError(
                "the hooks run Python for each message; use functions of pyspark.sql or SQL instead"
            )
