"""Hooks for the simulation's router, which has no SQL: each of these statements has its effect in plain Python."""

import json
import re
from dataclasses import dataclass
from functools import cached_property

from routing.hooks.configuration import HooksConfiguration
from sluicemq.contracts import retained_record
from sluicemq.contracts.hooked_record import (
    PASSED_PREFIX,
    PUBLISH,
    RETAIN,
    REVIEW_PREFIX,
    REVIEWED,
    SETTLE,
    is_transformable,
)
from sluicemq.contracts.retained_record import HookStamp
from sluicemq.contracts.routed_record import RULE_STRIDE, RULES
from sluicemq.formats import headers as h
from sluicemq.formats.sparkplug_topics import CERTIFICATE_PATTERN, is_birth
from tests.chaos.history import HOOK_MARK
from tests.chaos.plan import DERIVED, MOVED

MARK = f"SELECT concat(payload, binary('{HOOK_MARK.decode()}')) AS payload FROM messages"  # noqa: S608
"""A payload shows whether it has passed this, and how often."""
REDACT = "SELECT regexp_replace(string(payload), 'pin=[0-9]+', 'pin=hidden') AS payload FROM messages"
VALIDATE = "SELECT topic FROM messages WHERE string(payload) NOT IN ('', 'invalid')"
MOVE = f"SELECT replace(topic, '{MOVED}', '') AS topic FROM messages"  # noqa: S608
DERIVE = f"SELECT replace(topic, '{DERIVED}', '') AS topic, payload FROM messages WHERE contains(topic, '{DERIVED}')"  # noqa: S608

_EFFECTS = {
    MARK: lambda topic, payload: (topic, payload + HOOK_MARK),
    REDACT: lambda topic, payload: (topic, re.sub(rb"pin=[0-9]+", b"pin=hidden", payload)),
    VALIDATE: lambda topic, payload: None if payload in (b"", b"invalid") else (topic, payload),
    MOVE: lambda topic, payload: (topic.replace(MOVED, ""), payload),
    DERIVE: lambda topic, payload: (topic.replace(DERIVED, ""), payload) if DERIVED in topic else None,
}
"""From a topic and a payload to the result; None if there is none."""


def hooks_file(*statements):
    """The text of a file with these hooks."""
    rule = '[[rules]]\nname = "derive"\nnumber = 1'
    return "".join(
        f"{rule if sql == DERIVE else '[[transformations]]'}\nsql = {json.dumps(sql)}\n" for sql in statements
    )


@dataclass(frozen=True)
class Hooks:
    """As routing/hooks/handback.py."""

    configuration: HooksConfiguration

    @cached_property
    def digest(self):
        return self.configuration.digest

    def apply(self, partition, topic, payload, headers):
        """Yields (action, source partition, topic, payload, headers). Without an action, the router delivers it."""
        yield from self._results(partition, topic, payload, headers)
        topic = topic.removeprefix(REVIEW_PREFIX)
        if not topic.startswith("\0") and h.first(headers, retained_record.ACCEPTED_AT) is not None:
            yield SETTLE, partition, topic, b"", [header for header in headers if header[0] == REVIEWED]

    def _results(self, partition, topic, payload, headers):
        if topic.startswith(PASSED_PREFIX):
            yield None, partition, topic.removeprefix(PASSED_PREFIX), payload, headers
            return
        topic = topic.removeprefix(REVIEW_PREFIX)
        if topic.startswith("\0") or not is_transformable(topic):
            yield None, partition, topic, payload, headers
            return
        if (result := self._transform_as_birth(topic, payload)) is None:
            return
        is_new, is_moved = h.first(headers, REVIEWED) is None, result[0] != topic
        if is_new and not is_moved:
            yield None, partition, *result, headers
        action = PUBLISH if is_new and is_moved else RETAIN
        if h.first(headers, retained_record.ACCEPTED_AT) is not None:
            value = payload and result[1]
            changes = [(retained_record.ORIGINAL_TOPIC, topic.encode())] * is_moved
            changes += [(retained_record.ORIGINAL_PAYLOAD, payload)] * (value != payload)
            yield action, partition, result[0], value, [*headers, *HookStamp(self.digest, changes).headers]
        elif is_moved:
            yield action, partition, *result, headers
        for rule in self.configuration.rules if is_new and not topic.startswith("$") else ():
            if derived := _EFFECTS[rule.sql.text](*result):
                yield PUBLISH, RULES + rule.number * RULE_STRIDE + partition, *derived, headers

    def _transform_as_birth(self, topic, payload):
        if (certificate := re.match(CERTIFICATE_PATTERN, topic)) is None:
            return self._transform(topic, payload)
        mount_point = certificate[1] or ""
        birth = mount_point + topic.removeprefix(certificate[0])
        if (result := self._transform(birth, payload)) is None or not result[0].startswith(mount_point):
            return None
        own_topic = result[0].removeprefix(mount_point)
        return (certificate[0] + own_topic, result[1]) if result[0] == birth or is_birth(own_topic) else None

    def _transform(self, topic, payload):
        result = topic, payload
        for transformation in self.configuration.transformations:
            result = result and _EFFECTS[transformation.sql.text](*result)
        return result
