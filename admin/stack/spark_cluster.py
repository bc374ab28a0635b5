"""A Spark standalone cluster on this machine, and the settings to submit jobs to it.

As on a real cluster, executors are separate processes that receive the connector's jars and our wheel with the
application. They need only Java, Spark and a Python with our dependencies.
The master uses filesystem recovery, so workers and applications survive its restart.
"""

import os
import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from admin.stack.jars import connector_jars
from admin.stack.ports import LOOPBACK
from admin.stack.spark_submit import spark_class, spark_environment
from admin.stack.supervisor import Part

MASTER_STARTED = "I have been elected leader!"
"""Logged when the master starts to accept or recover workers and applications."""
WORKER_STARTED = "Successfully registered with master"
"""Logged when a worker has registered."""
SECONDS_TO_START = 120.0
"""The master and the workers each start in about 3 s."""

_LOG_STAMP = r"\d\d/\d\d/\d\d \d\d:\d\d:\d\d INFO \w+: "
"""The prefix of Spark's log lines."""
_DAEMON = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xms32m -XX:MaxMetaspaceSize=128m"
"""Minimal JVM settings: the master and worker daemons are mostly idle."""
_EXECUTOR_HEAP = "480m"
"""Spark's minimum."""


@dataclass(frozen=True)
class SparkCluster:
    """An embedded Spark cluster's configuration."""

    data: Path
    """Folder for the master's recovery state and the executors' work directories."""
    port: int
    """The master's port."""
    wheel: Path
    """The SluiceMQ wheel sent to executors."""
    workers: int = 2
    cores: int = 16
    """Task slots per worker, independent of physical cores."""

    @property
    def url(self) -> str:
        """The master's address, as `spark.master`."""
        return f"spark://{LOOPBACK}:{self.port}"

    def master(self) -> Part:
        """Clear the state of earlier runs and describe the master's process."""
        # Nothing in it outlives a stack: its applications and executors are gone.
        shutil.rmtree(self.data, ignore_errors=True)
        known = self.data / "master"
        known.mkdir(parents=True)
        options = {
            "spark.deploy.recoveryMode": "FILESYSTEM",
            "spark.deploy.recoveryDirectory": str(known),
            "spark.master.rest.enabled": "false",
        }
        properties = " ".join(f"-D{name}={value}" for name, value in options.items())
        command = [*spark_class("org.apache.spark.deploy.master.Master"), "--host", LOOPBACK]
        command += ["--port", str(self.port), "--webui-port", "0"]
        environment = {**_daemon_environment(), "SPARK_MASTER_OPTS": properties}
        return Part("spark-master", command, (MASTER_STARTED,), environment, stamp=_LOG_STAMP)

    def worker(self, number: int) -> Part:
        """Describe a worker's process; its executors exit with it."""
        directory = self.data / f"worker{number}"
        directory.mkdir(parents=True, exist_ok=True)
        command = [*spark_class("org.apache.spark.deploy.worker.Worker"), "--host", LOOPBACK]
        command += ["--webui-port", "0", "--cores", str(self.cores), "--memory", "8g"]
        command += ["--work-dir", str(directory / "work"), self.url]
        environment = {**_daemon_environment(), "SPARK_LOCAL_DIRS": str(directory / "scratch")}
        return Part(f"spark-worker{number}", command, (WORKER_STARTED,), environment, stamp=_LOG_STAMP)

    def settings(self, slots: int) -> dict[str, str]:
        """The settings, beyond spark-defaults.conf, that run a job on this cluster with `slots` task slots."""
        return {
            "spark.master": self.url,
            "spark.cores.max": str(slots),
            "spark.jars": ",".join(map(str, connector_jars())),
            "spark.submit.pyFiles": str(self.wheel),
            # Spark starts our Python daemon module before it adds --py-files to the path. The wheel is in the
            # executor's working directory.
            "spark.executorEnv.PYTHONPATH": self.wheel.name,
            "spark.executor.memory": _EXECUTOR_HEAP,
        }

    def environment(self) -> dict[str, str]:
        """The environment that makes the driver use the same wheel as the executors."""
        return {"PYTHONPATH": str(self.wheel)}


def _daemon_environment() -> Mapping[str, str]:
    options = (os.environ.get("SPARK_DAEMON_JAVA_OPTS", ""), _DAEMON)
    return {
        **spark_environment(),
        "SPARK_DAEMON_MEMORY": "128m",
        "SPARK_DAEMON_JAVA_OPTS": " ".join(filter(None, options)),
        # Executors inherit this, and must import from the wheel rather than from this clone.
        "PYTHONPATH": "",
    }
