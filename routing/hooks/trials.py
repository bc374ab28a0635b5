"""Tries the running hooks on a few messages, for the console and `sluicemq explain` (sluicemq.contracts.hook_trial).

A real-time task tells the driver nothing before it ends, so counting in the query would cost a Kafka record for every
message. A trial is a small batch job beside the query instead, and runs only while somebody asks.
"""

import logging
import threading
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime
from typing import Any

import pyarrow as pa  # type: ignore[import-untyped]
from py4j.protocol import Py4JJavaError  # type: ignore[import-untyped]
from pyspark.errors import PySparkException
from pyspark.sql import DataFrame, Row, SparkSession

from routing.failures import Failure
from routing.hooks.configuration import HooksConfiguration, Rule, Transformation
from routing.hooks.hooks import Hooks
from routing.hooks.reports import KAFKA_ONLY
from routing.report_log import ReportLog
from sluicemq.contracts import hook_failure_record, hook_trial, publish_record, typed_json
from sluicemq.contracts.hook_trial import HookCounts, TrialResult, TrialWanted
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES, is_of_rule
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.headers import USER_PROPERTY
from sluicemq.kafka_io import Kafka, KafkaException, Message
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.records import position_of, record_headers
from sluicemq.kafka_io.writing import driver_writer
from sluicemq.routes.datasource import MqttRoutes
from sluicemq.routes.sources import register_sources

SAMPLE_MESSAGES = 1_000
SAMPLE_BYTES = 8 << 20
SEARCHED_RECORDS = 10_000
"""How far back each partition is searched."""
_BYPASSING = (b"$", b"\0")  # the first byte of reserved topics, and of probes and markers
_HEADER = pa.struct([("key", pa.string()), ("value", pa.binary())])
_SCHEMA = pa.schema(
    [
        ("key", pa.binary()),
        ("value", pa.binary()),
        ("headers", pa.list_(_HEADER)),
        ("partition", pa.int32()),
        ("offset", pa.int64()),
        ("timestamp", pa.timestamp("ms", "UTC")),
    ]
)

Sample = list[dict[str, Any]]
"""Records of `tbmq.msg.all`, with the fields of `_SCHEMA`."""

_log = logging.getLogger(__name__)


class HookTrials:
    """Answers requests, one at a time."""

    def __init__(
        self,
        spark: SparkSession,
        kafka: Kafka,
        topics: KafkaTopics,
        configuration: Callable[[], HooksConfiguration],
    ) -> None:
        self._spark = spark
        self._kafka = kafka
        self._topics = topics
        self._configuration = configuration
        self._requests = ReportLog(kafka, topics.of_hook_trials())
        self._is_prepared = False

    def prepare(self) -> None:
        """Create the topic and find its end, unless an earlier call has succeeded."""
        if not self._is_prepared:
            self._is_prepared = self._requests.prepare() is not None

    def serving(self, is_routing: Callable[[], bool]) -> AbstractContextManager[None]:
        """Answer during the block, once `prepare` has succeeded. A standby does not."""
        return self._requests.following(self._answer, is_routing)

    def _answer(self, value: bytes | None) -> None:
        wanted = hook_trial.decode_request(value)
        seconds = hook_trial.SECONDS - (epoch_ms() - wanted.at_ms) / 1_000
        if seconds <= 0:
            return
        try:
            result = self._try(wanted, min(seconds, hook_trial.SECONDS))
        except (PySparkException, Py4JJavaError) as error:
            result = TrialResult(failure=Failure.of(error).summary)
        except Exception as error:  # a thread that fails ends the router, and no trial is worth that
            _log.warning("A trial of the hooks has failed", exc_info=True)
            result = TrialResult(failure=str(error))
        topic = self._topics.of_hook_trials().name
        try:
            driver_writer(self._kafka).write(topic, wanted.id.encode(), typed_json.dump(result), partition=0)
        except KafkaException as error:  # the reader of requests would repeat the trial
            _log.warning("Cannot answer a trial of the hooks: %s", error)

    def _try(self, wanted: TrialWanted, seconds: float) -> TrialResult:
        configuration = self._configuration()
        recent = [] if wanted.payload is not None else self._recent(wanted.topic)
        sample = recent if recent or wanted.topic is None else [_made_up(wanted.topic, wanted)]
        spark = self._spark.newSession()  # hooks define views and settings, also for the next generation
        if any(lookup.format == MqttRoutes.name() for lookup in configuration.lookups):
            register_sources(spark)
        with _cancelled_after(spark, wanted.id, seconds):
            counts, routed = count_effects(spark, configuration, sample)
        topic = routed[0]["key"].decode() if routed and wanted.topic is not None else None
        return TrialResult(counts, topic, is_recent=bool(recent))

    def _recent(self, topic: str | None) -> Sample:
        """The latest message of a topic, or the latest of all topics, an equal share from each partition."""
        offsets = Offsets(self._kafka)
        reader = RangeReader(self._kafka)
        source = self._topics.publishes
        starts = offsets.starts(source)
        ends = offsets.ends(source)
        found: list[Message] = []
        for partition, end in ends.items():
            records = reader.records(source, partition, max(starts[partition], end - SEARCHED_RECORDS), end)
            if topic is None:
                found += _newest(records, SAMPLE_MESSAGES // len(ends) or 1, SAMPLE_BYTES // len(ends))
            else:
                found += deque((record for record in records if record.key() == topic.encode()), maxlen=1)
        found.sort(key=lambda record: record.timestamp()[1])
        return [_fields(record) for record in (found if topic is None else found[-1:])]


def count_effects(
    spark: SparkSession, configuration: HooksConfiguration, sample: Sample
) -> tuple[tuple[HookCounts, ...], Sample]:
    """Apply the hooks one by one. Returns what each did, and the messages that the transformations leave."""
    counts = []
    for transformation in configuration.transformations:
        alone = HooksConfiguration(configuration.lookups, (transformation,))
        counted, sample = _transformed(transformation, sample, _apply(spark, alone, sample))
        counts.append(counted)
    if configuration.rules:
        rows = _apply(spark, HooksConfiguration(rules=configuration.rules), sample)
        counts += [_derived(rule, sample, rows) for rule in configuration.rules]
    return tuple(counts), sample


def _apply(spark: SparkSession, configuration: HooksConfiguration, sample: Sample) -> list[Row]:
    if not sample:
        return []
    # One task, because the query holds most slots.
    records: DataFrame = spark.createDataFrame(pa.Table.from_pylist(sample, _SCHEMA)).coalesce(1)
    return Hooks(configuration, reports_to="unused").publishes(records, exact_guard=False).collect()


def _transformed(
    transformation: Transformation, before: Sample, rows: list[Row]
) -> tuple[HookCounts, Sample]:
    by_position = {(record["partition"], record["offset"]): record for record in before}
    after = []
    changed = 0
    for row in rows:
        if not row.topic.startswith(KAFKA_ONLY):
            original = by_position[row.partition, row.offset]
            headers = [header.asDict() for header in row.headers]
            after.append(original | {"key": row.topic.encode(), "value": row.value, "headers": headers})
            if _writable(after[-1]) != _writable(original):
                changed += 1
    failed, error = _failures(transformation.name, rows)
    dropped = len(before) - len(after)
    return HookCounts(transformation.name, len(before), changed, dropped, failed=failed, error=error), after


def _writable(record: dict[str, Any]) -> tuple[object, ...]:
    """What a hook can change. The router itself removes some other headers."""
    properties = [header for header in record["headers"] if header["key"].startswith(USER_PROPERTY)]
    return record["key"], record["value"], properties


def _derived(rule: Rule, sample: Sample, rows: list[Row]) -> HookCounts:
    numbers = [(row.partition - RULES) // RULE_STRIDE for row in rows if is_of_rule(row.partition)]
    failed, error = _failures(rule.title, rows)
    return HookCounts(rule.title, len(sample), derived=numbers.count(rule.number), failed=failed, error=error)


def _failures(hook: str, rows: Sequence[Row]) -> tuple[int, str | None]:
    """How often a hook has failed, and its last error."""
    reports = [row for row in rows if row.topic == KAFKA_ONLY + hook and not is_of_rule(row.partition)]
    return len(reports), hook_failure_record.decode(reports[-1].value).error if reports else None


def _newest(records: Iterator[Message], most: int, most_bytes: int) -> deque[Message]:
    kept = deque[Message]()
    size = 0
    for record in records:
        if (record.key() or b"\0").startswith(_BYPASSING):
            continue
        kept.append(record)
        size += len(record)
        while len(kept) > most or (size > most_bytes and len(kept) > 1):
            size -= len(kept.popleft())
    return kept


def _fields(record: Message) -> dict[str, Any]:
    return _record(
        record.key(), record.value(), record_headers(record), position_of(record), record.timestamp()[1]
    )


def _made_up(topic: str, wanted: TrialWanted) -> dict[str, Any]:
    message = PublishRecord(topic, (wanted.payload or "").encode(), wanted.publisher, qos=wanted.qos)
    return _record(
        topic.encode(), message.payload, publish_record.encode_headers(message), (0, 0), wanted.at_ms
    )


def _record(
    key: bytes | None,
    value: bytes | None,
    headers: Sequence[tuple[str, bytes | None]],
    position: tuple[int, int],
    at_ms: int,
) -> dict[str, Any]:
    return {
        "key": key,
        "value": value or b"",
        "headers": [{"key": name, "value": content} for name, content in headers],
        "partition": position[0],
        "offset": position[1],
        "timestamp": datetime.fromtimestamp(at_ms / 1_000, UTC),
    }


@contextmanager
def _cancelled_after(spark: SparkSession, group: str, seconds: float) -> Iterator[None]:
    """Without a free task slot, the jobs would wait for ever."""
    context = spark.sparkContext
    context.setJobGroup(group, "a trial of the hooks", interruptOnCancel=True)
    timer = threading.Timer(seconds, context.cancelJobGroup, [group])
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
