"""Build the spark-submit command for a job of the installed package, on any Spark master."""

import os
import re
import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from admin.errors import UsageError
from admin.stack.heaps import extra_heap, packet_limit, router_heap
from admin.stack.jars import SPARK_SERIES, connector_jars, delta_jars, login_jars
from admin.stack.spark_submit import (
    ROUTER_JIT,
    installed_spark_home,
    package_folder,
    spark_defaults,
    spark_environment,
)
from admin.stack.submit_arguments import SubmitArguments, read_properties, split_arguments
from sluicemq.contracts.sizing import DEFAULT_HEAP_MIB
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.kafka_config.connection import CONFIG_VARIABLE, KafkaConnection
from sluicemq.kafka_config.errors import KafkaConfigError
lazy from sluicemq.configuration.startup import configured_text


class Job(StrEnum):
    """A Spark job that can be submitted."""

    ROUTER = "router"
    SINK = "sink"
    ARCHIVE = "archive"
    MESSAGES = "messages"
    STATISTICS = "statistics"
    SINKS = "sinks"
    REPLAY = "replay"
    INTEGRATIONS = "integrations"

    @property
    def file(self) -> Path:
        """The job's installed Python file."""
        package, _, name = _FILES[self].partition("/")
        return package_folder(package) / name

    @property
    def slots(self) -> int:
        """Default task slots. The router needs two per partition plus four, so 16 cover six partitions."""
        return 16 if self is Job.ROUTER else 4


_FILES = {
    Job.ROUTER: "routing/job.py",
    Job.SINK: "sinks/job.py",
    Job.ARCHIVE: "sinks/archive/job.py",
    Job.MESSAGES: "sinks/messages/job.py",
    Job.STATISTICS: "sinks/historical/job.py",
    Job.SINKS: "sinks/several.py",
    Job.REPLAY: "routing/replay/__main__.py",
    Job.INTEGRATIONS: "sinks/integrations/job.py",
}
_JOBS_IN_IMAGE = "local:///opt/sluicemq/jobs"
"""Where the image built from deploy/images/spark.Dockerfile has the jobs."""
_TESTED = ("4.3.0",)
_COLLECTOR = re.compile(r"-XX:\+Use(Serial|Parallel|G1|Z|Shenandoah)GC ?")


@dataclass(frozen=True)
class Submission:
    """A command, and the variables to add to its environment."""

    command: Sequence[str]
    environment: Mapping[str, str]

    def shell_line(self) -> str:
        """Return both as one line for a POSIX shell."""
        variables = (f"{name}={shlex.quote(value)}" for name, value in self.environment.items())
        return " ".join([*variables, shlex.join(self.command)])


def build_submission(job: Job, words: Sequence[str], devices: int | None = None) -> Submission:
    """Return how to submit a job, downloading the jars it needs on first use.

    Args:
        job: The job.
        words: Options of spark-submit and of the job, in any order. They override the defaults chosen here,
            which override the cluster's own spark-defaults.conf.
        devices: How many to size a router's heap for.

    Raises:
        UsageError: An option or SPARK_HOME is invalid.
        AdminError: Java or the `spark` extra is missing, or the download failed.
    """
    given = split_arguments(words)
    home = _spark_home()
    cluster = _cluster_defaults(home)
    chosen = cluster | given.file_settings | given.settings
    master = chosen.get("spark.master") or f"local[{job.slots}]"
    remote_driver = has_remote_driver(given)
    in_image = remote_driver and master.startswith("k8s://")

    # The connector comes from the cache or from SPARK_HOME, so a start resolves nothing over the network.
    defaults = {"spark.master": master, "spark.jars.packages": cluster.get("spark.jars.packages", "")}
    # A job can set the level only once Spark has started, and logged dozens of lines.
    defaults["spark.log.level"] = cluster.get("spark.log.level", "WARN")
    defaults |= _java_options(cluster, given)
    if heap := _heap(job, devices):
        defaults |= dict.fromkeys(("spark.driver.memory", "spark.executor.memory"), f"{heap}m")
    if master.startswith("spark://"):
        # Otherwise the first application takes every slot of a standalone cluster.
        defaults["spark.cores.max"] = str(job.slots)
    if remote_driver:
        driver_environment = "spark.kubernetes.driverEnv" if in_image else "spark.yarn.appMasterEnv"
        defaults[f"{driver_environment}.PYTHONSAFEPATH"] = "1"
    settings = {name: given.setting(name) or value for name, value in defaults.items()} | given.settings

    jars = [] if in_image else _missing_jars(home, given)
    if jars and not remote_driver:
        settings |= _extended(chosen, "spark.driver.extraClassPath", jars, os.pathsep)
    if jars and not _is_local(master):
        settings |= _extended(chosen, "spark.jars", jars, ",")

    command = [str(home / "bin" / "spark-submit"), "--properties-file", str(spark_defaults())]
    command.append("--load-spark-defaults")  # otherwise a properties file replaces the cluster's
    for name, value in settings.items():
        command += ["--conf", f"{name}={value}"]
    file = f"{_JOBS_IN_IMAGE}/{job}.py" if in_image else str(job.file)
    environment = _environment(home, master, remote_driver=remote_driver)
    if job is Job.ROUTER and _is_local(master) and "SPARK_SUBMIT_OPTS" not in os.environ:
        environment["SPARK_SUBMIT_OPTS"] = shlex.join(ROUTER_JIT)
    return Submission([*command, *given.spark_options, file, *given.job_options], environment)


def has_remote_driver(given: SubmitArguments) -> bool:
    """Whether the user or the cluster's defaults ask for cluster mode. Raises as `build_submission` does."""
    name = "spark.submit.deployMode"
    return (given.setting(name) or _cluster_defaults(_spark_home()).get(name)) == "cluster"


def job_help(job: Job) -> Submission:
    """Return the command that prints a job's own options. It starts no JVM."""
    return Submission([sys.executable, "-P", str(job.file), "--help"], {})


def _heap(job: Job, devices: int | None) -> int | None:
    if job is Job.ROUTER:
        return router_heap(devices, packet_limit())
    extra = 0 if job is Job.STATISTICS else extra_heap(packet_limit(), job.slots)
    return DEFAULT_HEAP_MIB + extra if extra else None


def _is_local(master: str) -> bool:
    return master.partition("[")[0] == "local"


def _spark_home() -> Path:
    """SPARK_HOME if it is set, otherwise the Spark that came with PySpark."""
    if not (named := os.environ.get("SPARK_HOME")):
        return installed_spark_home()
    home = Path(named)
    if not _spark_version(home).startswith(f"{SPARK_SERIES}."):
        raise UsageError(
            f"SPARK_HOME ({home}) does not contain Spark {SPARK_SERIES}: point it at that version, or unset it"
            " to use the Spark installed with SluiceMQ."
        )
    return home


def _spark_version(home: Path) -> str:
    """Without a vendor's suffix; empty if there is no Spark."""
    names = (
        re.match(r"spark-core_[^-]+-([0-9]+\.[0-9]+\.[0-9]+)", jar.name) for jar in home.glob("jars/*.jar")
    )
    return next((found[1] for found in names if found), "")


def spark_warning() -> str | None:
    """Return a warning if the jobs would run on a patch release that they have not been tested with."""
    found = _spark_version(_spark_home())
    return (
        None
        if found in _TESTED
        else f"Spark {found} should work, but only {' and '.join(_TESTED)} are tested."
    )


def _cluster_defaults(home: Path) -> dict[str, str]:
    file = Path(os.environ.get("SPARK_CONF_DIR") or home / "conf", "spark-defaults.conf")
    return read_properties(file) if file.is_file() else {}


def _java_options(cluster: Mapping[str, str], given: SubmitArguments) -> dict[str, str]:
    """Our JVM options followed by the cluster's, which ours would replace. The user's replace both."""
    merged = {}
    for process in ("driver", "executor"):
        name = f"spark.{process}.extraJavaOptions"
        extra = cluster.get(name, "")
        prepended = cluster.get(f"spark.{process}.defaultJavaOptions", "")
        is_given = given.setting(name) is not None or f"--{process}-java-options" in given.spark_options
        if (extra or prepended) and not is_given:
            ours = read_properties(spark_defaults())[name]
            if _COLLECTOR.search(f"{prepended} {extra}"):  # a JVM does not start with two
                ours = _COLLECTOR.sub("", ours)
            merged[name] = f"{ours} {extra}".strip()
    return merged


def _missing_jars(home: Path, given: SubmitArguments) -> list[Path]:
    jars = [] if any(home.glob("jars/spark-sql-kafka-*.jar")) else connector_jars(_spark_version(home))
    if not any(home.glob("jars/aws-msk-iam-auth*.jar")):
        with suppress(KafkaConfigError):  # the job reports it, and in cluster mode the file may be elsewhere
            file = given.job_option("--kafka-config") or configured_text(CONFIG_VARIABLE)
            jars += login_jars(KafkaConnection.load("unused:0", file))
    uses_delta = ArchiveFormat.DELTA in (given.job_option("--format"), given.job_option("--archive-format"))
    if archive := given.job_option("--archive"):
        # A replay has no format option: it reads what is there.
        uses_delta |= Path(archive, "_delta_log").is_dir()
    if uses_delta and not any(home.glob("jars/delta-spark*.jar")):
        jars += delta_jars()
    return jars


def _extended(chosen: Mapping[str, str], name: str, jars: Sequence[Path], separator: str) -> dict[str, str]:
    return {name: separator.join(filter(None, [chosen.get(name), *map(str, jars)]))}


def _environment(home: Path, master: str, *, remote_driver: bool) -> dict[str, str]:
    defaults = spark_environment(home)
    if "HOME" not in os.environ:
        # For a dynamic user of systemd, Java would take "?" as the home folder, and spark-submit rejects that.
        defaults["HOME"] = "/"
    if not _is_local(master):
        del defaults["SPARK_LOCAL_IP"]
    if remote_driver:
        del defaults["PYSPARK_PYTHON"], defaults["PYSPARK_DRIVER_PYTHON"]
    # The workers' Python may be elsewhere on a cluster. The driver's is always this one, which has the job.
    overridable = {"SPARK_LOCAL_IP"} if _is_local(master) else {"PYSPARK_PYTHON"}
    return defaults | {name: os.environ[name] for name in overridable if os.environ.get(name)}
