"""`sluicemq submit`: the command that it builds. tests/packaging runs a real job with it."""

import os
import re
import shlex
import subprocess
import sys
from importlib.metadata import version
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest

from admin.stack.submission import Job
from sluicemq.contracts.sizing import heap_for_devices
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_io import KafkaConnection


@pytest.fixture(autouse=True)
def without_spark_variables(monkeypatch):
    for name in ("SPARK_HOME", "SPARK_CONF_DIR", "SPARK_LOCAL_IP", "PYSPARK_PYTHON"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def printed(sluicemq):
    def run(line, *more):
        words = shlex.split(sluicemq.works(f"submit {line}", *more, "--print").out)
        program = next(at for at, word in enumerate(words) if word.endswith("/spark-submit"))
        file = next(at for at, word in enumerate(words) if word.endswith(".py"))
        return SimpleNamespace(
            environment=dict(word.split("=", 1) for word in words[:program]),
            settings=dict(
                value.split("=", 1) for option, value in pairwise(words[:file]) if option == "--conf"
            ),
            spark_options=words[program + 1 : file],
            file=words[file],
            job_options=words[file + 1 :],
        )

    return run


@pytest.mark.parametrize("job", Job)
def test_a_job_runs_locally_by_default(printed, job):
    line = printed(job)
    assert '__name__ == "__main__"' in Path(line.file).read_text()
    assert line.settings["spark.master"].startswith("local[")
    assert "spark-sql-kafka" in line.settings["spark.driver.extraClassPath"]
    assert "delta-spark" not in line.settings["spark.driver.extraClassPath"]
    assert line.environment["PYSPARK_PYTHON"] == sys.executable
    assert line.environment["SPARK_LOCAL_IP"] == "127.0.0.1"
    assert ("router-jit.json" in line.environment.get("SPARK_SUBMIT_OPTS", "")) == (job == "router")


def test_options_of_spark_and_of_the_job_can_be_mixed(printed):
    line = printed(
        "archive --kafka-config c.properties --archives=env.tgz -c spark.a=b=c -v --archive", "my $dir"
    )
    assert line.job_options == ["--kafka-config", "c.properties", "--archive", "my $dir"]
    assert line.spark_options[-3:] == ["--archives", "env.tgz", "-v"]
    assert line.settings["spark.a"] == "b=c"


@pytest.mark.parametrize("master", ["--master spark://m:7077", "--conf=spark.master=spark://m:7077"])
def test_a_cluster_gets_the_connector_and_can_reach_the_driver(printed, monkeypatch, master):
    monkeypatch.setenv("PYSPARK_PYTHON", "./env/bin/python")
    line = printed(f"sink {master} --jars mine.jar")
    assert line.settings["spark.jars"].startswith("mine.jar,")
    assert "spark-sql-kafka" in line.settings["spark.jars"]
    assert line.settings["spark.cores.max"] == "4"
    assert not {"SPARK_LOCAL_IP", "SPARK_SUBMIT_OPTS"} & line.environment.keys()
    assert line.environment["PYSPARK_PYTHON"] == "./env/bin/python"
    assert line.environment["PYSPARK_DRIVER_PYTHON"] == sys.executable


def test_a_properties_file_overrides_defaults_and_keeps_its_secrets(printed, sluicemq):
    file = sluicemq.file(
        "my.conf", "spark.master  spark://m:7077 ", "spark.cores.max=9", "spark.secret hunter2"
    )
    line = printed("router --properties-file", file)
    assert (line.settings["spark.master"], line.settings["spark.cores.max"]) == ("spark://m:7077", "9")
    assert line.spark_options[-2:] == ["--extra-properties-file", file]
    assert "hunter2" not in str(line)


def test_a_driver_on_kubernetes_uses_the_files_of_its_image(printed):
    line = printed("router --master k8s://https://api --deploy-mode cluster")
    assert line.file == "local:///opt/sluicemq/jobs/router.py"
    assert not {"spark.jars", "spark.driver.extraClassPath"} & line.settings.keys()
    assert "PYSPARK_PYTHON" not in line.environment


@pytest.mark.integration
@pytest.mark.parametrize("line", ["archive --format delta", "sinks --archive-format=delta", "replay"])
def test_delta_lake_gets_its_jars(printed, tmp_path, line):
    if line == "replay":
        (tmp_path / "_delta_log").mkdir()
    assert "delta-spark" in printed(line, f"--archive={tmp_path}").settings["spark.driver.extraClassPath"]


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("", "choose one of router, sink"),
        ("router --master", "--master has no value"),
        ("router --master --checkpoint c", "--master has no value"),
        ("router --conf spark.a", "spark.a=VALUE"),
        ("router --properties-file missing.conf", "missing.conf cannot be read"),
    ],
)
def test_invalid_arguments(sluicemq, line, error):
    assert error in sluicemq.fails(f"submit --print {line}", status=2)


def test_a_spark_home_of_another_version_is_rejected(sluicemq, tmp_path, monkeypatch):
    (tmp_path / "jars").mkdir()
    (tmp_path / "jars" / "spark-core_2.12-3.5.1.jar").touch()
    monkeypatch.setenv("SPARK_HOME", str(tmp_path))
    assert "does not contain Spark" in sluicemq.fails("submit router --print", status=2)


@pytest.mark.parametrize(("version", "is_tested"), [("4.3.0", True), ("4.3.7-vendor-1", False)])
def test_a_patch_release_of_spark_gets_its_own_connector(sluicemq, tmp_path, monkeypatch, version, is_tested):
    (tmp_path / "jars").mkdir()
    (tmp_path / "jars" / f"spark-core_2.13-{version}.jar").touch()
    monkeypatch.setenv("SPARK_HOME", str(tmp_path))
    monkeypatch.setattr(
        "admin.stack.submission.connector_jars", lambda spark: [tmp_path / f"connector-{spark}.jar"]
    )
    result = sluicemq.works("submit router --print")
    assert f"connector-{version[:5]}.jar" in result.out
    assert ("should work" not in result.err) == is_tested


def test_an_iam_login_adds_its_jars(sluicemq, tmp_path, monkeypatch):
    (file := tmp_path / "client.properties").write_text(
        "security.protocol=SASL_SSL\nsasl.mechanism=AWS_MSK_IAM\n"
        'sasl.jaas.config=software.amazon.msk.auth.iam.IAMLoginModule required awsProfileName="plant";\n'
        "sasl.client.callback.handler.class=software.amazon.msk.auth.iam.IAMClientCallbackHandler\n"
    )
    monkeypatch.setattr("admin.stack.submission.login_jars", lambda kafka: [tmp_path / kafka.login.mechanism])
    assert "AWS_MSK_IAM" in sluicemq.works(f"submit router --print --kafka-config {file}").out
    options = spark_options(KafkaConnection.load("kafka:9098", file))
    assert {f"{name[6:]}={value}" for name, value in options.items()} >= set(file.read_text().splitlines())


def test_missing_pandas_is_reported_before_the_job_starts(sluicemq, monkeypatch):
    monkeypatch.setitem(sys.modules, "pandas", None)
    assert "need pandas" in sluicemq.fails("submit sink --print", status=1)


@pytest.mark.integration
def test_help_for_the_command_and_for_a_job(sluicemq):
    assert "spark-submit" in sluicemq.works("submit --help").out
    command = [sys.executable, "-m", "sluicemq", "submit", "router", "--help"]
    assert "--batch-seconds" in subprocess.check_output(command, text=True)


def test_a_value_for_spark_is_no_short_flag(sluicemq):
    assert "-Dhadoop.x=1" in sluicemq.works("submit router --print --driver-java-options -Dhadoop.x=1").out


@pytest.mark.integration
def test_spark_submit_replaces_the_process(tmp_path):
    for name in (f"jars/spark-core_2.13-{version('pyspark')}.jar", "bin/spark-submit"):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).touch(0o755)
    (tmp_path / "bin/spark-submit").write_text("#!/bin/sh\necho $PPID $PYTHONSAFEPATH\nexit 7\n")
    command = [sys.executable, "-m", "sluicemq", "submit", "sink"]
    done = subprocess.run(
        command, env=os.environ | {"SPARK_HOME": str(tmp_path)}, capture_output=True, text=True
    )
    assert (done.returncode, done.stdout) == (7, f"{os.getpid()} 1\n")


@pytest.fixture
def cluster_defaults(tmp_path, monkeypatch):
    monkeypatch.setenv("SPARK_CONF_DIR", str(tmp_path))
    return lambda *lines: (tmp_path / "spark-defaults.conf").write_text("\n".join(lines))


def test_the_clusters_master_and_class_paths_are_kept(printed, cluster_defaults):
    cluster_defaults(
        "spark.master spark://m:7077",
        "spark.cores.max 2",
        "spark.jars theirs.jar",
        "spark.driver.extraClassPath /platform/*",
        "spark.authenticate.secret hunter2",
    )
    line = printed("router")
    assert (line.settings["spark.master"], line.settings["spark.cores.max"]) == ("spark://m:7077", "16")
    assert line.settings["spark.jars"].startswith("theirs.jar,")
    assert line.settings["spark.driver.extraClassPath"].startswith("/platform/*:")
    assert "hunter2" not in str(line)
    assert printed("router --master local[9]").settings["spark.master"] == "local[9]"


def test_the_clusters_java_options_are_added_and_its_collector_wins(printed, cluster_defaults):
    cluster_defaults(
        "spark.driver.extraJavaOptions -Dkrb5=a", "spark.executor.defaultJavaOptions -XX:+UseParallelGC"
    )
    settings = printed("router").settings
    driver, executor = (
        settings[f"spark.{process}.extraJavaOptions"].split() for process in ("driver", "executor")
    )
    assert {"-Dkrb5=a", "-XX:+UseSerialGC", "-XX:-DontCompileHugeMethods"} <= set(driver)
    assert "-XX:-DontCompileHugeMethods" in executor
    assert "-XX:+UseSerialGC" not in executor  # a JVM does not start with two collectors
    assert "spark.driver.extraJavaOptions" not in printed("router --driver-java-options -Db").settings


@pytest.mark.integration
def test_the_settings_that_spark_passes_to_a_job(sluicemq, cluster_defaults):
    cluster_defaults(
        "spark.network.crypto.enabled true",
        "spark.speculation true",
        "spark.dynamicAllocation.enabled true",
        "spark.a cluster",
    )
    own = sluicemq.file("my.conf", "spark.a user")
    line = sluicemq.works("submit router --verbose --print --properties-file", own).out
    line = line.replace(str(Job.ROUTER.file), str(sluicemq.file("empty.py", "")))
    done = subprocess.run(["/bin/sh", "-c", line], capture_output=True, text=True, check=True)
    settings = dict(re.findall(r"^\((spark\.[\w.]+),(.*)\)$", done.stdout + done.stderr, re.M))
    expected = {
        "spark.network.crypto.enabled": "true",
        "spark.a": "user",
        "spark.speculation": "false",
        "spark.dynamicAllocation.enabled": "false",
        "spark.executor.failuresValidityInterval": "1h",
        "spark.driver.minMemoryOverhead": "768m",
        "spark.executor.minMemoryOverhead": "768m",
    }
    assert {name: settings.get(name) for name in expected} == expected


def test_spark_logs_warnings_unless_a_level_is_chosen(printed, cluster_defaults):
    assert printed("router").settings["spark.log.level"] == "WARN"
    cluster_defaults("spark.log.level ERROR")
    assert printed("router").settings["spark.log.level"] == "ERROR"
    assert printed("router --conf spark.log.level=INFO").settings["spark.log.level"] == "INFO"


def test_the_number_of_devices_sizes_the_routers_heaps(printed, monkeypatch, tmp_path):
    def heaps(*arguments):
        settings = printed(*arguments).settings
        return settings.get("spark.driver.memory"), settings.get("spark.executor.memory")

    heap = f"{heap_for_devices(1_000_000)}m"
    (file := tmp_path / "sluicemq.toml").write_text("devices = 1_000_000")
    assert heaps("router --devices 50000") == heaps("sink --devices 1000000") == (None, None)
    assert heaps("router --config", str(file)) == (heap, heap)
    monkeypatch.setenv("SLUICEMQ_DEVICES", "1000000")
    assert heaps("router --conf spark.driver.memory=9g") == ("9g", heap)


def test_a_service_without_a_home_gets_one_and_a_user_keeps_theirs(printed, monkeypatch):
    assert "HOME" not in printed("router").environment
    monkeypatch.delenv("HOME")
    assert printed("router").environment["HOME"].startswith("/")
