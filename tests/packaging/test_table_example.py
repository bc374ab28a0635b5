"""examples/table.py under spark-submit: each message is one row after a kill -9."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import psycopg
import pyarrow.parquet
import pyspark
import pytest

from admin.stack.wheel import SOURCE
from contracts.kafka_topics import KafkaTopics
from sluicemq.formats.archive import DELTA_PACKAGE
from tests.live.peers import eventually
from tests.routing.broker import Broker
from tests.stores.servers import running

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

START = datetime(2026, 12, 1, 10, 0, 0, 123_000, tzinfo=UTC)


@pytest.fixture(params=["postgresql", "delta"])
def target(request, tmp_path):
    if request.param == "delta":
        yield tmp_path / "lake"
        return
    with running("postgresql") as server:
        yield server.fresh()["url"]


def rows_of(target):
    if isinstance(target, str):
        with psycopg.connect(target) as connection:
            return connection.execute("SELECT device, time, celsius FROM readings").fetchall()
    actions = [
        json.loads(line) for log in target.glob("_delta_log/*.json") for line in log.read_text().splitlines()
    ]
    tables = [pyarrow.parquet.read_table(target / one["add"]["path"]) for one in actions if "add" in one]
    rows = [row for table in tables for row in table.to_pylist()]
    return [(row["device"], row["time"] and row["time"].replace(tzinfo=UTC), row["celsius"]) for row in rows]


@contextmanager
def killed_afterwards(broker, target, folder):
    command = [Path(pyspark.__file__).with_name("bin") / "spark-submit", "--conf", "spark.ui.enabled=false"]
    command += ["--packages", DELTA_PACKAGE] if isinstance(target, Path) else []
    command += [SOURCE / "examples/table.py", broker.bootstrap, "checkpoint", target]
    environment = os.environ | {
        "PYSPARK_PYTHON": sys.executable,
        "SPARK_HOME": str(Path(pyspark.__file__).parent),
        "SPARK_LOCAL_IP": "127.0.0.1",
        "SPARK_LOCAL_DIRS": str(folder),
        "TB_KAFKA_TOPIC_PREFIX": broker.topics.prefix,
        "TZ": "Asia/Kolkata",
    }
    with subprocess.Popen(command, cwd=folder, env=environment, start_new_session=True) as job:
        try:
            yield job
        finally:
            os.killpg(job.pid, signal.SIGKILL)


async def test_each_message_is_one_row_after_a_kill(kafka, unique, target, tmp_path, capfd):
    broker = Broker(kafka.bootstrap, KafkaTopics(unique("t")))
    broker.create(*(one for one in broker.topics.shared(2) if one.name == broker.topics.publishes))
    broker.publish("sensors/broken/temp", b"not JSON")
    expected, commits = [("broken", None, None)], tmp_path / "checkpoint/commits"
    for batch in range(2):
        for number in range(3_000 * batch, 3_000 * (batch + 1)):
            device, time = f"ü'{number % 7}", START + timedelta(seconds=number)
            broker.publish(
                f"sensors/{device}/temp",
                json.dumps({"time": time.isoformat(), "celsius": number / 2}).encode(),
            )
            expected.append((device, time, number / 2))
        broker.flush()
        with killed_afterwards(broker, target, tmp_path) as job:
            commit = commits / str(batch)
            await eventually(lambda commit=commit: job.poll() or commit.exists(), "the batch is done", 400)
        # As if the kill had come at the worst moment: the table has the rows, but Spark has not noted that.
        commit.unlink()
        commit.with_name(f".{batch}.crc").unlink(missing_ok=True)
    found = rows_of(target)
    assert (len(found), set(found)) == (len(expected), set(expected))
    assert "ClassNotFoundException" not in "".join(capfd.readouterr())
