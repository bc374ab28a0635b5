"""Many offline sessions: the sink's write rate and the store's size."""

import os
from collections.abc import Iterator

from bench.environment import Environment
from bench.figures import Figure, Result
from bench.processes import CpuMeter, proportional_bytes, tree
from bench.stacks import SinkStack, sink_stack
from bench.store_watch import StoreWatch
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import encode_key
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.routed_record import TOPIC, encode_id
from sluicemq.formats.headers import FILTER, ID, Headers
from sluicemq.kafka_io.clients import new_producer
from sluicemq.kafka_io.producing import produce_blocking

_EACH = 10
_PAYLOAD = 256
_SECONDS = 900.0


def measure_offline(environment: Environment) -> Result:
    """100,000 sessions with 10 messages each, written straight to the log, which the sink then stores."""
    sessions = environment.million // 10
    messages = sessions * _EACH
    result = Result("offline", f"{sessions:,} offline sessions, {_EACH} messages of {_PAYLOAD} B each")
    environment.stop_stack()
    with sink_stack(environment.folder / "offline") as stack, StoreWatch(stack.store, stack.kafka) as watch:
        empty = watch.used_bytes()
        stack.pause()
        environment.notify(f"writing {messages:,} messages while the sink is paused")
        try:
            write_messages(stack, sessions, _EACH)
        finally:
            meter = CpuMeter({str(pid): pid for pid in tree(stack.sink_pid)})
            seconds = stack.resume_and_time(lambda: watch.wait_until_stored(watch.ends(), _SECONDS))
        cpu = sum(meter.seconds().values())
        size = watch.used_bytes() - empty
        files = sum(file.stat().st_size for file in stack.store_folder.rglob("*") if file.is_file())
        memory = sum(proportional_bytes(tree(stack.sink_pid)).values())
    result.figures = [
        Figure(
            "stored", messages / seconds, "msg/s", note="one task; from the first batch to the last position"
        ),
        Figure("CPU of the sink", cpu * 1e6 / messages, "µs/msg"),
        Figure("memory of the sink while it stores (PSS)", memory / 2**20, "MiB"),
        Figure("store, in memory", size / messages, "bytes/msg", note=f"{size / 2**20:,.0f} MiB in total"),
        Figure("store, on disk", files / messages, "bytes/msg", note=f"{files / 2**20:,.0f} MiB in total"),
    ]
    result.details = {"seconds": seconds, "messages": messages, "cpu_seconds": cpu}
    return result


def records(sessions: int, each: int, publish: Headers) -> Iterator[tuple[bytes, Headers]]:
    """Keys and headers as the router writes them, with unique, ascending source offsets."""
    for source in range(sessions * each):
        number = source % sessions
        place = f"fleet/{number}/state".encode()
        routed: Headers = [(TOPIC, place), (ID, encode_id(0, source)), (FILTER, place)]
        yield encode_key(f"session-{number:06d}"), [*publish, *routed]


def write_messages(stack: SinkStack, sessions: int, each: int) -> None:
    """Write the messages to the persisted log; raises `RuntimeError` on timeout."""
    producer = new_producer(
        stack.kafka, {"enable.idempotence": False, "linger.ms": 20, "queue.buffering.max.messages": 500_000}
    )
    topic, partitions = KafkaTopics().persisted, stack.partitions
    payload = os.urandom(_PAYLOAD)
    publish = encode_headers(PublishRecord("", payload, "bench", "gw1", 1))
    for count, (key, headers) in enumerate(records(sessions, each, publish), 1):
        produce_blocking(
            producer, topic, payload, key, headers=headers, partition=partition_of(key, partitions)
        )
        if count % 1_000 == 0:
            producer.poll(0)
    if producer.flush(120):
        raise RuntimeError("timed out writing the messages to Kafka")
