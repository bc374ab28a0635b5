"""A router that runs in this process, on the tests' Spark session."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pyspark.sql import SparkSession

from routing.job import Settings, prepare_query, watch_hooks
from routing.supervision.supervisor import Supervisor
from tests.routing.broker import Broker

BATCH_SECONDS = 5
"""The shortest real-time batch that Spark allows."""
TIMEOUT = 120.0
"""A busy machine may need this long to start a query."""


@dataclass
class Router:
    """A handle on the running router."""

    supervisor: Supervisor
    thread: threading.Thread
    started: threading.Event
    errors: list[BaseException]

    def wait(self) -> None:
        """Wait for the router to exit, and re-raise its error."""
        self.thread.join(TIMEOUT)
        assert not self.thread.is_alive()
        if self.errors:
            raise self.errors[0]


@contextmanager
def running_router(
    spark: SparkSession,
    broker: Broker,
    place: Path,
    trigger: str = "realtime",
    batch_seconds: int = BATCH_SECONDS,
    rollover: str = "pause",
    hooks_file: Path | None = None,
) -> Iterator[Router]:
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
    started = threading.Event()
    errors: list[BaseException] = []
    supervisor = Supervisor(
        prepare=lambda plan: prepare_query(spark, settings, plan, hooks and hooks.for_plan(plan)),
        started=started.set,
        kafka=settings.kafka,
        topics=settings.topics,
        snapshot_dir=settings.snapshot_dir,
        rollover_seconds=settings.rollover_seconds,
        scratch=place / "scratch",
        hooks=hooks,
    )

    def run() -> None:
        try:
            supervisor.run()
        except BaseException as error:
            errors.append(error)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    router = Router(supervisor, thread, started, errors)
    try:
        yield router
    finally:
        supervisor.stop()
        thread.join(TIMEOUT)
    assert not thread.is_alive()
