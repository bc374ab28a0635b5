"""An integration's message as JSON, its dead letters, and the record that sends one again (docs/integrations.md)."""

from collections.abc import Sequence

import msgspec

from sluicemq.contracts import integration_session, publish_record
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.routed_record import ROUTED_HEADERS, encode_id
from sluicemq.formats.errors import RecordError
from sluicemq.formats.headers import Headers

DEAD_LETTER_PROPERTY = "sluicemq-dead-letter"
"""Its value is `<id> <part>/<parts>`."""
RESENT_SOURCE = 2_999_999
"""The source partition of a resent message. As that of a retained copy, it is exempt from deduplication; and no
client's publish can have it."""
INBOUND, OUTBOUND = "in", "out"

_TOPIC_PROPERTY, _ORIGIN_PROPERTY = (
    "sluicemq-topic",
    "sluicemq-origin",
)  # a property holds at most one long topic


class Document(msgspec.Struct, omit_defaults=True):
    """Bytes are written in Base64."""

    id: str
    time: int
    topic: str
    qos: int
    retain: bool
    payload: str | None = None
    payload_base64: bytes | None = None
    content_type: str | None = None
    response_topic: str | None = None
    correlation_data_base64: bytes | None = None
    user_properties: tuple[tuple[str, str], ...] | None = None
    error: str | None = None
    direction: str | None = None
    """Where a dead letter was going; None if its worker was older than 0.4.0."""

    @property
    def payload_bytes(self) -> bytes:
        """The payload, in whichever field it is."""
        return self.payload_base64 or (self.payload or "").encode()

    @property
    def properties(self) -> MessageProperties:
        """Its MQTT 5 properties."""
        return MessageProperties(
            content_type=self.content_type,
            response_topic=self.response_topic,
            correlation_data=self.correlation_data_base64,
            user_properties=self.user_properties or (),
        )


def decode_letter(text: bytes) -> Document:
    """Read the joined parts of a dead letter; raises `RecordError`."""
    try:
        return msgspec.json.decode(text, type=Document)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise RecordError(f"a dead letter is not JSON of the documented form: {error}") from None


def resent_headers(name: str, letter: Document) -> Headers:
    """The headers of the routed record for an integration's own Kafka topic. Its value is the letter's payload."""
    origin = Document(letter.id, letter.time, "", letter.qos, letter.retain)
    origin.error = letter.error
    origin.direction = letter.direction
    added = [(_TOPIC_PROPERTY, letter.topic), (_ORIGIN_PROPERTY, msgspec.json.encode(origin).decode())]
    marked = msgspec.structs.replace(letter, user_properties=(*(letter.user_properties or ()), *added))
    topic = integration_session.resent_topic(name)
    headers = publish_record.encode_headers(PublishRecord(topic, b"", qos=1, properties=marked.properties))
    routed = topic.encode(), encode_id(RESENT_SOURCE, 0), topic.encode()
    return [*headers, *zip(ROUTED_HEADERS, routed, strict=True)]


def split_origin(pairs: Sequence[tuple[str, str]]) -> tuple[Document, tuple[tuple[str, str], ...]]:
    """From a resent message's user properties: its letter without the content, and its own properties."""
    *own, (_, topic), (_, origin) = pairs
    return msgspec.structs.replace(decode_letter(origin.encode()), topic=topic), tuple(own)
