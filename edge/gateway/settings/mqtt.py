"""Validated settings for the behaviour that MQTT leaves to the server."""

from __future__ import annotations

from pydantic import field_validator

from configuration.sections.gateway import MqttSection
from edge.gateway.settings.denied_filters import DeniedFilters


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
