"""API models for messages, with payloads as text, JSON or Base64."""

import json
from base64 import b64decode, b64encode
from typing import Annotated, Any

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, StringConstraints, TypeAdapter

from admin.clients.errors import RejectedError
from admin.clients.retained import RetainedMessage
from sluicemq.contracts.publish_record import MessageProperties, PublishRecord
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import validate_topic

_MAX_PAYLOAD_CHARS = 2 << 20  # more than the largest packet needs in Base64
_JSON = TypeAdapter[Any](Any)


def _decoded(text: object) -> object:
    if not isinstance(text, str):
        return text
    try:
        return b64decode(text, validate=True)
    except ValueError:
        raise ValueError("invalid Base64") from None


Base64 = Annotated[bytes, BeforeValidator(_decoded, json_schema_input_type=str)]
Text = Annotated[str, StringConstraints(max_length=65_535, pattern=r"^[^\x00]*$")]


class GivenProperties(BaseModel):
    """Optional MQTT 5 properties of a message."""

    model_config = ConfigDict(extra="forbid")

    message_expiry: Annotated[int, Field(ge=0, le=0xFFFF_FFFF)] | None = None
    """The message expiry interval in seconds."""
    payload_format: Annotated[int, Field(ge=0, le=1)] | None = None
    """1: the payload is UTF-8 text."""
    content_type: Text | None = None
    response_topic: Text | None = None
    correlation_data: Base64 | None = None
    """In Base64."""
    user_properties: list[tuple[Text, Text]] = []

    def properties(self) -> MessageProperties:
        """Convert to a record's properties.

        Raises:
            RejectedError: The response topic is invalid.
        """
        if self.response_topic is not None:
            try:
                validate_topic(self.response_topic)
            except TopicError as error:
                raise RejectedError(f"response_topic: {error}") from None
        return MessageProperties(
            message_expiry=self.message_expiry,
            published_at_ms=None if self.message_expiry is None else epoch_ms(),
            payload_format=self.payload_format, content_type=self.content_type,
            response_topic=self.response_topic, correlation_data=self.correlation_data,
            user_properties=tuple(self.user_properties),
        )  # fmt: skip


class GivenMessage(BaseModel):
    """A message to be published."""

    model_config = ConfigDict(extra="forbid")

    topic: str
    """Also `$delayed/<seconds>/<topic>`."""
    payload: Annotated[str, Field(max_length=_MAX_PAYLOAD_CHARS)] | None = None
    """As text. Mutually exclusive with `payload_base64`."""
    payload_base64: Annotated[Base64, Field(max_length=_MAX_PAYLOAD_CHARS)] | None = None
    qos: Annotated[int, Field(ge=0, le=2)] = 0
    retain: bool = False
    properties: GivenProperties = GivenProperties()

    def record(self) -> PublishRecord:
        """Convert to a publish record.

        Raises:
            RejectedError: The fields are inconsistent.
        """
        if self.payload is not None and self.payload_base64 is not None:
            raise RejectedError("two payloads given: set either payload or payload_base64")
        payload = self.payload_base64 or (self.payload or "").encode()
        if self.properties.payload_format == 1 and _text(payload) is None:
            raise RejectedError("the payload is not valid UTF-8: send text, or omit payload_format")
        return PublishRecord(
            self.topic, payload, qos=self.qos, retain=self.retain, properties=self.properties.properties()
        )


class PublishedModel(BaseModel):
    """The result of a publish."""

    topic: str
    """Without any `$delayed` prefix."""
    is_published: bool
    """False for a delayed message."""
    due_at_ms: int


class RetainedModel(BaseModel):
    """A retained message, without its payload."""

    topic: str
    qos: int
    size: int
    """Bytes of its payload."""
    client_id: str
    """The publisher; empty if it was not an MQTT client."""
    node: str
    published_at_ms: int
    expires_at_ms: int | None
    preview: str | None = None
    """On request, the beginning of a payload of up to 64 KiB: as text, or else in hexadecimal."""

    @classmethod
    def of(cls, message: RetainedMessage, preview: str | None = None) -> RetainedModel:
        """Convert an index entry."""
        return cls.model_validate({**_fields(message), "preview": preview})


class PayloadModel(BaseModel):
    """A payload as Base64 and, where possible, as text and JSON."""

    base64: str
    text: str | None
    """Null if the payload is not UTF-8."""
    is_json: bool
    json_value: Annotated[Any, Field(alias="json")]
    """Also null if the payload is not JSON."""

    @classmethod
    def of(cls, payload: bytes) -> PayloadModel:
        """Decode a payload."""
        text = _text(payload)
        is_json, value = _json(text)
        shown = {"base64": b64encode(payload).decode(), "text": text, "is_json": is_json, "json": value}
        return cls.model_validate(shown)


class PropertiesModel(BaseModel):
    """MQTT 5 properties of a message."""

    message_expiry: int | None
    payload_format: int | None
    content_type: str | None
    response_topic: str | None
    correlation_data: str | None
    """In Base64."""
    user_properties: list[tuple[str, str]]

    @classmethod
    def of(cls, properties: MessageProperties) -> PropertiesModel:
        """Convert a record's properties."""
        data = properties.correlation_data
        return cls(
            message_expiry=properties.message_expiry, payload_format=properties.payload_format,
            content_type=properties.content_type, response_topic=properties.response_topic,
            correlation_data=None if data is None else b64encode(data).decode(),
            user_properties=list(properties.user_properties),
        )  # fmt: skip


class RetainedDetailsModel(RetainedModel):
    """A retained message with its payload and properties."""

    payload: PayloadModel
    properties: PropertiesModel

    @classmethod
    def whole(cls, message: RetainedMessage, record: PublishRecord) -> RetainedDetailsModel:
        """Combine an index entry with its Kafka record."""
        return cls.model_validate(
            {
                **_fields(message),
                "payload": PayloadModel.of(record.payload),
                "properties": PropertiesModel.of(record.properties),
            }
        )


def _fields(message: RetainedMessage) -> dict[str, object]:
    return {
        "topic": message.topic,
        "qos": message.qos,
        "size": message.place.size,
        "client_id": message.client_id,
        "node": message.node,
        "published_at_ms": message.place.at_ms,
        "expires_at_ms": message.expires_at_ms,
    }


def _text(payload: bytes) -> str | None:
    try:
        return payload.decode()
    except UnicodeDecodeError:
        return None


def _json(text: str | None) -> tuple[bool, object]:
    """Return whether `text` is JSON that a response can hold, and its value."""
    try:
        value = _JSON.validate_json(text or "")  # unlike json.loads, rejects lone surrogates and deep nesting
        json.dumps(value, allow_nan=False)  # rejects NaN, and 1e999
    except ValueError:
        return False, None
    return True, value
