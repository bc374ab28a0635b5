"""What the data of a cluster says about a setting that it has not recorded, as after an upgrade."""

import re
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property

from confluent_kafka import KafkaException

from sluicemq.contracts import session_record
from sluicemq.contracts.cluster_settings import (
    APPLICATION_CLIENTS,
    ID_VALIDATION,
    STORE,
    RecordedSetting,
    quoted,
)
from sluicemq.contracts.kafka_topics import is_plain_client_id
from sluicemq.contracts.session_event import APPLICATION
from sluicemq.contracts.session_record import SessionRecord
from sluicemq.contracts.state_record import SESSION_SINK, SinkState
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_config.timeouts import START_SECONDS
from sluicemq.kafka_io.offsets import Offsets
from sluicemq.kafka_io.ranges import RangeReader
from sluicemq.kafka_io.settings_log import SettingsLog


class Evidence:
    """Reads each log at most once, on demand. Methods block, and raise `KafkaNotReadyError`."""

    def __init__(self, log: SettingsLog) -> None:
        self._log = log

    @property
    def has_sink(self) -> bool:
        """Whether a session sink has run."""
        sinks = (report for report in self._log.reports() if isinstance(report, SinkState))
        return any(sink.name == SESSION_SINK and sink.state != "starting" for sink in sinks)

    @cached_property
    def persisted_ends(self) -> dict[int, int]:
        """The end offsets of `tbmq.msg.persisted`."""
        topic = self._log.topics.persisted
        try:
            return Offsets(self._log.kafka, timeout=START_SECONDS).ends(topic)
        except KafkaException as error:
            raise _unreadable(topic, error) from None

    def against(self, own: RecordedSetting, *, has_database: bool = False) -> str | None:
        """A fact that contradicts a value, as a clause about the cluster; None if there is none.

        Args:
            own: The value.
            has_database: Whether the node may authenticate clients, whose type the pattern then does not decide.
        """
        if own.name == STORE and not own.value and self.has_sink:
            return "has a session sink"
        for client_id, session in self.lost_sessions(own, has_database=has_database):
            return f"has a persistent session of the {session.client_type} {quoted(client_id)}"
        return None

    def lost_sessions(
        self, own: RecordedSetting, *, has_database: bool = False
    ) -> Iterator[tuple[str, SessionRecord]]:
        """The persistent sessions that a node with this binding value would end, with their client ids."""
        if (own.name, bool(own.value)) == (STORE, True) or (own.name, own.value) == (ID_VALIDATION, "true"):
            return
        for client_id, session in self._sessions.items():
            is_application = session.client_type == APPLICATION
            if own.name == APPLICATION_CLIENTS:
                # Release 9f661f1 did not store the credentials.
                is_proven = bool(session.credentials or (has_database and session.user_name))
                is_lost = not is_proven and is_application != bool(re.fullmatch(own.value, client_id))
            else:
                is_lost = own.name == STORE or (is_application and not is_plain_client_id(client_id))
            if is_lost:
                yield client_id, session

    @cached_property
    def _sessions(self) -> dict[str, SessionRecord]:
        now_ms = epoch_ms()
        topic = self._log.topics.sessions
        try:
            return {
                client_id: session
                for client_id, session in self._read_sessions(topic)
                if session.is_persistent and session.expiry and (session.expires_at_ms or now_ms) >= now_ms
            }
        except KafkaException as error:
            raise _unreadable(topic, error) from None

    def _read_sessions(self, topic: str) -> Iterator[tuple[str, SessionRecord]]:
        reader = RangeReader(self._log.kafka)
        for partition, end in Offsets(self._log.kafka, timeout=START_SECONDS).ends(topic).items():
            for record in reader.latest(topic, partition, 0, end):
                with suppress(RecordError):
                    client_id, part = session_record.decode_key(record.key())
                    if part is None and (value := record.value()) is not None:
                        session = session_record.decode(record.key(), value)
                        if isinstance(session, SessionRecord):
                            yield client_id, session


def _unreadable(topic: str, error: KafkaException) -> KafkaNotReadyError:
    return KafkaNotReadyError(
        f"Cannot read {topic} to check the settings ({error.args[0].str()}): run `sluicemq topics check`"
    )
