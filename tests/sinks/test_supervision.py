"""The supervisor with a mock Kafka and a fake Spark: wrong clocks, and a position that is lost again and again."""

import time
from unittest.mock import MagicMock

import pytest
from confluent_kafka import Producer

from sinks import supervision
from sinks.errors import PositionLostError
from sinks.outcomes import Counters

YEAR = 365 * 86_400


def supervisor_of(kafka, topic, start, **options):
    destination = MagicMock(positions=dict.fromkeys, problem=lambda: None)
    destination.writer.return_value = MagicMock(known={}, failure=None)
    return supervision.Supervisor(start, lambda: None, kafka, topic, lambda: destination, **options)


@pytest.mark.parametrize(
    ("stamps", "wanted", "warning"),
    [
        ([-60], 0, None),
        ([0, -YEAR], 0, None),
        ([-YEAR], -YEAR + 600, "is ahead"),
        ([0, YEAR], 0, "is behind"),
    ],
    ids=["idle for a minute", "a gateway behind", "the sink ahead", "a gateway ahead"],
)
def test_data_is_deleted_by_the_earlier_of_the_clock_and_kafka(
    mock_kafka, unique, caplog, stamps, wanted, warning
):
    now, topic = time.time(), unique("t")
    producer = Producer({"bootstrap.servers": mock_kafka, "log_level": 2})
    for stamp in stamps:
        producer.produce(topic, b"", partition=1, timestamp=int(1_000 * (now + stamp)))
    assert producer.flush(60) == 0
    query = MagicMock(awaitTermination=MagicMock(side_effect=[False, True]))
    supervisor = supervisor_of(mock_kafka, topic, lambda *_: query, tidy_seconds=0)
    supervisor.run()
    supervisor.open().tidy.assert_called_once_with(pytest.approx(now + wanted, abs=50))
    assert warning in caplog.text if warning else "clock" not in caplog.text


@pytest.fixture
def empty_log(monkeypatch):
    monkeypatch.setattr(supervision, "log_ends", lambda *_: {0: 0})
    monkeypatch.setattr(supervision, "Offsets", MagicMock())
    monkeypatch.setattr(supervision, "BACK_OFF_SECONDS", 0.001)


def test_nothing_is_deleted_while_kafka_has_no_record(mock_kafka, unique, caplog):
    topic = unique("t")
    Producer({"bootstrap.servers": mock_kafka, "log_level": 2}).list_topics(topic, 60)
    supervisor = supervisor_of(mock_kafka, topic, MagicMock(), tidies_at_start=True)
    supervisor.run()
    supervisor.open().tidy.assert_called_once_with(0)
    assert "no recent record" in caplog.text


@pytest.mark.usefixtures("empty_log")
@pytest.mark.parametrize(("losses", "records", "is_failing"), [(1, 0, False), (3, 1, False), (2, 0, True)])
def test_a_position_that_is_lost_again_without_progress_is_a_failure(losses, records, is_failing):
    def start(*_):
        if supervisor.restarts == losses:
            return MagicMock()
        supervisor.progress.add(Counters(records=records))
        raise PositionLostError("the archive is elsewhere")

    supervisor = supervisor_of(None, "t", start)
    supervisor.run()
    assert ("the archive is elsewhere" in str(supervisor.progress.failure)) == is_failing
