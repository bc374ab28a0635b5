"""A router that runs in this process, on the tests' Spark session."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pyspark.sql import SparkSession

from routing.job import Settings, hook_versions, hooks_for, prepare_query, watch_hooks
from routing.supervision.supervisor import Supervisor
from tests.routing.broker import Broker
from tests.supervisor_thread import Running, supervising

BATCH_SECONDS = 5
"""The shortest real-time batch that Spark allows."""


@contextmanager
def running_router(
    spark: SparkSession,
    broker: Broker,
    place: Path,
    trigger: str = "realtime",
    batch_seconds: int = BATCH_SECONDS,
    rollover: str = "pause",
    hooks_file: Path | None = None,
) -> Iterator[Running]:
    """Run a router until the block ends; its files are kept in `place`."""
    settings = Settings(
        broker.bootstrap,
        trigger,
        batch_seconds,
        broker.topics,
        place / "snapshots",
        rollover,
        hooks_file,
    )
    hooks = watch_hooks(spark, settings)
    versions = hook_versions(spark, settings)
    started = threading.Event()
    supervisor = Supervisor(
        prepare=lambda plan: prepare_query(spark, settings, plan, hooks_for(plan, hooks, versions)),
        started=started.set,
        kafka=settings.kafka,
        topics=settings.topics,
        snapshot_dir=settings.snapshot_dir,
        rollover_seconds=settings.rollover_seconds,
        scratch=place / "scratch",
        hooks=hooks,
    )
    with supervising(supervisor, started) as router:
        yield router
