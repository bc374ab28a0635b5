"""The subscriptions of one partition's sessions. No I/O."""

import logging

from sluicemq.contracts.session_event import Subscription
from sluicemq.contracts.session_record import decode_subscription
from sluicemq.formats.errors import RecordError

log = logging.getLogger(__name__)

_END = b"\0"  # JSON cannot contain it


class SessionSubscriptions:
    """By client id and filter. Most stored sessions are offline, so theirs stay encoded until they are used."""

    def __init__(self) -> None:
        self.decoded: dict[str, dict[str, Subscription]] = {}
        """It has every shared subscription."""
        self._encoded: dict[str, bytearray] = {}

    def restore_encoded(self, client_id: str, value: bytes) -> None:
        """Take the last stored record of an unshared subscription."""
        self._encoded.setdefault(client_id, bytearray()).extend(value + _END)

    def of(self, client_id: str) -> dict[str, Subscription]:
        """A client's subscriptions. To add one, use `to_change`."""
        return self.to_change(client_id) if client_id in self._encoded else self.decoded.get(client_id, {})

    def to_change(self, client_id: str) -> dict[str, Subscription]:
        """The same, and it keeps what the caller adds."""
        held = self.decoded.setdefault(client_id, {})
        for value in bytes(self._encoded.pop(client_id, b"")).split(_END)[:-1]:
            try:
                subscription = decode_subscription(value)
            except RecordError as error:
                log.warning("Skipping a stored subscription of %r: %s", client_id[:200], error)
            else:
                held[subscription.filter] = subscription
        return held

    def pop(self, client_id: str) -> dict[str, Subscription]:
        """Remove a client's subscriptions, and return them."""
        held = self.to_change(client_id)
        del self.decoded[client_id]
        return held
