"""`sluicemq backup` and `sluicemq restore` of a large cluster, and of a tenth of it."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from admin.backup import folder
from admin.backup.entries import Entry, Message, Queued, Session
from admin.stack.kafka import running_kafka
from bench.environment import Environment
from bench.figures import Figure, Result, at_most
from bench.processes import resident_bytes
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.message_topics import MAX_PACKET_BYTES

_EACH = 10
_PAYLOAD = 256
_SAMPLE_SECONDS = 0.1


def measure_backup(environment: Environment) -> Result:
    """Restore a generated backup, and save the cluster again. No store helps, so all queues come from Kafka."""
    sessions = environment.million // 10
    result = Result(
        "backup", f"{sessions:,} sessions, {sessions * _EACH:,} queued and {sessions:,} retained messages"
    )
    seconds: dict[tuple[str, int], float] = {}
    with running_kafka(environment.folder / "backup-kafka") as (broker, _):
        for size in (sessions // 10, sessions):
            generated, saved = (
                environment.folder / f"backup-{size}-{name}" for name in ("generated", "saved")
            )
            counts = _generate(generated, size)
            where = ["--kafka", broker.bootstrap, "--topic-prefix", f"backup{size}"]
            for command, arguments in (("restore", [generated]), ("backup", [saved, "--router-timeout=0"])):
                environment.notify(f"{command} of {size:,} sessions")
                seconds[command, size], mib = _run([command, *map(str, arguments), *where])
                name = command if size == sessions else f"{command} of a tenth"
                result.figures += [
                    Figure(name, seconds[command, size], "s", at_most(180)),
                    Figure(f"{name}, peak memory", mib, "MiB", at_most(500)),
                ]
            if _counts(folder.Reader(saved, environment.notify).manifest.files) != counts:
                raise RuntimeError(f"{saved} does not hold what was restored")
    for command in ("restore", "backup"):
        growth = seconds[command, sessions] / seconds[command, sessions // 10]
        result.figures.append(Figure(f"{command}, against a tenth", growth, "×", at_most(12)))
    return result


def _run(arguments: list[str]) -> tuple[float, float]:
    """A command's seconds and peak MiB."""
    began_at, peak = time.monotonic(), 0
    with subprocess.Popen(
        [sys.executable, "-m", "sluicemq", *arguments], stdout=subprocess.DEVNULL
    ) as process:
        while process.poll() is None:  # sampled, because the system's own peak includes this process's memory
            time.sleep(_SAMPLE_SECONDS)
            peak = max(peak, resident_bytes(process.pid))
    if process.returncode:
        raise RuntimeError(f"sluicemq {arguments[0]} failed")
    return time.monotonic() - began_at, peak / 2**20


def _generate(path: Path, sessions: int) -> dict[str, dict[str, int]]:
    headers = list(encode_headers(PublishRecord("", b"", "bench", "gw1", 1)))
    now_ms, writer = epoch_ms(), folder.Writer(path, lambda _: None)

    def with_queues() -> Iterator[Entry]:
        for number in range(sessions):
            topic = f"fleet/{number}/commands"
            yield Session(
                f"session-{number:06d}", "DEVICE", 5, 86_400, now_ms, now_ms, [Subscription(topic, 1)]
            )
            yield from (Queued(topic, topic, os.urandom(_PAYLOAD), [*headers]) for _ in range(_EACH))

    retaining = encode_headers(PublishRecord("", b"", "bench", "gw1", 1, retain=True))
    topics = (b"fleet/%d/state" % number for number in range(sessions))
    writer.write(folder.SESSIONS, with_queues())
    writer.write(folder.RETAINED, (Message(topic, os.urandom(_PAYLOAD), [*retaining]) for topic in topics))
    writer.finish(
        folder.Manifest(folder.FORMAT, "bench", now_ms, True, [], MAX_PACKET_BYTES, {}, writer.files)
    )
    return _counts(writer.files)


def _counts(files: dict[str, folder.File]) -> dict[str, dict[str, int]]:
    return {part: file.counts for part, file in files.items() if file.counts}
