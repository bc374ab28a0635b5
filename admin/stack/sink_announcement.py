"""Lists a stack's sinks in `tbmq.sys.state` before they start, so that one that never gets to report is noticed."""

import logging

from admin.stack.sink import Sinks
from sluicemq.contracts import state_record
from sluicemq.contracts.state_record import SinkState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.kafka_io import Kafka, KafkaException
from sluicemq.kafka_io.writing import Writer

_INTERVAL_SECONDS = 30.0
"""Readers allow three intervals, so a sink has 90 s to start."""

_log = logging.getLogger(__name__)


def announce_sinks(kafka: Kafka, topic: str, sinks: Sinks, *, forget_others: bool) -> None:
    """Report the sinks as starting. With `forget_others`, remove those that only an earlier run had."""
    destinations = {
        state_record.SESSION_SINK: sinks.store,
        state_record.ARCHIVE_SINK: sinks.archive,
        state_record.MESSAGE_SINK: sinks.message_store,
        state_record.STATISTICS_SINK: sinks.statistics,
    }
    writer = Writer(kafka)
    now_ms = epoch_ms()
    try:
        for name, destination in destinations.items():
            state = SinkState(name, now_ms, _INTERVAL_SECONDS, now_ms, "starting")
            key, value = state_record.encode(state)
            if destination or forget_others:
                writer.write(topic, key, value if destination else None)
    except KafkaException as error:
        _log.warning("Cannot list the sinks in %s; they appear once they report: %s", topic, error)
