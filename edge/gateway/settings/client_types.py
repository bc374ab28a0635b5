"""Classifies clients as DEVICE or APPLICATION, by their credentials or by a pattern for their id."""

import re
from dataclasses import dataclass

from sluicemq.contracts.kafka_topics import is_plain_client_id
from sluicemq.contracts.session_event import APPLICATION, DEVICE

NOT_KEPT = (
    "no messages are queued for this APPLICATION while it is offline: its session ends with its connection"
)
"""The warning for an APPLICATION with a clean session."""
NO_TOPIC = (
    "no messages are queued for this APPLICATION while it is offline: its client id is not 1 to 100 "
    "letters and digits, and TB_APP_PERSISTED_MSG_CLIENT_ID_VALIDATION is off"
)
"""The warning for an APPLICATION that cannot have a Kafka topic."""

_ANY = re.compile(".*", re.DOTALL)


@dataclass(frozen=True)
class ClientTypes:
    """The rule that determines a client's type."""

    applications: re.Pattern[str] | None = None
    """Matches the whole client id of each APPLICATION; None: there are none."""
    hashes_ids: bool = True
    """Whether client ids that cannot be part of a Kafka topic's name get a topic that is named by their hash."""

    def of(self, client_id: str) -> str:
        """A client's type."""
        is_application = self.applications is not None and self.applications.fullmatch(client_id)
        return APPLICATION if is_application else DEVICE

    def proven(self, client_type: str) -> ClientTypes:
        """The rule for a client whose credentials state its type."""
        return ClientTypes(_ANY if client_type == APPLICATION else None, self.hashes_ids)

    def can_keep(self, client_id: str) -> bool:
        """Whether messages can be queued for this client while it is offline."""
        return self.hashes_ids or is_plain_client_id(client_id) or self.of(client_id) == DEVICE

    def warning(self, client_id: str, is_persistent: bool) -> str:
        """The warning to show with the client's session, or an empty string."""
        if is_persistent or self.of(client_id) == DEVICE:
            return ""
        return NOT_KEPT if self.can_keep(client_id) else NO_TOPIC
