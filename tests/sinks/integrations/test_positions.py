"""Where an integration continues, after whatever has happened to its source."""

from dataclasses import dataclass, field
from unittest.mock import Mock

import pytest

from sinks.errors import SinkError
from sinks.integrations.positions import StoredPosition, locked_folder
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io import KafkaError, KafkaException
from sluicemq.telemetry.integrations import IntegrationStats


@dataclass
class Source:
    """Each partition is its first offset, its offset at any time, and its end."""

    partitions: list | None
    name: str = "t"
    topic_id: str = "first"
    times: list = field(default_factory=list)

    def _column(self, column):
        if self.partitions is None:
            raise KafkaNotReadyError("down")
        return {number: partition[column] for number, partition in enumerate(self.partitions)}

    def starts(self):
        return self._column(0)

    def at_time(self, at_ms):
        self.times.append(at_ms)
        return self._column(1)

    def ends(self):
        return self._column(2)

    def id(self):
        return self.topic_id


@pytest.fixture(autouse=True)
def in_kafka(monkeypatch):
    stored = {}
    monkeypatch.setattr("sinks.integrations.positions.read_positions", lambda *_: stored)
    monkeypatch.setattr("sinks.integrations.positions.write_positions", lambda _, __, new: stored.update(new))
    return stored


def loaded(folder, topic, start, stats):
    position = StoredPosition("own.invalid:1", KafkaTopics(), topic, start, stats)
    position.load(folder)
    return position


@pytest.fixture
def stats():
    return IntegrationStats("one", "from_kafka", "t")


@pytest.mark.parametrize(
    ("later", "offsets", "dropped", "note"),
    [
        (Source([(0, 5, 30)]), [10], 0, None),
        (Source([(0, 5, 30), (0, 2, 4)]), [10, 0], 0, None),
        (Source([(17, 20, 30)]), [17], 7, "deleted up to 7 unread records"),
        (Source([(0, 6, 8)]), [6], 0, "lost its newest records"),
        (Source([(0, 5, 30)], topic_id="second"), [0], 0, "replaced"),
        (Source([(0, 5, 30)], "other", "second"), [30], 0, "Its source was t"),
    ],
)
def test_a_restart_follows_the_source(tmp_path, stats, later, offsets, dropped, note):
    loaded(tmp_path, "t", "latest", stats).resume(Source([(0, 5, 10)]))
    for _ in range(2):
        found = loaded(tmp_path, later.name, "latest", stats).resume(later)
        assert (list(found.offsets.values()), stats.dropped, stats.errors) == (offsets, dropped, bool(note))
    assert note is None or note in stats.last_error


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("start", "offset"), [("latest", 5), ("earliest", 2)])
def test_the_start_stays_while_the_source_is_down(tmp_path, stats, monkeypatch, restarts, start, offset):
    monkeypatch.setattr("sinks.integrations.positions.epoch_ms", iter(range(100, 200)).__next__)
    position = loaded(tmp_path, "t", start, stats)
    with pytest.raises(KafkaNotReadyError):
        position.resume(Source(None))
    if restarts:
        position = loaded(tmp_path, "t", start, stats)
    source = Source([(2, 5, 10)])
    assert position.resume(source).offsets == {0: offset}
    assert set(source.times) <= {100}


def test_the_position_does_not_depend_on_the_folder(tmp_path, stats):
    loaded(tmp_path, "t", "latest", stats).resume(Source([(0, 5, 10)]))
    assert loaded(tmp_path / "other", "t", "latest", stats).resume(Source([(0, 5, 30)])).offsets == {0: 10}


def test_an_earlier_releases_file_is_deleted_once_kafka_has_it(tmp_path, stats, monkeypatch):
    file = tmp_path / "one.json"
    file.write_text('{"topic":"t","at_ms":1,"topic_id":"first","offsets":{"0":7}}')
    with monkeypatch.context() as patch:
        failure = KafkaException(KafkaError(KafkaError._TIMED_OUT))
        patch.setattr("sinks.integrations.positions.write_positions", Mock(side_effect=failure))
        with pytest.raises(KafkaNotReadyError):
            loaded(tmp_path, "t", "latest", stats)
    for _ in range(2):
        assert loaded(tmp_path, "t", "latest", stats).resume(Source([(0, 5, 30)])).offsets == {0: 7}
        assert not file.exists()


def test_a_damaged_file_is_no_new_start(tmp_path, stats):
    (tmp_path / "one.json").write_text("")
    with pytest.raises(SinkError, match=r"one\.json is damaged"):
        loaded(tmp_path, "t", "latest", stats)


def test_one_job_at_a_time_has_the_folder(tmp_path):
    with locked_folder(tmp_path), pytest.raises(SinkError, match="another job"), locked_folder(tmp_path, 0):
        pass
