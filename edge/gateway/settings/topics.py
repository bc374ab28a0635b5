"""The validated settings of `$` topics and automatic subscriptions."""

from __future__ import annotations

from typing import Any

from pydantic import field_validator

from configuration.sections.gateway import TopicSection
from edge.gateway.settings.auto_subscribe import AutoSubscription, parse_rules


class TopicSettings(TopicSection):
    """Parses the automatic subscriptions."""

    auto_subscribe: tuple[AutoSubscription, ...] = ()

    @field_validator("auto_subscribe", mode="before")
    @classmethod
    def _auto_subscribe_is_json(cls, rules: Any) -> Any:
        return tuple(parse_rules(rules)) if isinstance(rules, str) else rules
