"""The sinks as a part of the stack: `spark-submit` of sinks/several.py, all in one small JVM."""

import shlex
import shutil
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from admin.errors import UsageError
from admin.stack.child_call import call_in_child
from admin.stack.data_folder import DataFolder
from admin.stack.heaps import extra_heap
from admin.stack.jars import connector_jars, delta_jars
from admin.stack.java import LEAN_MEMORY
from admin.stack.spark_cluster import SparkCluster
from admin.stack.spark_submit import submit_command, submit_environment
from admin.stack.supervisor import Part
from sluicemq.formats.archive import ArchiveFormat
from sluicemq.formats.message_topics import MAX_PACKET_BYTES
lazy from sluicemq.stores import StoreError, StoreVersionError, open_store
lazy from sluicemq.stores.historical import StatisticsStore
lazy from sluicemq.stores.messages import MessageStore

STARTED = "SINK STARTED"
"""Printed when the job's queries are running."""
SECONDS_TO_START = 600.0
"""A start takes about as long as the router's."""

_HEAP_MIB = 480
"""Spark's minimum. Most of it stays untouched, because `_JVM` keeps the young generation small."""
_ARCHIVE_HEAP_MIB = 1_024
"""Each open file buffers a row group, and a backlog opens files for many hours at once."""
_JVM = f"-XX:+UseSerialGC -XX:-ShrinkHeapInSteps -Xms64m -Xmn36m -XX:SurvivorRatio=4 -Xss2m {' '.join(LEAN_MEMORY)}"
"""A batch needs only a few MiB at a time, but the JVM fills whatever young generation it gets."""
_FOR_PYTHON = "-XX:ReservedCodeCacheSize=96m -XX:MaxMetaspaceSize=192m"
_JIT = (
    "-XX:+UnlockDiagnosticVMOptions",
    f"-XX:CompilerDirectivesFile={Path(__file__).with_name('sink-jit.json')}",
)
"""Limits the C2 compiler to the path from Kafka to Arrow. Elsewhere it costs more memory and CPU than it saves."""
_FOR_ARCHIVE = "-XX:ReservedCodeCacheSize=128m -XX:MaxMetaspaceSize=320m"


@dataclass(frozen=True)
class Sinks:
    """The destination of each sink; None disables that sink."""

    store: str | None = None
    """The session store's URL."""
    archive: str | None = None
    """A path or URI."""
    archive_format: ArchiveFormat = ArchiveFormat.PARQUET
    message_store: str | None = None
    """A database's URL."""
    statistics: str | None = None
    """A database's URL."""
    archive_filters: tuple[str, ...] = ()
    """The MQTT filters of the messages to archive; empty for all."""
    archive_keep_days: int | None = None
    """None keeps archived messages forever."""
    message_store_filters: tuple[str, ...] = ()
    """The MQTT filters of the messages to store; empty for all except `$SYS`."""

    def __bool__(self) -> bool:
        """Whether any sink is enabled."""
        return any((self.store, self.archive, self.message_store, self.statistics))

    @property
    def urls(self) -> dict[str, str | None]:
        """The store URLs by environment variable."""
        return {
            "SLUICEMQ_STORE": self.store,
            "SLUICEMQ_MESSAGE_STORE": self.message_store,
            "SLUICEMQ_STATISTICS_STORE": self.statistics,
        }

    @property
    def slots(self) -> int:
        """Task slots. Each costs a Python process, and one is enough for the small sinks.

        A second keeps the session store from waiting behind an archive backlog.
        """
        return 2 if self.archive or self.message_store else 1


def check_stores(store: str | None, message_store: str | None, statistics_store: str | None) -> None:
    """Check that each given store can be opened.

    Raises:
        UsageError: A URL is invalid, or its store is unreachable.
    """
    if store or message_store or statistics_store:
        call_in_child(_open_stores, store, message_store, statistics_store)


def _open_stores(store: str | None, message_store: str | None, statistics_store: str | None) -> None:
    kinds = ((open_store, store), (MessageStore, message_store), (StatisticsStore, statistics_store))
    try:
        for open_it, url in kinds:
            if url:
                with suppress(StoreVersionError):  # the upgrade, which comes later, converts or refuses it
                    open_it(url).close()
    except StoreError as error:
        raise UsageError(f"The sink could not use that store: {error}.") from error


def sink_part(
    data: DataFolder,
    kafka: str,
    sinks: Sinks,
    job_options: tuple[str, ...] = (),
    cluster: SparkCluster | None = None,
    packet_bytes: int = MAX_PACKET_BYTES,
) -> Part:
    """Describe the sinks.

    Args:
        data: Where their scratch space goes.
        kafka: Bootstrap servers.
        sinks: Their destinations.
        job_options: More options of sinks/several.py.
        cluster: Where their tasks run; None: in their own JVM.
        packet_bytes: The gateways' packet limit.

    Raises:
        AdminError: PySpark, the job, or its settings are not installed.
    """
    data.sink_scratch.parent.mkdir(parents=True, exist_ok=True)
    # Spark never cleans up after a killed run.
    shutil.rmtree(data.sink_scratch, ignore_errors=True)
    extra = extra_heap(packet_bytes, sinks.slots)
    heap = f"{(_ARCHIVE_HEAP_MIB if sinks.archive else _HEAP_MIB) + extra}m"
    settings = {
        **(cluster.settings(sinks.slots) if cluster else {"spark.master": f"local[{sinks.slots}]"}),
        "spark.driver.memory": heap,
        "spark.driver.extraJavaOptions": f"{_JVM} {_FOR_ARCHIVE if sinks.archive else _FOR_PYTHON}",
    }
    if sinks.archive:
        # The hourly compaction leaves 300 MiB of garbage, and only a full collection returns that to the system.
        settings["spark.cleaner.periodicGC.interval"] = "2min"
    if cluster and extra:
        settings["spark.executor.memory"] = heap
    jars = delta_jars() if sinks.archive and sinks.archive_format == ArchiveFormat.DELTA else []
    if cluster and jars:
        settings["spark.jars"] = ",".join(map(str, [*connector_jars(), *jars]))
    command = submit_command("sinks", data.sink_scratch, settings, "several.py", jars)
    command += ["--kafka", kafka, *job_options]
    if sinks.archive:
        command += ["--archive", sinks.archive, "--archive-format", sinks.archive_format]
        command += [f"--archive-topic-filter={filter}" for filter in sinks.archive_filters]
        if sinks.archive_keep_days is not None:
            command.append(f"--archive-keep-days={sinks.archive_keep_days}")
    command += [f"--message-store-topic-filter={filter}" for filter in sinks.message_store_filters]
    # URLs may contain passwords, so keep them off the command line. An empty value masks an inherited one.
    environment = {**submit_environment(), **{name: url or "" for name, url in sinks.urls.items()}}
    environment |= cluster.environment() if cluster else {}
    if not sinks.archive:
        environment["SPARK_SUBMIT_OPTS"] += f" {shlex.join(_JIT)}"
    return Part("sink", command, milestones=(STARTED,), environment=environment, stop_timeout=60.0)
