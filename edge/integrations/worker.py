"""The worker's process: it runs the bridges and webhooks of one file, and reports them."""

import asyncio
import gc
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import uvloop

from edge.integrations.bridge import BridgeIntegration
from edge.integrations.integration import Integration
from edge.integrations.retries import until_first
from edge.integrations.webhook import WebhookIntegration
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import Integrations
from sluicemq.contracts import state_record
from sluicemq.contracts.kafka_topics import KafkaTopics
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.clients import new_best_effort_producer
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.state_reporter import INTERVAL_SECONDS, StateReporter
from sluicemq.telemetry.addresses import Address
from sluicemq.telemetry.announcements import announce
from sluicemq.telemetry.integrations import STARTING, IntegrationCollector
from sluicemq.telemetry.registry import process_registry
from sluicemq.telemetry.server import serving

_KAFKA_SECONDS = 2.0
_POLL_SECONDS = 0.05
_LINGER_SECONDS = 0.2  # for the brokers to read the last acknowledgements


def build_integrations(tables: Integrations) -> list[Integration]:
    """Prepare the bridges and webhooks, which reads their secrets; raises `ConfigurationError`."""
    builders: dict[str, Callable[[], Integration]] = {
        **{
            name: partial(BridgeIntegration, name, table, tables.broker)
            for name, table in tables.bridge.items()
        },
        **{
            name: partial(WebhookIntegration, name, table, tables.broker)
            for name, table in tables.webhook.items()
        },
    }
    integrations = []
    for name, build in builders.items():
        try:
            integrations.append(build())
        except ConfigurationError as error:
            raise ConfigurationError(f"Integration {name}: {error}") from None
    return integrations


@contextmanager
def reporting(
    integrations: Sequence[Integration], kafka: Kafka, topics: KafkaTopics, worker: str
) -> Iterator[None]:
    """Measure the backlogs and write state records, in a thread. Forwarding does not depend on it."""
    offsets = Offsets(kafka, timeout=_KAFKA_SECONDS)
    producer = new_best_effort_producer(kafka)

    def records() -> Iterator[tuple[bytes, bytes]]:
        queues = {integration: (topics.application(integration.client_id), 0) for integration in integrations}
        waiting = [
            queue
            for integration, queue in queues.items()
            if integration.is_active and integration.session.receiver.offset is not None
        ]
        try:
            ends = offsets.ends_of(waiting) if waiting else {}
        except KafkaException:
            ends = {}
        for integration, queue in queues.items():
            integration.stats.backlog = integration.backlog(ends.get(queue))
            yield state_record.encode(integration.stats.record(worker, INTERVAL_SECONDS))

    reporter = StateReporter("the integrations", topics.states, lambda: producer, records)
    reporter.start()
    try:
        yield
    finally:
        reporter.stop(_KAFKA_SECONDS)


def run_worker(
    integrations: Sequence[Integration],
    worker: str,
    listen: Address | None,
    is_job_started: Callable[[], bool],
) -> None:
    """Run until SIGTERM or SIGINT; raises `OSError` if the metrics' address is unavailable."""
    stats = [integration.stats for integration in integrations]
    registry = process_registry("integrations", worker=worker)
    registry.register(IntegrationCollector(stats))

    async def announce_start() -> None:
        while any(statistics.state == STARTING for statistics in stats) or not is_job_started():  # noqa: ASYNC110
            await asyncio.sleep(_POLL_SECONDS)
        announce("INTEGRATING", {statistics.name: statistics.state for statistics in stats})
        await asyncio.Future()

    async def run() -> None:
        stopping = asyncio.Event()
        for number in signal.SIGTERM, signal.SIGINT:
            asyncio.get_running_loop().add_signal_handler(number, stopping.set)
        await until_first(
            stopping.wait(), announce_start(), *(integration.run() for integration in integrations)
        )
        await asyncio.sleep(_LINGER_SECONDS)

    gc.freeze()  # collections would otherwise keep scanning the imported modules
    with serving(registry, listen, {statistics.name: statistics.check for statistics in stats}):
        uvloop.run(run())
