"""Keeps the Spark job for a file's Kafka tables running, as a child of the worker."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from admin.errors import UsageError
from admin.stack.integrations import KAFKA_JOB, STARTED, kafka_job_part
from admin.stack.spark_submit import require_spark
from admin.stack.supervisor import Supervisor


@contextmanager
def running_kafka_job(
    checkpoint: Path, options: Mapping[str, object], on_event: Callable[[str], None]
) -> Iterator[Callable[[], bool]]:
    """Run it with those flags that have a value. Yields a function that says whether it has started or failed."""
    require_spark()
    flags = [f"--{flag}={value}" for flag, value in options.items() if value is not None]
    logs = checkpoint / ".logs"  # no integration can have this name
    try:
        supervisor = Supervisor(logs, on_event=on_event)
    except OSError as error:
        raise UsageError(
            f"Cannot create {checkpoint} ({error.strerror}): give another --checkpoint."
        ) from None
    with supervisor:
        on_event(f"Starting the Spark job for Kafka topics; its log is in {logs}")
        supervisor.start(kafka_job_part(checkpoint, flags))
        yield lambda: supervisor.has_reached(KAFKA_JOB, STARTED) or supervisor.restarts(KAFKA_JOB) > 0
