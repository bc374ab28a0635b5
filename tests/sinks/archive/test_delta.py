"""The Delta archive: exactly-once across crashes and compaction."""

import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import unquote

import pyarrow.parquet as pq  # type: ignore[import-untyped]
import pytest
from deltalake import DeltaTable
from pyspark.sql import SparkSession

from admin.stack.jars import delta_jars
from sinks.archive.job import Settings, supervised
from sinks.errors import DeltaMissingError
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.formats.archive import DELTA_LOG, ArchiveFormat
from sluicemq.formats.positions import EARLIEST, LATEST
from sluicemq.replay.replay import Replay
from sluicemq.routes.errors import ReplayError
from tests.job_process import kill_jvm
from tests.sinks.process import sink_process, wait_until_started
from tests.sinks.publishes import FIRST_MS, HOUR_MS, Publishes
from tests.spark_session import submit_environment

pytestmark = pytest.mark.integration

TIMEOUT = 300.0


class Table:
    """The table, read from its log by an independent Delta implementation."""

    def __init__(self, place: Path) -> None:
        self.place = place

    def rows(self) -> list[tuple[int, int, bytes]]:
        """Partition, offset, value; in order."""
        # deltalake reads the log and Arrow the files, because deltalake's own Arrow export aborts one
        # process in ten.
        found: list[tuple[int, int, bytes]] = []
        for uri in DeltaTable(str(self.place)).file_uris():
            table = pq.ParquetFile(unquote(uri)).read(["partition", "offset", "value"])
            found += zip(*(column.to_pylist() for column in table.columns), strict=True)
        return sorted(found)

    def compactions(self) -> int:
        """The number of compactions."""
        return self.operations().count("OPTIMIZE")

    def operations(self) -> list[str]:
        """Each commit's operation, oldest first."""
        # Read directly: deltalake finds no history if the folder name contains `#` or a space.
        return [action["operation"] for action in self._actions("commitInfo")]

    def has(self, publishes: Publishes) -> bool:
        """Whether the newest batch is the last one."""
        told = [action["userMetadata"] for action in self._actions("commitInfo") if "userMetadata" in action]
        positions = json.loads(told[-1])["sluicemq-positions"] if told else {}
        return all(positions.get(str(partition), 0) >= end for partition, end in publishes.ends().items())

    def is_about_to_commit(self) -> bool:
        """Whether there is a file that no commit has named."""
        named = {unquote(action["path"]) for action in self._actions("add")}
        files = self.place.glob("date=*/hour=*/*.parquet")
        return any(str(file.relative_to(self.place)) not in named for file in files)

    def _actions(self, kind: str) -> Iterator[Any]:
        for commit in sorted((self.place / DELTA_LOG).glob("[0-9]*.json")):
            for line in commit.read_text().splitlines():
                if kind in (action := json.loads(line)):
                    yield action[kind]


def wait_for(holds: Callable[[], bool]) -> None:
    until = time.monotonic() + TIMEOUT
    while not holds():
        assert time.monotonic() < until
        time.sleep(0.05)  # no change notification, so poll


@pytest.mark.long
@pytest.mark.timeout(1_200)
def test_a_kill_causes_no_loss_or_duplicates(publishes: Publishes, tmp_path: Path) -> None:
    place, jars = tmp_path / "archive #1", delta_jars()
    arguments = ["--kafka", publishes.bootstrap, "--topic-prefix", publishes.topics.prefix]
    arguments += ["--archive", str(place), "--format", "delta", "--interval-ms", "10"]
    arguments += ["--settle-seconds", "0", "--tidy-seconds", "1"]
    table = Table(place)
    publishes.publish(100)
    with sink_process("sinks.archive.job", arguments, tmp_path, {}, jars) as process:
        wait_until_started(process)
        for number in range(2):  # several files per hour, and batches during their compaction
            publishes.publish(50, at_ms=FIRST_MS + number * HOUR_MS)
            wait_for(lambda: table.has(publishes))
        wait_for(lambda: table.compactions() > 0)
        publishes.publish(100)
        wait_for(lambda: table.is_about_to_commit() or table.has(publishes))
        kill_jvm(process)
    compactions = table.compactions()
    publishes.publish(100)
    with sink_process("sinks.archive.job", arguments, tmp_path, {}, jars) as process:
        wait_until_started(process)
        wait_for(lambda: table.has(publishes))
        wait_for(lambda: table.compactions() > compactions)
        process.send_signal(signal.SIGTERM)
        assert process.wait(TIMEOUT) == 0
    assert table.rows() == sorted(publishes.written)
    assert set(table.operations()) == {"WRITE", "OPTIMIZE"}
    publishes.create(publishes.topics.subscriptions)
    check_in_spark(publishes, place, tmp_path)


def run_with_delta(script: str, folder: Path, *arguments: str) -> Any:
    """Run a script of this folder, and return the JSON that it prints last."""
    command = [sys.executable, str(Path(__file__).with_name(script)), *arguments]
    environment = submit_environment(folder, "local[2]", delta_jars())
    return json.loads(subprocess.check_output(command, env=environment, text=True).splitlines()[-1])


def check_in_spark(publishes: Publishes, place: Path, folder: Path) -> None:
    """Check that replay works, that one of two racing writers wins, and that cleanup uses few tasks."""
    found = run_with_delta("delta_spark.py", folder, publishes.bootstrap, publishes.topics.prefix, str(place))
    wanted = sorted(
        [partition, offset] for partition, offset, value in publishes.written if int(value) % 7 == 3
    )
    assert found["received"] == wanted
    assert (found["rows"], found["told"]) == (3, True)
    assert found["tasks"] <= 16
    assert found["topics"] == [6, 3]
    assert found["expired"] == [["01"], {"0": 5}]


def test_missing_delta_jars_are_reported(spark: SparkSession, tmp_path: Path) -> None:
    settings = Settings("k:1", str(tmp_path), KafkaTopics(), format=ArchiveFormat.DELTA)
    with pytest.raises(DeltaMissingError, match=r"add io\.delta:delta-spark"):
        supervised(spark, settings, lambda: None).run()
    (tmp_path / DELTA_LOG).mkdir()
    (tmp_path / DELTA_LOG / f"{0:020}.json").write_text("{}")
    with pytest.raises(ReplayError, match="is a Delta Lake table: start Spark with Delta's package"):
        Replay(spark, "k:1", archive=str(tmp_path)).messages(EARLIEST, LATEST)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_stuck_table_recovers_and_wrong_clocks_delete_nothing(tmp_path: Path) -> None:
    assert run_with_delta("delta_faults.py", tmp_path, str(tmp_path)) == {
        "stuck": [0, 1, 2, 3],
        "misdated": [[0, 1], ["date=1970-01-01/hour=00"], []],
        "vacuum": [True, True, False],
    }
