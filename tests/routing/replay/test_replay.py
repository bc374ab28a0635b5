"""The replay job on a real Kafka: the run into Kafka topics, the archive, and the command."""

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from routing.replay import run
from routing.replay.job import parse_arguments
from routing.replay.run import ReplayRequest, run_replay
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.routed_record import decode_route
from sluicemq.formats.positions import LATEST, encode_offsets
from sluicemq.replay.replay import Replay
from sluicemq.routes.assumptions import Assumptions
from sluicemq.routes.errors import ReplayError
from sluicemq.routes.kafka import RouteLog
from tests.routing.broker import Broker
from tests.sluicemq.replay.traffic import ADDED, IN_BAND, OSLO, ROME, who
from tests.spark_session import submit_environment


def replayed(broker: Broker, into: KafkaTopics, *nodes: str) -> dict[str, list[bytes]]:
    return {
        node: [record.value or b"" for record in broker.records_so_far(into.downlink(node))] for node in nodes
    }


def persisted(broker: Broker, into: KafkaTopics) -> list[tuple[bytes | None, str]]:
    count = RouteLog(broker.bootstrap, into.persisted).partitions()
    assert count == RouteLog(broker.bootstrap, broker.topics.persisted).partitions()
    found = [record for number in range(count) for record in broker.records_so_far(into.persisted, number)]
    return [(record.key, decode_route(record.headers).filter) for record in found]


def request(broker: Broker, into: str, **others: Any) -> ReplayRequest:
    whole = {"start": "earliest", "end": LATEST, "as_of": LATEST} | others
    return ReplayRequest(broker.bootstrap, broker.topics.prefix, into, **whole)


@pytest.mark.long
def test_an_interrupted_replay_into_kafka_resumes(
    replay: Replay,
    broker: Broker,
    unique: Callable[[str], str],
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    into = KafkaTopics(unique("what-if"))
    wanted = request(broker, into.prefix, assumptions=Assumptions.of([ADDED]))
    place = str(tmp_path / "replay")
    with monkeypatch.context() as patch:
        patch.setattr(
            run, "create_missing", _fail
        )  # Fail after the range and table are saved, before anything is written.
        with pytest.raises(InterruptedError):
            run_replay(replay.spark, wanted, place)
    # The resumed replay ignores later messages and subscriptions.
    broker.subscribe("late", "city/oslo", "n1")
    broker.subscribe("late", "city/oslo", "n7")
    broker.publish("city/oslo", b"late")
    broker.flush()
    found = run_replay(replay.spark, wanted, place)
    assert found == {into.downlink("n1"), into.downlink("n2"), into.downlink("n9"), into.persisted}
    oslo_and_rome = {"n1": [b"1", b"2"], "n2": [b"2"], "n9": [b"1", b"2"]}

    def written() -> dict[str, list[bytes]]:
        return {node: sorted(got) for node, got in replayed(broker, into, *oslo_and_rome).items()}

    assert written() == oslo_and_rome
    assert persisted(broker, into) == [(b"d1", "city/#")]
    assert run_replay(replay.spark, wanted, place) == found  # Nothing is left to be written.
    assert written() == oslo_and_rome
    with pytest.raises(ReplayError, match="belongs to another replay"):
        run_replay(replay.spark, request(broker, into.prefix), place)
    with pytest.raises(ReplayError, match="would be delivered"):
        run_replay(replay.spark, request(broker, broker.topics.prefix), str(tmp_path / "own"))


def _fail(*_: object) -> None:
    raise InterruptedError


@pytest.mark.long
def test_an_archive_is_replayed_in_order(
    replay: Replay, broker: Broker, unique: Callable[[str], str], tmp_path: Path
) -> None:
    for number in range(50):
        broker.publish("city/oslo", b"%d" % number)
    broker.flush()
    archive = str(tmp_path / "archive")
    records = replay.messages().selectExpr("*", "date(timestamp) AS date", "hour(timestamp) AS hour")
    # Files in no order, and of several partitions each.
    records.repartition(3).sort("value").write.partitionBy("date", "hour").parquet(archive)
    archived = Replay(replay.spark, replay.kafka, replay.topics, archive)
    assert who(archived.explain(archived.messages(), archived.table())) == OSLO | ROME | IN_BAND
    assert archived.messages("2000-01-01T00:00Z", "2000-01-02T00:00Z").isEmpty()
    assert archived.messages(start=LATEST).isEmpty()
    some = archived.messages(end=encode_offsets({0: 1, 1: 0}))
    assert [(row.partition, row.offset) for row in some.collect()] == [(0, 0)]
    into = KafkaTopics(unique("from-archive"))
    run_replay(replay.spark, request(broker, into.prefix, archive=archive), str(tmp_path / "replay"))
    places: dict[int, list[int]] = {}
    for record in broker.records_so_far(into.downlink("n1")):
        told = decode_route(record.headers)
        if told.filter == "city/oslo":
            places.setdefault(told.partition, []).append(told.offset)
    assert sum(map(len, places.values())) == 51
    assert all(offsets == sorted(offsets) for offsets in places.values())


@pytest.mark.long
@pytest.mark.timeout(400)
@pytest.mark.usefixtures("replay")
def test_the_command_prints_receivers(broker: Broker, tmp_path: Path) -> None:
    row = tmp_path / "rows"
    row.write_text(json.dumps(ADDED) + "\n\n")
    command = [sys.executable, "-m", "routing.replay", "--kafka", broker.bootstrap]
    command += ["--topic-prefix", broker.topics.prefix, "--add", f"@{row}", "--explain", "-"]
    done = subprocess.run(
        command,
        env=submit_environment(tmp_path),
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert done.returncode == 0, done.stderr[-2000:]
    told = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    assert {(message["topic"], message["target"]) for message in told} == {
        ("city/oslo", "n1"), ("city/oslo", "d1"), ("city/rome", "n1"), ("city/rome", "n2"),
        ("city/oslo", "n9"), ("city/rome", "n9"),
    }  # fmt: skip


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        ([], "--into --explain"),
        (["--into", "p"], "--checkpoint"),
        (["--explain", "-", "--checkpoint", "c"], "--checkpoint"),
        (["--into", "a b", "--checkpoint", "c"], "prefix"),
        (["--explain", "-", "--start", "yesterday"], "is not a position"),
        (["--explain", "-", "--as-of", "2026-01-01T00:00"], "time zone"),
        (["--explain", "-", "--add", "{}"], "has no client_id"),
        (["--explain", "-", "--add", "[1]"], "expected an object"),
        (["--explain", "-", "--remove", "@/nowhere/at/all"], "No such file"),
    ],
)
def test_invalid_arguments_are_rejected(
    arguments: list[str], sentence: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        parse_arguments(["--kafka", "k:1", *arguments])
    assert sentence in capsys.readouterr().err
