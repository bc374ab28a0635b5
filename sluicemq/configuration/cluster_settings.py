"""Which settings concern the whole cluster. All others are a node's own, such as its listeners, rates and buffers.

Binding settings are recorded in Kafka, and a node with another value does not start. Compared settings are reported by
each node, and a difference is a warning. Values are text, by environment variable, and never hold a secret.
"""

import re
from typing import Any

from pydantic import TypeAdapter

from sluicemq.configuration.catalog import SETTINGS
from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.model import Section
from sluicemq.contracts.cluster_settings import APPLICATION_CLIENTS, ID_VALIDATION, shortened

PROVIDERS = "SLUICEMQ_AUTH_PROVIDERS"
"""Compared as they are in force, because they may come from the identity database."""
DATABASE = "SLUICEMQ_DATABASE"
"""Only whether it is set is compared."""
COMPARED_ON_EDGES = (
    PROVIDERS,
    DATABASE,
    "NETTY_MAX_PAYLOAD_SIZE",
    "MQTT_CLIENT_SESSION_EXPIRY_MAX_EXPIRY_INTERVAL",
    "MQTT_CLIENT_SESSION_EXPIRY_TTL",
    "SLUICEMQ_DENIED_FILTERS",
    "SLUICEMQ_EXCLUSIVE_SUBSCRIPTIONS",
    "SLUICEMQ_AUTO_SUBSCRIBE",
    "SLUICEMQ_CHECK_PAYLOAD_FORMAT",
    "SLUICEMQ_SYS_CLIENT_EVENTS",
    "SLUICEMQ_MAX_QOS",
    "SLUICEMQ_RETAIN_AVAILABLE",
    "SLUICEMQ_DELAYED_AVAILABLE",
    "SLUICEMQ_SPARKPLUG_AWARE",
)
"""Between edges and combined gateways."""
COMPARED_ON_COORDINATORS = (
    "SLUICEMQ_SHARE_STRATEGY",
    "SLUICEMQ_SHARE_STRATEGIES",
    "SLUICEMQ_RETAINED_MAX",
    "SLUICEMQ_RETAINED_MAX_BYTES",
    "SLUICEMQ_DELAYED_MAX",
    "SLUICEMQ_DELAYED_MAX_BYTES",
    "SLUICEMQ_WILLS_MAX_BYTES",
    "MQTT_SESSIONS_LIMIT",
    "MQTT_APPLICATION_CLIENTS_LIMIT",
    "TB_KAFKA_APP_PERSISTED_MSG_TOPIC_PROPERTIES",
    "SLUICEMQ_APP_REMOVAL_DELAY_SEC",
    "SLUICEMQ_PRESENCE",
)
"""Between coordinators and combined gateways."""
COMPARED = (*COMPARED_ON_EDGES, *COMPARED_ON_COORDINATORS)
CLIENT_TYPES = (APPLICATION_CLIENTS, ID_VALIDATION)
"""The binding settings of edges and combined gateways."""
_LONGEST_PATTERN = 100_000  # characters; its record must fit Kafka's default limit


def client_type_settings(config: Section) -> dict[str, str]:
    """A gateway's binding settings. With configured providers it never uses the pattern: they state the type."""
    values = _values(config, (*CLIENT_TYPES, PROVIDERS))
    if values.pop(PROVIDERS):
        del values[APPLICATION_CLIENTS]
    return values


def parse_client_type(name: str, value: Any) -> str:
    """One of `CLIENT_TYPES` as it is recorded; raises `ConfigurationError` if the value is invalid."""
    try:
        text = as_text(name, TypeAdapter(SETTINGS[name].field.rebuild_annotation()).validate_python(value))
        re.compile(text)
        if len(text) <= _LONGEST_PATTERN:
            return text
    except ValueError, re.error, RecursionError, OverflowError:
        pass
    expected = f"a regular expression of up to {_LONGEST_PATTERN} characters, such as 'app-.*'"
    raise ConfigurationError(
        f"{name} must be {expected if name == APPLICATION_CLIENTS else 'true or false'}."
    )


def reported_settings(config: Section) -> dict[str, str]:
    """For a node's status report: the binding and compared settings that are not at their defaults."""
    values = _values(config, (*CLIENT_TYPES, *(name for name in COMPARED if name != PROVIDERS)))
    return {name: shortened(value) for name, value in values.items() if value != default_text(name)}


def default_text(name: str) -> str:
    """A setting's default."""
    return as_text(name, SETTINGS[name].field.get_default(call_default_factory=True))


def as_text(name: str, value: Any) -> str:
    """A validated value, without the differences of spacing and order in a list."""
    setting = SETTINGS[name]
    if value in (None, ()):
        return ""
    if setting.is_secret:
        return "set"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, tuple):
        return ",".join(sorted(map(str, value)))
    if setting.separator:
        return setting.separator.join(sorted(filter(None, map(str.strip, value.split(setting.separator)))))
    return str(value)


def _values(config: Section, names: tuple[str, ...]) -> dict[str, str]:
    fields = {setting.variable: field for field, setting in config.settings().items()}
    return {name: as_text(name, getattr(config, fields[name])) for name in names if name in fields}
