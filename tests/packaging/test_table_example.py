"""examples/table.py and latest.py under spark-submit: their tables are right after a kill -9."""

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
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.publish_record import PublishRecord
from sluicemq.contracts.retained_record import RetainedRecord
from sluicemq.formats.archive import DELTA_PACKAGE
from tests.live.peers import eventually
from tests.routing.broker import Broker
from tests.sluicemq.stores.servers import running

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

START = datetime(2026, 12, 1, 10, 0, 0, 123_000, tzinfo=UTC)


@pytest.fixture(params=["postgresql", "delta"])
def target(request, tmp_path):
    if request.param == "delta":
        yield tmp_path / "lake"
        return
    with running("postgresql") as server:
        yield server.fresh()["url"]


def rows_of(target, table="readings"):
    if isinstance(target, str):
        with psycopg.connect(target) as connection:
            return connection.execute(f"SELECT device, time, celsius FROM {table}").fetchall()  # noqa: S608
    actions = [
        json.loads(line) for log in target.glob("_delta_log/*.json") for line in log.read_text().splitlines()
    ]
    added, removed = (
        {action[kind]["path"] for action in actions if kind in action} for kind in ("add", "remove")
    )
    tables = [pyarrow.parquet.read_table(target / path) for path in added - removed]
    rows = [row for table in tables for row in table.to_pylist()]
    return [(row["device"], row["time"] and row["time"].replace(tzinfo=UTC), row["celsius"]) for row in rows]


@contextmanager
def killed_afterwards(broker, target, folder, example):
    command = [Path(pyspark.__file__).with_name("bin") / "spark-submit", "--conf", "spark.ui.enabled=false"]
    command += ["--packages", DELTA_PACKAGE] if isinstance(target, Path) else []
    command += [SOURCE / "examples" / example, broker.bootstrap, "checkpoint", target]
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


async def run_until_killed(broker, target, folder, example, batch):
    commit = folder / "checkpoint/commits" / str(batch)
    with killed_afterwards(broker, target, folder, example) as job:
        await eventually(lambda: job.poll() or commit.exists(), "the batch is done", 400)
    # As if the kill had come at the worst moment: the table has the rows, but Spark has not noted that.
    commit.unlink()
    commit.with_name(f".{batch}.crc").unlink(missing_ok=True)


async def test_each_message_is_one_row_after_a_kill(kafka, unique, target, tmp_path, capfd):
    broker = Broker(kafka.bootstrap, KafkaTopics(unique("t")))
    broker.create(*(topic for topic in broker.topics.shared(2) if topic.name == broker.topics.publishes))
    broker.publish("sensors/broken/temp", b"not JSON")
    expected = [("broken", None, None)]
    for batch in range(2):
        for number in range(3_000 * batch, 3_000 * (batch + 1)):
            device, time = f"ü'{number % 7}", START + timedelta(seconds=number)
            broker.publish(
                f"sensors/{device}/temp",
                json.dumps({"time": time.isoformat(), "celsius": number / 2}).encode(),
            )
            expected.append((device, time, number / 2))
        broker.flush()
        await run_until_killed(broker, target, tmp_path, "table.py", batch)
    found = rows_of(target)
    assert (len(found), set(found)) == (len(expected), set(expected))
    assert "ClassNotFoundException" not in "".join(capfd.readouterr())


async def test_each_device_has_its_latest_reading_after_a_kill(kafka, unique, target, tmp_path):
    broker = Broker(kafka.bootstrap, KafkaTopics(unique("t")))
    needed = broker.topics.publishes, broker.topics.retained
    broker.create(*(topic for topic in broker.topics.shared(2) if topic.name in needed))
    # Kafka's retention has passed the first. The second's later messages have no RETAIN, and are in another partition.
    for device in "silent", "ü'0":
        update = RetainedRecord(PublishRecord(f"sensors/{device}/temp", b'{"celsius": -1}'), 7, 10**9)
        broker.retain(update)
    broker.flush()
    expected = {"silent": (None, -1)}
    for batch in range(2):
        for number in range(3_000 * batch, 3_000 * (batch + 1)):
            device, time = f"ü'{number % (7 - batch)}", START - timedelta(seconds=number)
            reading = json.dumps({"time": time.isoformat(), "celsius": number / 2})
            broker.publish(f"sensors/{device}/temp", reading.encode())
            expected[device] = time, number / 2
        broker.publish("sensors/ü'1/temp", b"not JSON")
        broker.flush()
        await run_until_killed(broker, target, tmp_path, "latest.py", batch)
    assert sorted(rows_of(target, "latest")) == sorted((device, *row) for device, row in expected.items())
