"""A gateway's validated settings, and the values derived from them. `sluicemq.configuration.sections` declares them."""

import re
from functools import cached_property
from typing import Any, Self

from pydantic import field_validator, model_validator

from edge.gateway.limits.settings import LimitSettings
from edge.gateway.listeners.settings import ListenerSettings
from edge.gateway.settings.auto_subscribe import AutoSubscription, parse_rules
from edge.gateway.settings.client_types import ClientTypes
from edge.gateway.settings.denied_filters import DeniedFilters
from edge.mqtt.limits import ServerLimits
from sluicemq.configuration.node import NodeSettings
from sluicemq.configuration.sections.authentication import AuthSection
from sluicemq.configuration.sections.gateway import EdgeSection, MqttSection, TopicSection
from sluicemq.configuration.sections.node import CoordinatorSection
from sluicemq.kafka_io import KafkaConnection


class TopicSettings(TopicSection):
    """Parses the automatic subscriptions."""

    auto_subscribe: tuple[AutoSubscription, ...] = ()

    @field_validator("auto_subscribe", mode="before")
    @classmethod
    def _auto_subscribe_is_json(cls, rules: Any) -> Any:
        return tuple(parse_rules(rules)) if isinstance(rules, str) else rules


class MqttSettings(MqttSection):
    """Validates the topics and filters among the MQTT settings."""

    @field_validator("response_information")
    @classmethod
    def _response_information_is_a_topics_start(cls, text: str | None) -> str | None:
        if text and any(character in text for character in "+#\0"):
            raise ValueError(f"{text!r} is not a valid topic prefix: remove +, # and U+0000")
        return text or None

    @field_validator("denied_filters")
    @classmethod
    def _denied_filters_are_filters(cls, text: str) -> str:
        DeniedFilters(text)
        return text


class GatewayConfig(
    NodeSettings, EdgeSection, AuthSection, ListenerSettings, MqttSettings, TopicSettings, LimitSettings
):
    """Everything that one gateway process needs to know."""

    @field_validator("application_clients")
    @classmethod
    def _application_clients_is_an_expression(cls, expression: str | None) -> str | None:
        try:
            re.compile(expression or "")
        except re.error as error:
            raise ValueError(
                f"{expression!r} is not a regular expression ({error}): use a pattern such as app-.*"
            ) from None
        return expression or None

    @model_validator(mode="after")
    def _only_an_edge_spools(self) -> Self:
        if self.spool is not None and self.role != "edge":
            raise ValueError("only an edge can spool: add --role edge, or remove --spool (SLUICEMQ_SPOOL)")
        return self

    @property
    def ignored_settings(self) -> list[str]:
        """The changed settings that have no effect in this role, as the user wrote them."""
        of_coordinators = CoordinatorSection.settings() | {"store": self.settings()["store"]}
        return [
            setting.written_as()
            for name, setting in of_coordinators.items()
            if self.role == "edge" and getattr(self, name) not in (setting.field.default, "")
        ]

    @property
    def checks_clients(self) -> bool:
        """Whether clients are authenticated or can be blocked; if not, the libraries for that are never loaded."""
        return bool(self.providers) or self.database is not None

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
    def mqtt_limits(self) -> ServerLimits:
        """The limits of each connection."""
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
            maximum_qos=self.max_qos,
            retain_available=self.retain_available,
        )
