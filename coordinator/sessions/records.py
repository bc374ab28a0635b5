"""The session records of one partition. No I/O."""

from __future__ import annotations

import logging
from collections.abc import Iterator, MutableMapping

from contracts import session_record
from contracts.session_record import SessionRecord
from sluicemq.formats.errors import RecordError

log = logging.getLogger(__name__)


class SessionRecords(MutableMapping[str, SessionRecord]):
    """By client id. Most stored sessions are offline, so they stay encoded until they are used.

    That also hides them from the garbage collector, which would take seconds for a million.
    """

    def __init__(self) -> None:
        self._records: dict[str, SessionRecord | bytes] = {}

    def put_encoded(self, client_id: str, value: bytes) -> None:
        """Take a stored record."""
        self._records[client_id] = value

    def __getitem__(self, client_id: str) -> SessionRecord:
        record = self._records[client_id]
        if isinstance(record, SessionRecord):
            return record
        try:
            decoded = self._records[client_id] = session_record.decode_session(record)
        except RecordError as error:
            log.warning("Skipping the stored session of %r: %s", client_id[:200], error)
            del self._records[client_id]
            raise KeyError(client_id) from None
        return decoded

    def __setitem__(self, client_id: str, session: SessionRecord) -> None:
        self._records[client_id] = session

    def __delitem__(self, client_id: str) -> None:
        del self._records[client_id]

    def __iter__(self) -> Iterator[str]:
        return iter(self._records)

    def __len__(self) -> int:
        return len(self._records)
