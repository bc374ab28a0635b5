"""The session records of one partition. No I/O."""

import logging
from collections import Counter
from collections.abc import Iterator, MutableMapping

from sluicemq.contracts import session_record
from sluicemq.contracts.session_record import SessionRecord
from sluicemq.formats.errors import RecordError
from sluicemq.formats.mount_points import TENANT_ID_PREFIX, split_client_id

log = logging.getLogger(__name__)


class SessionRecords(MutableMapping[str, SessionRecord]):
    """By client id. Most stored sessions are offline, so they stay encoded until they are used.

    That also hides them from the garbage collector, which would take seconds for a million.
    """

    def __init__(self) -> None:
        self._records: dict[str, SessionRecord | bytes] = {}
        self.by_tenant: Counter[str] = Counter()
        """How many each tenant has."""
        self.tenant_changes: Counter[str] = Counter()
        """By how much that has changed since the reader cleared this."""

    def put_encoded(self, client_id: str, value: bytes) -> None:
        """Take a stored record."""
        self[client_id] = value

    def __getitem__(self, client_id: str) -> SessionRecord:
        record = self._records[client_id]
        if isinstance(record, SessionRecord):
            return record
        try:
            decoded = self._records[client_id] = session_record.decode_session(record)
        except RecordError as error:
            log.warning("Skipping the stored session of %r: %s", client_id[:200], error)
            del self[client_id]
            raise KeyError(client_id) from None
        return decoded

    def __setitem__(self, client_id: str, session: SessionRecord | bytes) -> None:
        if client_id.startswith(TENANT_ID_PREFIX) and client_id not in self._records:
            self._count(client_id, 1)
        self._records[client_id] = session

    def __delitem__(self, client_id: str) -> None:
        del self._records[client_id]
        if client_id.startswith(TENANT_ID_PREFIX):
            self._count(client_id, -1)

    def _count(self, client_id: str, change: int) -> None:
        tenant, _ = split_client_id(client_id)
        self.by_tenant[tenant] += change
        self.tenant_changes[tenant] += change
        if not self.by_tenant[tenant]:
            del self.by_tenant[tenant]

    def __iter__(self) -> Iterator[str]:
        return iter(self._records)

    def __len__(self) -> int:
        return len(self._records)
