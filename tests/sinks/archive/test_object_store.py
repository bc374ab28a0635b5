"""Both archive formats on SeaweedFS, an S3-compatible store, written by the command and read by the library."""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from contextlib import ExitStack

import httpx
import pytest

from admin.stack.jars import delta_jars
from sluicemq.formats.archive import DELTA_SETTINGS
from tests.sinks.publishes import FIRST_MS, HOUR_MS
from tests.spark_session import submit_environment

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1_200),
    pytest.mark.skipif(not shutil.which("weed"), reason="needs SeaweedFS, which conda-forge has"),
]

PACKAGE = "org.apache.hadoop:hadoop-aws:3.5.0"
READER = """
import json, sys, time
import sluicemq.spark as mqtt
from sinks.archive.compaction import CompactionSettings
from sinks.archive.delta import DeltaArchive
from sinks.archive.parquet import ParquetArchive

form, place, kafka, prefix = sys.argv[1:]
spark = mqtt.session()
settings = CompactionSettings(settle_seconds=0, grace_seconds=0)
compacted = (DeltaArchive if form == "delta" else ParquetArchive)(spark, place, settings).compact(time.time())
def numbers(**cluster):
    return sorted(row.data for row in mqtt.read(spark, schema="int", archive=place, **cluster).collect())
print(json.dumps([compacted, numbers(), numbers(kafka=kafka, topic_prefix=prefix)]))
"""
RACE = """
import json, sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
import sluicemq.spark as mqtt
from sinks.archive.folder import AlreadyExistsError, Folder

spark = mqtt.session()
folder = Folder(spark, "s3a://lake/race")
def wins(number, job):
    with suppress(AlreadyExistsError):
        folder.create(f"log/{number}.compact", job)
        return job
with ThreadPoolExecutor(4) as pool:
    winners = [list(filter(None, pool.map(wins, [number] * 4, "abcd"))) for number in range(10)]
stored = [[folder.read(f"log/{number}.compact")] for number in range(10)]
# Delta Lake chooses its conditional writes by itself.
configuration = spark._jsparkSession.sessionState().newHadoopConf()
stores = spark._jvm.org.apache.spark.sql.delta.storage.DelegatingLogStore(configuration)
store = stores.getDelegate(folder._path("_delta_log"), configuration).logStoreImpl().getClass().getSimpleName()
print(json.dumps([winners, stored, store]))
"""


@pytest.fixture(scope="module")
def s3(tmp_path_factory):
    """Spark's settings for a store with the bucket `lake`."""
    names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
    with ExitStack() as stack:
        probes = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in names]
        ports = {name: probe.getsockname()[1] for name, probe in zip(names, probes, strict=True)}
    folder = tmp_path_factory.mktemp("s3")
    user = {
        "name": "test",
        "credentials": [{"accessKey": "key", "secretKey": "secret"}],
        "actions": ["Admin"],
    }
    (folder / "users.json").write_text(json.dumps({"identities": [user]}))
    command = [
        "weed",
        "server",
        "-s3",
        "-s3.config=users.json",
        "-s3.port.iceberg=0",
        "-dir=.",
        "-ip=127.0.0.1",
    ]
    command += ["-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=50"]
    command += [f"-{name}={port}" for name, port in ports.items()]
    with (
        (folder / "log").open("w") as log,
        subprocess.Popen(command, cwd=folder, stdout=log, stderr=log) as server,
    ):
        try:
            while True:
                assert server.poll() is None, (folder / "log").read_text()
                try:
                    httpx.get(f"http://127.0.0.1:{ports['s3.port']}/status")
                    httpx.post(f"http://127.0.0.1:{ports['filer.port']}/buckets/lake/").raise_for_status()
                    break
                except httpx.TransportError:
                    time.sleep(0.2)
            settings = {
                "endpoint": f"http://127.0.0.1:{ports['s3.port']}",
                "endpoint.region": "us-east-1",
                "path.style.access": "true",
                "aws.credentials.provider": "org.apache.hadoop.fs.s3a.SimpleAWSCredentialsProvider",
                "access.key": "key",
                "secret.key": "secret",
            }
            yield {f"spark.hadoop.fs.s3a.{name}": value for name, value in settings.items()}
        finally:
            server.kill()


@pytest.mark.parametrize("form", ["parquet", "delta"])
def test_an_archive_is_resumed_compacted_and_read(s3, publishes, form, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    place, prefix = f"s3a://lake/{form}", publishes.topics.prefix
    command = [sys.executable, "-m", "sluicemq", "submit", "archive", "--packages", PACKAGE]
    command += [word for name, value in s3.items() for word in ("--conf", f"{name}={value}")]
    command += ["--kafka", publishes.bootstrap, "--topic-prefix", prefix, "--trigger", "available-now"]
    for _ in range(2):
        publishes.publish(50)
        publishes.publish(50, at_ms=FIRST_MS + HOUR_MS)
        output = run([*command, "--archive", place, "--format", form], os.environ)
        assert "has caught up after reading 110 records" in output  # with ten probes
    publishes.publish(20)
    settings = s3 | {"spark.jars.packages": PACKAGE, **DELTA_SETTINGS}
    environment = submit_environment(tmp_path, "local[2]", delta_jars(), settings)
    output = run([sys.executable, "-c", READER, form, place, publishes.bootstrap, prefix], environment)
    compacted, archived, whole = json.loads(output.splitlines()[-1])
    assert (compacted > 0, archived, whole) == (True, list(range(200)), list(range(220)))


def test_one_of_several_jobs_gets_a_commit(s3, tmp_path, monkeypatch):
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    settings = s3 | {"spark.jars.packages": PACKAGE, **DELTA_SETTINGS}
    output = run(
        [sys.executable, "-c", RACE], submit_environment(tmp_path, "local[1]", delta_jars(), settings)
    )
    winners, stored, delta_store = json.loads(output.splitlines()[-1])
    assert (winners, delta_store) == (stored, "S3LogStore")


def run(command, environment):
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout[-3_000:] + done.stderr[-5_000:]
    return done.stdout
