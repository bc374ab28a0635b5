"""The tables `[to_kafka.NAME]` and `[from_kafka.NAME]`."""

import re
from collections.abc import Mapping
from graphlib import CycleError, TopologicalSorter
from typing import Annotated, ClassVar, Literal, Self

from pydantic import BeforeValidator, Field, model_validator

from sluicemq.configuration.integrations.values import ONE_OR_MORE, File, Pattern, Table, parsed_by
from sluicemq.formats.message_topics import USER_TOPIC_PATTERN
from sluicemq.formats.patterns import Template
from sluicemq.formats.topics import overlaps, validate_topic
from sluicemq.kafka_config.connection import KafkaConnection

_SERVER = re.compile(r"([\w.-]+|\[[0-9A-Fa-f:.]+\]):[0-9]{1,5}", re.ASCII)
_MESSAGE_FIELD = re.compile(r"topic|client_id|property\..+")
_RECORD_FIELD = re.compile(r"key|header\..+|value(\.[\w-]+)+")


def _kafka_topic(text: str) -> str:
    if not re.fullmatch(USER_TOPIC_PATTERN, text):
        raise ValueError("name a Kafka topic: up to 249 letters, digits, dots, - and _, without a leading __")
    return text


def _servers(text: str) -> str:
    servers = sorted(server.strip() for server in text.split(","))
    if not all(map(_SERVER.fullmatch, servers)):
        raise ValueError("write HOST:PORT,HOST:PORT, and put the protocol and the login into kafka_config")
    return ",".join(servers)


def _mqtt_topic(text: str) -> Template:
    template = Template.parse(text)
    validate_topic(template.render(lambda _: "…"))
    if text.startswith("$"):
        raise ValueError("topics that begin with $ are reserved")
    for name in sorted(template.names):
        if not _RECORD_FIELD.fullmatch(name):
            raise ValueError(f"{{{name}}} is unknown: use key, header.NAME or value.FIELD")
    return template


_JOINED = BeforeValidator(lambda value: ",".join(map(str, value)) if isinstance(value, list) else value)


class KafkaTable(Table):
    """A user's Kafka topic, and how its query runs."""

    kind: ClassVar[str]

    topic: Annotated[str, parsed_by(_kafka_topic)]
    servers: Annotated[str, parsed_by(_servers), _JOINED] | None = None
    kafka_config: File | None = None
    start: Literal["latest", "earliest"] = "latest"
    """Where it begins to read, unless it has a stored position."""
    interval_ms: int = Field(500, ge=10, le=3_600_000)
    batch_size: int = Field(100_000, ge=1, le=10_000_000)
    tasks: int = Field(1, ge=1, le=64)
    """The most task slots that it uses, also while its target is down."""

    def connection(self, own: KafkaConnection) -> KafkaConnection:
        """The topic's cluster. Another one never gets the credentials of `own`. Raises `KafkaConfigError`."""
        if self.kafka_config:
            return KafkaConnection.load(self.servers, self.kafka_config)
        return KafkaConnection(self.servers) if self.servers else own


class ToKafka(KafkaTable):
    """MQTT messages into a Kafka topic."""

    kind = "to_kafka"

    filter: Pattern
    key: Annotated[Template, parsed_by(Template.parse)] | None = None
    """By default the MQTT topic."""
    max_record_bytes: int | None = Field(None, ge=1_024)
    """By default the topic's limit is looked up."""

    @model_validator(mode="after")
    def _has_known_placeholders(self) -> Self:
        for name in sorted(self.key.names) if self.key else ():
            if name not in self.filter.names and not _MESSAGE_FIELD.fullmatch(name):
                raise ValueError(
                    f"{{{name}}} is unknown: use topic, client_id, property.NAME, or a level that the filter "
                    f"names, as in +{name}"
                )
        return self


class FromKafka(KafkaTable):
    """A Kafka topic's records as MQTT messages."""

    kind = "from_kafka"

    mqtt_topic: Annotated[Template, parsed_by(_mqtt_topic)]
    qos: Literal[0, 1, 2] = 1
    retain: bool = False
    headers: Annotated[tuple[str, ...], ONE_OR_MORE] = ()
    """Those that become user properties."""

    def feeds(self, other: ToKafka) -> bool:
        """Whether one of its messages can match the other's filter."""
        wanted = dict(enumerate(other.filter.filter.split("/")))
        levels = self.mqtt_topic.render(lambda _: "+").split("/")
        for number, level in enumerate(levels):
            if re.fullmatch(".+".join(map(re.escape, level.split("+"))), wanted.get(number, "")):
                levels[number] = "+"
        return overlaps("/".join(levels), other.filter.filter)


def check_loops(to_kafka: Mapping[str, ToKafka], from_kafka: Mapping[str, FromKafka]) -> None:
    """Raise `ValueError` if a message could circle for ever among these integrations."""

    def place(table: KafkaTable) -> object:
        return table.topic, table.servers or table.kafka_config

    graph = TopologicalSorter[str]()
    for writer, outbound in to_kafka.items():
        for reader, inbound in from_kafka.items():
            if place(outbound) == place(inbound):
                graph.add(reader, writer)
            if inbound.feeds(outbound):
                graph.add(writer, reader)
    try:
        graph.prepare()
    except CycleError as error:
        raise ValueError(
            f"messages would loop through {' -> '.join(error.args[1])}: change a filter, topic or mqtt_topic"
        ) from None
