"""What each answer of a broker or an HTTP server says about whose fault a failure is. No I/O.

A failure to connect and every CONNACK concern the target. Every failure code of a SUBACK concerns its filter.
"""

from dataclasses import dataclass
from enum import Enum, auto
from http import HTTPStatus

from edge.mqtt.reason_codes import ReasonCode


class Scope(Enum):
    """What an answer concerns."""

    TARGET = auto()
    """All messages. Nothing is ever diverted for it."""
    UNCLEAR = auto()
    """The target, the topic or the message. The answers to other messages decide."""
    TOPIC = auto()
    """The topic, unless other topics fail too and none is accepted."""
    CONTENT = auto()
    """This message, unless many fail and none is accepted."""
    MESSAGE = auto()
    """This message, for good."""

    @property
    def blames_message(self) -> bool:
        """Whether the answer says that another attempt is useless."""
        return self in (Scope.CONTENT, Scope.MESSAGE)


@dataclass(frozen=True, slots=True)
class Refusal:
    """A failed attempt."""

    scope: Scope
    text: str
    """It does not name the message, so equal answers have equal texts."""
    ends_connection: bool = False


_HTTP: dict[int, Scope] = {
    HTTPStatus.BAD_REQUEST: Scope.CONTENT,
    HTTPStatus.CONFLICT: Scope.MESSAGE,  # a working target can answer so to a whole window of repeats
    HTTPStatus.REQUEST_ENTITY_TOO_LARGE: Scope.CONTENT,
    HTTPStatus.UNPROCESSABLE_ENTITY: Scope.CONTENT,
    HTTPStatus.PAYMENT_REQUIRED: Scope.TARGET,
    HTTPStatus.PROXY_AUTHENTICATION_REQUIRED: Scope.TARGET,
    HTTPStatus.REQUEST_TIMEOUT: Scope.TARGET,
    HTTPStatus.MISDIRECTED_REQUEST: Scope.TARGET,
    HTTPStatus.TOO_EARLY: Scope.TARGET,
    HTTPStatus.UPGRADE_REQUIRED: Scope.TARGET,
    HTTPStatus.TOO_MANY_REQUESTS: Scope.TARGET,
    HTTPStatus.SERVICE_UNAVAILABLE: Scope.TARGET,
    HTTPStatus.HTTP_VERSION_NOT_SUPPORTED: Scope.TARGET,
    HTTPStatus.NETWORK_AUTHENTICATION_REQUIRED: Scope.TARGET,
}
"""Any other is unclear: a 404 can be a deploy or one device's URL, and a 403 a firewall's view of one payload."""

_PUBACK: dict[int, Scope] = {
    ReasonCode.UNSPECIFIED_ERROR: Scope.UNCLEAR,
    ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR: Scope.UNCLEAR,
    ReasonCode.QUOTA_EXCEEDED: Scope.UNCLEAR,
    ReasonCode.NOT_AUTHORIZED: Scope.TOPIC,
    ReasonCode.TOPIC_NAME_INVALID: Scope.CONTENT,
    ReasonCode.PAYLOAD_FORMAT_INVALID: Scope.CONTENT,
    ReasonCode.PACKET_IDENTIFIER_IN_USE: Scope.TARGET,
}

_DISCONNECT: dict[int | None, Scope] = {
    None: Scope.UNCLEAR,  # the only answer that MQTT 3 has
    ReasonCode.UNSPECIFIED_ERROR: Scope.UNCLEAR,
    ReasonCode.MALFORMED_PACKET: Scope.UNCLEAR,
    ReasonCode.PROTOCOL_ERROR: Scope.UNCLEAR,
    ReasonCode.IMPLEMENTATION_SPECIFIC_ERROR: Scope.UNCLEAR,
    ReasonCode.NOT_AUTHORIZED: Scope.UNCLEAR,  # also an expired login
    ReasonCode.QUOTA_EXCEEDED: Scope.UNCLEAR,
    ReasonCode.RETAIN_NOT_SUPPORTED: Scope.UNCLEAR,
    ReasonCode.TOPIC_NAME_INVALID: Scope.CONTENT,
    ReasonCode.PACKET_TOO_LARGE: Scope.CONTENT,
    ReasonCode.PAYLOAD_FORMAT_INVALID: Scope.CONTENT,
}
"""Any other code concerns the server, the session or a rate."""

_OF_FILTERS = (
    ReasonCode.TOPIC_FILTER_INVALID,
    ReasonCode.SHARED_SUBSCRIPTIONS_NOT_SUPPORTED,
    ReasonCode.WILDCARD_SUBSCRIPTIONS_NOT_SUPPORTED,
)


def scope_of_status(status: int) -> Scope:
    """The scope of an HTTP status outside 2xx."""
    return _HTTP.get(status, Scope.UNCLEAR)


def scope_of_puback(code: int) -> Scope:
    """The scope of a failure code of PUBACK. PUBREC has the same ones."""
    return _PUBACK[code]


def scope_of_disconnect(code: int | None) -> Scope:
    """The scope of the end of a connection on which a PUBLISH was unanswered; None if it had no reason code."""
    return _DISCONNECT.get(code, Scope.TARGET)


def may_concern_filter(code: int | None) -> bool:
    """The same question for an unanswered SUBSCRIBE."""
    return code in _OF_FILTERS or scope_of_disconnect(code) is not Scope.TARGET
