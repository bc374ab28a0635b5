"""The message and statistics sinks on a real Kafka: exactly-once across crashes."""

import signal
from collections import Counter
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest
from pyspark.sql import SparkSession

from sinks.historical import job as historical_job
from sinks.historical.rows import HistoricalFormat
from sinks.messages import job as messages_job
from sinks.row_destination import RowDestination, RowSink
from sinks.supervision import Supervisor
from sluicemq.contracts import historical_record
from sluicemq.contracts.historical_record import HistoricalRecord
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import FoundMessage, MessageRange, MessageStore
from tests.conftest import LiveKafka
from tests.job_process import kill_jvm
from tests.routing.broker import Broker
from tests.sinks.process import sink_process, wait_until_started
from tests.sinks.publishes import Publishes
from tests.sluicemq.stores.servers import eventually


def append_all(spark: SparkSession, sink: RowSink) -> Supervisor:
    """Store the log up to its current end."""
    supervisor = sink.supervised(spark, lambda: None)
    supervisor.run()
    return supervisor


def message_sink(publishes: Publishes, url: str, *flags: str) -> RowSink:
    arguments = ["--kafka", publishes.bootstrap, "--topic-prefix", publishes.topics.prefix, *flags]
    return messages_job.parse_arguments([*arguments, "--database", url, "--trigger", "available-now"])


def stored(store: MessageStore) -> list[FoundMessage]:
    return store.find(MessageRange("#", limit=100_000))


def check_all_once(store: MessageStore, publishes: Publishes) -> None:
    """Each message that was acknowledged once, and each topic's numbered in the order of arrival."""
    found = stored(store)
    assert sorted((*each.kafka, each.payload) for each in found) == sorted(publishes.written)
    for topic in {each.topic for each in found}:
        of_topic = store.find(MessageRange(topic, limit=100_000))
        assert [each.offset for each in of_topic] == list(range(1, len(of_topic) + 1))
        assert of_topic == sorted(of_topic, key=lambda each: each.kafka)


@pytest.mark.integration
def test_confirmed_messages_are_stored(spark: SparkSession, publishes: Publishes, tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/messages.db"
    sink = message_sink(publishes, url)
    publishes.publish(50)
    assert append_all(spark, sink).progress.total.stored == 50
    publishes.publish(50, qos=2)
    confirmed = list(publishes.written)
    publishes.publish(30, qos=0)
    assert append_all(spark, sink).progress.total.stored == 50
    publishes.written = confirmed
    with closing(MessageStore(url)) as store:
        check_all_once(store, publishes)
        ends = store.positions(range(publishes.partitions))
        assert append_all(spark, sink).progress.total.stored == 0
        assert store.positions(range(publishes.partitions)) == ends  # QoS 0 behind them is read once, too
        assert stored(store)[0].client_id == "publisher"


@pytest.mark.long_repeats
@pytest.mark.integration
@pytest.mark.parametrize(
    ("flags", "wanted"),
    [([], {"t", "$aws", "$SYSTEM"}), (["--topic-filter=#", "--topic-filter=$SYS/+"], {"t", "$SYS"})],
)
def test_system_topics_are_stored_only_on_request(spark, publishes, tmp_path, flags, wanted):
    url = f"sqlite:///{tmp_path}/messages.db"
    for level in ("t", "$SYS", "$aws", "$SYSTEM", "$tenant/a/b/$SYS"):
        publishes.publish(1, level=level)
    append_all(spark, message_sink(publishes, url, *flags))
    with closing(MessageStore(url)) as store:
        assert {found.topic.partition("/")[0] for found in store.topics("", 0, 10)[1]} == wanted


def test_rows_are_deleted_by_the_given_time(tmp_path, caplog):
    url, day = f"sqlite:///{tmp_path}/statistics.db", 86_400
    caplog.set_level("INFO", "sinks")
    with closing(StatisticsStore(url)) as store, closing(RowDestination(HistoricalFormat(url), 1)) as sink:
        store.write(0, None, 2, [HistoricalRecord("gw1", at * 1_000, {"n": at}) for at in (1, day)])
        sink.tidy(2 * day)
        assert [point.value for point in store.points("n", 0, 1 << 60, 1)] == [day]
    assert "Deleted 1 rows from before 1970-01-02 00:00:00 UTC" in caplog.text


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_kill_neither_loses_nor_duplicates_messages(publishes: Publishes, tmp_path: Path) -> None:
    url = f"sqlite:///{tmp_path}/messages.db"
    arguments = [
        "--kafka",
        publishes.bootstrap,
        "--topic-prefix",
        publishes.topics.prefix,
        "--interval-ms",
        "10",
    ]
    with closing(MessageStore(url)) as store:
        with sink_process(
            "sinks.messages.job", arguments, tmp_path, {messages_job.URL_VARIABLE: url}
        ) as process:
            wait_until_started(process)
            publishes.publish(500)
            eventually(lambda: bool(stored(store)))
            for _ in range(20):
                publishes.publish(100)
            kill_jvm(process)  # batches follow one another without a pause, so it dies within one
        publishes.publish(100)
        with sink_process(
            "sinks.messages.job", arguments, tmp_path, {messages_job.URL_VARIABLE: url}
        ) as process:
            wait_until_started(process)
            eventually(lambda: len(stored(store)) >= len(publishes.written))
            process.send_signal(signal.SIGTERM)
            assert process.wait(60) == 0
        check_all_once(store, publishes)


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_kill_neither_loses_nor_duplicates_statistics(
    kafka: LiveKafka, unique: Callable[[str], str], tmp_path: Path
) -> None:
    topics, url = KafkaTopics(unique("t")), f"sqlite:///{tmp_path}/statistics.db"
    broker = Broker(kafka.bootstrap, topics)
    broker.create(KafkaTopic(topics.historical, 1))

    def write(first: int, count: int) -> None:
        for at_ms in range(first, first + count):
            for node in ("gw1", "gw2"):
                record = HistoricalRecord(node, at_ms, {"publishes": at_ms, "durable": 2 * at_ms})
                key, value = historical_record.encode(record)
                broker.producer.produce(topics.historical, value, key)
            broker.producer.produce(topics.historical, b"{}", b"gw1")  # is skipped
        broker.flush()

    arguments = ["--kafka", kafka.bootstrap, "--topic-prefix", topics.prefix, "--interval-ms", "10"]
    environment = {historical_job.URL_VARIABLE: url}

    def values(store: StatisticsStore) -> Counter[tuple[str, int]]:
        return Counter((point.node, point.value) for point in store.points("publishes", 0, 1 << 60, 1))

    with closing(StatisticsStore(url)) as store:
        with sink_process("sinks.historical.job", arguments, tmp_path, environment) as process:
            wait_until_started(process)
            write(1, 20)
            eventually(lambda: bool(values(store)))
            write(21, 200)
            kill_jvm(process)
        write(221, 20)
        with sink_process("sinks.historical.job", arguments, tmp_path, environment) as process:
            wait_until_started(process)
            eventually(lambda: len(values(store)) >= 480)
        assert values(store) == Counter((node, at_ms) for node in ("gw1", "gw2") for at_ms in range(1, 241))
        [last] = store.points("durable", 0, 1_000, 1_000, "gw1")
        assert last.value == 480


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (["--kafka", "k:1"], "no database configured: pass --database or set SLUICEMQ_MESSAGE_STORE"),
        (
            ["--kafka", "k:1", "--database", "sqlite:///x", "--keep-days", "0"],
            "--keep-days must be at least 1",
        ),
        (["--kafka", "k:1", "--database", "sqlite:///x", "--topic-prefix", "a b"], "prefix"),
    ],
)
def test_invalid_arguments_are_rejected(
    arguments: list[str], sentence: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv(messages_job.URL_VARIABLE, raising=False)
    with pytest.raises(SystemExit):
        messages_job.parse_arguments(arguments)
    assert sentence in capsys.readouterr().err
