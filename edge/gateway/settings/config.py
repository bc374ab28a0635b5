"""A gateway's validated settings, and the values derived from them. `configuration.sections` declares them."""

from __future__ import annotations

import re
from functools import cached_property

from pydantic import field_validator

from configuration.sections.authentication import AuthSection
from configuration.sections.gateway import GatewaySection
from configuration.sections.shared import SharedSection
from contracts.kafka_topics import (
    KafkaTopics,
    parse_topic_properties,
    validate_node,
)
from coordinator.shares.strategies import Strategies, parse_strategies, parse_strategy
from edge.gateway.limits.settings import LimitSettings
from edge.gateway.listeners.settings import ListenerSettings
from edge.gateway.settings.client_types import ClientTypes
from edge.gateway.settings.mqtt import MqttSettings
from edge.gateway.settings.topics import TopicSettings
from edge.mqtt.limits import ServerLimits
from kafkaio import KafkaConnection


class GatewayConfig(
    SharedSection, GatewaySection, AuthSection, ListenerSettings, MqttSettings, TopicSettings, LimitSettings
):
    """Everything that one gateway process needs to know."""

    kafka: str

    @field_validator("node")
    @classmethod
    def _node_is_valid(cls, node: str) -> str:
        validate_node(node)
        return node

    @field_validator("application_clients")
    @classmethod
    def _application_clients_is_an_expression(cls, expression: str | None) -> str | None:
        try:
            re.compile(expression or "")
        except re.error as error:
            raise ValueError(
                f"{expression!r} is no regular expression ({error}): write one, such as app-.*"
            ) from None
        return expression or None

    @field_validator("application_topic_properties")
    @classmethod
    def _topic_properties_are_valid(cls, text: str) -> str:
        parse_topic_properties(text)
        return text

    @field_validator("share_strategy")
    @classmethod
    def _share_strategy_is_one(cls, name: str) -> str:
        return parse_strategy(name).value

    @field_validator("share_strategies")
    @classmethod
    def _share_strategies_are_some(cls, text: str) -> str:
        parse_strategies(text)
        return text

    @property
    def asks_who(self) -> bool:
        """Whether clients are authenticated or can be blocked; if not, the libraries for that are never loaded."""
        return bool(self.providers) or self.database is not None

    @property
    def strategies(self) -> Strategies:
        """How members of share groups are chosen."""
        return Strategies(parse_strategy(self.share_strategy), parse_strategies(self.share_strategies))

    @property
    def client_types(self) -> ClientTypes:
        """Which clients are APPLICATIONs."""
        expression = self.application_clients
        return ClientTypes(
            None if expression is None else re.compile(expression), self.application_id_validation
        )

    @cached_property
    def connection(self) -> KafkaConnection:
        """How to reach Kafka; raises KafkaConfigError if `kafka_config` cannot be used."""
        return KafkaConnection.load(self.kafka, self.kafka_config)

    @property
    def topics(self) -> KafkaTopics:
        """The Kafka topics under the prefix."""
        return KafkaTopics(self.topic_prefix)

    @property
    def mqtt_limits(self) -> ServerLimits:
        """What each connection is allowed."""
        return ServerLimits(
            maximum_packet_size=self.max_packet_size,
            receive_maximum=self.max_in_flight,
            topic_alias_maximum=self.topic_alias_max,
            sent_topic_aliases=self.topic_alias_out_max,
            check_payload_format=self.check_payload_format,
            response_information=self.response_information,
            maximum_in_flight=self.max_in_flight,
            maximum_queued=self.max_queued,
            maximum_queued_bytes=self.max_queued_bytes,
            keep_alive_cap=self.keep_alive_max,
            connect_timeout=self.connect_timeout,
        )
