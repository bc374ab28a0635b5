"""The routers as parts of the stack: `spark-submit` of routing/job.py, as in production, from this machine."""

import os
import shlex
import shutil
import subprocess
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from urllib.parse import urlsplit

from admin.errors import AdminError
from admin.kafka_topics import topic_administration
from admin.stack.data_folder import DataFolder
from admin.stack.java import LEAN_MEMORY
from admin.stack.spark_cluster import SparkCluster
from admin.stack.spark_submit import ROUTER_JIT, submit_command, submit_environment
from admin.stack.supervisor import Part
from admin.topic_ordering import establish_rules
from sluicemq.configuration.sources import FILE_VARIABLE
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.kafka_config.connection import CONFIG_VARIABLE
from sluicemq.kafka_io import KafkaConnection

STARTED = "ROUTER STARTED"
"""The mark that the job prints when it routes or is ready as a standby."""
SECONDS_TO_TAKE_OVER = 5.0
SECONDS_TO_START = 600.0
"""A start takes about 10 s, but minutes on a busy machine or a slow Kafka. A crash is reported without this wait."""
_SCRAPE_SECONDS = 2.0
_HEAP = ("-Xms128m", "-Xmn48m", *LEAN_MEMORY)
"""A message lives for microseconds, but the JVM fills whatever young generation it gets."""


def router_names(count: int) -> list[str]:
    """The part names and ids of a stack's routers: `router`, `router2`, …."""
    return ["router", *(f"router{number}" for number in range(2, count + 1))]


def has_role(metrics_url: str, role: str) -> bool:
    """Whether a router's metrics show it as `active` or `standby`; False if it does not answer."""
    url = urlsplit(metrics_url)
    try:
        # Not urllib, which would send a loopback request to the user's HTTP proxy.
        with closing(HTTPConnection(url.netloc, timeout=_SCRAPE_SECONDS)) as connection:
            connection.request("GET", url.path)
            return f"sluicemq_router_{role} 1.0" in connection.getresponse().read().decode().splitlines()
    except OSError, HTTPException:
        return False


def router_part(
    data: DataFolder,
    kafka: str,
    partitions: int,
    job_options: tuple[str, ...] = (),
    cluster: SparkCluster | None = None,
    name: str = "router",
    heap: int | None = None,
) -> Part:
    """Describe a router.

    The process that the supervisor knows is the JVM (spark-submit becomes it); the job's Python is its child.

    Args:
        data: Where the caches and the scratch space go.
        kafka: Bootstrap servers.
        partitions: Partitions of `tbmq.msg.all`; the job needs a task slot for each.
        job_options: More options of routing/job.py.
        cluster: Where its tasks run; None: in its own JVM.
        name: Its part name and router id.
        heap: MiB for its driver and each executor; None for the defaults.

    Raises:
        AdminError: PySpark, the job, or its settings are not installed.
    """
    scratch = data.path / name / "scratch"
    scratch.parent.mkdir(parents=True, exist_ok=True)
    # Spark never cleans up after a killed run.
    shutil.rmtree(scratch, ignore_errors=True)
    command = _submit(scratch, slots_for(partitions), cluster, heap)
    command += ["--kafka", kafka, "--trigger", "realtime"]
    command += ["--snapshot-dir", str(data.path / name / "snapshots"), "--router-id", name, *job_options]
    environment = submit_environment() | (cluster.environment() if cluster else {})
    environment["SPARK_SUBMIT_OPTS"] += f" {shlex.join((*_HEAP, *ROUTER_JIT))}"
    return Part(name, command, milestones=(STARTED,), environment=environment, stop_timeout=20.0)


def slots_for(partitions: int) -> int:
    """The task slots that the router needs for this many partitions of `tbmq.msg.all`."""
    # Two generations of the query overlap at a rollover; each also reads the subscription table meanwhile.
    return 2 * partitions + 4


def train(place: Path, kafka: str) -> None:
    """Run the job once on empty topics, so that its JVM can archive its classes.

    Raises:
        AdminError: The run failed.
    """
    topics = KafkaTopics()
    with topic_administration(KafkaConnection(kafka), TopicOverrides()) as administration:
        establish_rules(administration, topics, None, replication_factor=1)
        administration.create([*topics.shared(1, 1), *topics.of_node("gw1")], replication_factor=1)
    command = [*_submit(place / "scratch", 4), "--kafka", kafka]
    command += ["--trigger", "available-now", "--snapshot-dir", str(place / "snapshots")]
    command += ["--topic-prefix", topics.prefix]
    environment = {
        **os.environ,
        **submit_environment(),
        CONFIG_VARIABLE: "",
        FILE_VARIABLE: "",
    }  # The broker is an embedded one.
    done = subprocess.run(command, env=environment, capture_output=True, text=True)
    if done.returncode != 0:
        raise AdminError(f"The router run for the class archive failed ({done.stderr.strip()[-300:]}).")


def _submit(
    scratch: Path, slots: int, cluster: SparkCluster | None = None, heap: int | None = None
) -> list[str]:
    place = cluster.settings(slots) if cluster else {"spark.master": f"local[{slots}]"}
    if heap:
        place |= dict.fromkeys(("spark.driver.memory", "spark.executor.memory"), f"{heap}m")
    return submit_command("routing", scratch, place)
