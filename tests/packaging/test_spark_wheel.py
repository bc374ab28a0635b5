"""The wheel for Spark jobs, on its oldest platform, in a project that has its own `contracts` and `sinks`."""

import json
import shutil
import subprocess
import sys
import zipfile
from email import message_from_bytes

import pytest

from admin.stack import wheel
from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.packages import installed
from tests.packaging.installation import Installation
from tests.routing.broker import Broker
from tests.sluicemq.spark.messages import inbox
from tests.sluicemq.spark.platforms import OLDEST, SETTINGS, older_java, oldest_python

pytestmark = pytest.mark.system

JOB = """
import json, sys
import contracts, sinks
import sluicemq, sluicemq.spark as mqtt

settings, cluster = map(json.loads, sys.argv[1:])
spark = mqtt.session(config=settings)
readings = mqtt.read(spark, "in/+device", schema=contracts.SCHEMA, **cluster)
mqtt.write(readings.selectExpr(f"'{sinks.PREFIX}' || device AS topic", "data.c AS payload"), **cluster)
print(sluicemq.__version__, spark.version)
for missing in (lambda: mqtt.routes, lambda: mqtt.read(spark, kafka_config="job.py")):
    try:
        missing()
    except Exception as error:
        print(error)
"""
IMPORT_ALL = """
import importlib, pkgutil, sluicemq

for module in pkgutil.walk_packages(sluicemq.__path__, "sluicemq."):
    try:
        importlib.import_module(module.name)
    except ModuleNotFoundError as error:
        assert error.name in ("javaproperties", "webencodings", "cryptography"), error  # the extra kafka-config
"""


@pytest.fixture(scope="module")
def small_wheel(tmp_path_factory):
    source = tmp_path_factory.mktemp("small") / "source"
    wheel.copy_sources(source)
    project = shutil.copytree(wheel.SOURCE / "tools" / "spark-wheel", source / "tools" / "spark-wheel")
    build = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-build-isolation", "--no-index"]
    subprocess.run([*build, "--wheel-dir", source.parent, project], check=True)
    [built] = source.parent.glob("*.whl")
    return built


def test_it_has_one_package_and_no_dependency(small_wheel):
    with zipfile.ZipFile(small_wheel) as packed:
        tops = {name.partition("/")[0] for name in packed.namelist()}
        [info] = tops - {"sluicemq"}
        metadata = message_from_bytes(packed.read(f"{info}/METADATA"))
    assert metadata["Version"] == wheel.settings()["metadata"]["version"]
    assert all(
        "extra ==" in requirement and "pyspark" not in requirement
        for requirement in metadata.get_all("Requires-Dist")
    )


def test_each_module_imports_on_the_oldest_python(small_wheel, tmp_path):
    shutil.unpack_archive(small_wheel, tmp_path, "zip")
    python = {"cwd": tmp_path, "env": {"PYTHONPATH": str(installed(f"pyspark=={OLDEST}"))}, "text": True}
    subprocess.run([oldest_python(), "-S", "-c", IMPORT_ALL], check=True, **python)
    command = subprocess.run([oldest_python(), "-S", "-m", "sluicemq"], capture_output=True, **python)
    assert "the command needs the full package" in command.stderr


@pytest.mark.timeout(600)
def test_a_job_reads_and_writes_beside_its_own_packages(small_wheel, kafka, unique, tmp_path):
    broker = Broker(kafka.bootstrap, KafkaTopics(unique("t")))
    broker.create(*broker.topics.shared(publish_partitions=2))
    broker.publish("in/a", b'{"C":"21.5"}')
    broker.flush()
    installation = Installation(tmp_path, oldest_python())
    installation.install("--no-index", small_wheel)
    (job := tmp_path / "job").mkdir()
    for name, text in {"contracts": "SCHEMA = 'c double'", "sinks": "PREFIX = 'out/'"}.items():
        (job / name).mkdir()
        (job / name / "__init__.py").write_text(text)
    (job / "job.py").write_text(JOB)
    cluster = {"kafka": kafka.bootstrap, "topic_prefix": broker.topics.prefix}
    done = subprocess.run(
        [installation.bin / "python", "job.py", json.dumps(SETTINGS), json.dumps(cluster)],
        cwd=job,
        env=installation.environment | older_java() | {"PYTHONPATH": str(installed(f"pyspark=={OLDEST}"))},
        capture_output=True,
        text=True,
    )
    assert done.returncode == 0, done.stderr
    assert [(record.topic, record.payload) for record in inbox(broker)] == [("out/a", b"21.5")]
    versions, routes, config = done.stdout.splitlines()[-3:]
    assert versions == f"{wheel.settings()['metadata']['version']} {OLDEST}"
    assert "routes is unavailable: it needs Spark 4.3" in routes
    assert "pip install 'sluicemq-spark[kafka-config]'" in config
