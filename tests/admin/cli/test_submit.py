"""`sluicemq submit`: the command that it builds. tests/packaging runs a real job with it."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from importlib.metadata import version
from itertools import pairwise
from pathlib import Path
from types import SimpleNamespace

import pytest

from admin.stack.submission import Job


@pytest.fixture(autouse=True)
def without_spark_variables(monkeypatch):
    for name in ("SPARK_HOME", "SPARK_LOCAL_IP", "PYSPARK_PYTHON"):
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
    assert "SPARK_LOCAL_IP" not in line.environment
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


def test_missing_pandas_is_reported_before_the_job_starts(sluicemq, monkeypatch):
    monkeypatch.setitem(sys.modules, "pandas", None)
    assert "need pandas" in sluicemq.fails("submit sink --print", status=1)


def test_help_for_the_command_and_for_a_job(sluicemq):
    assert "spark-submit" in sluicemq.works("submit --help").out
    command = [sys.executable, "-m", "admin", "submit", "router", "--help"]
    assert "--batch-seconds" in subprocess.check_output(command, text=True)


def test_spark_submit_replaces_the_process(tmp_path):
    for name in (f"jars/spark-core_2.13-{version('pyspark')}.jar", "bin/spark-submit"):
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).touch(0o755)
    (tmp_path / "bin/spark-submit").write_text("#!/bin/sh\necho $PPID $PYTHONSAFEPATH\nexit 7\n")
    command = [sys.executable, "-m", "admin", "submit", "sink"]
    done = subprocess.run(
        command, env=os.environ | {"SPARK_HOME": str(tmp_path)}, capture_output=True, text=True
    )
    assert (done.returncode, done.stdout) == (7, f"{os.getpid()} 1\n")
