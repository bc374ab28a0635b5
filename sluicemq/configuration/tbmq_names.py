"""The variables of TBMQ 2.3 that have another name here, or no effect."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Alias:
    """TBMQ's names for one setting."""

    names: tuple[str, ...]
    convert: Callable[[str], str] = str
    """From TBMQ's spelling of a value to ours."""

    def chosen(self, variables: Mapping[str, str]) -> str | None:
        """The name that is set. Of several, the one with the largest number, unless one is invalid."""
        given = {name: text for name in self.names if (text := variables.get(name, "").strip())}
        return max(given, key=lambda name: _rank(given[name]), default=None)


ALIASES = {
    # TBMQ prepends it to `tbmq.`; here it replaces that, so the topics of the two brokers never collide.
    "TB_KAFKA_TOPIC_PREFIX": Alias(("TB_KAFKA_PREFIX",), lambda prefix: prefix.removesuffix(".")),
    "NETTY_MAX_PAYLOAD_SIZE": Alias(
        tuple(f"{listener}_NETTY_MAX_PAYLOAD_SIZE" for listener in ("TCP", "SSL", "WS", "WSS"))
    ),
    "MQTT_KEEP_ALIVE_MAX_SEC": Alias(("MQTT_KEEP_ALIVE_MAX_KEEP_ALIVE_SEC",)),
    "SLUICEMQ_RESPONSE_INFORMATION": Alias(("MQTT_RESPONSE_INFO",)),
    "SLUICEMQ_SHARE_STRATEGY": Alias(("MQTT_SHARED_SUBSCRIPTIONS_PROCESSING_TYPE",), str.lower),
}
"""By our variable, which takes precedence."""

FLAG_VARIABLES = {
    "sink.limit": "MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_LIMIT",
    "sink.ttl_seconds": "MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_TTL",
}
"""The variables that stand for a job's flag, by its key in the file."""

ACCEPTED = frozenset(FLAG_VARIABLES.values()).union(*(alias.names for alias in ALIASES.values()))

_REMEDIES = {
    r"SPRING_DATASOURCE_\w+": "set SLUICEMQ_DATABASE=postgresql://user:password@host/database.",
    # Not the variables that Kubernetes sets for a service named redis.
    r"REDIS_(?!\w*SERVICE_|(\w+_)?PORT(_|$))\w+": "set SLUICEMQ_STORE=redis://host:6379.",
    r"HTTP_BIND_(ADDRESS|PORT)": "set SLUICEMQ_ADMIN_LISTEN=HOST:PORT.",
    r"SSL_(ENABLED|PEM_\w+)": "put a TLS proxy in front of the console; for MQTT, set LISTENER_SSL_ENABLED.",
    r"HISTORICAL_DATA_REPORT_INTERVAL": "set SLUICEMQ_HISTORICAL_INTERVAL_SEC, in seconds.",
    r"TB_KAFKA_\w+_TOPIC_PROPERTIES": "set topic properties in SLUICEMQ_TOPIC_CONFIG.",
    r"TB_KAFKA_\w+_TOPIC(_PREFIX)?": "topic names are fixed, apart from TB_KAFKA_PREFIX.",
    r"TB_KAFKA_DEFAULT_CONSUMER_SESSION_TIMEOUT_MS": "set SLUICEMQ_SESSION_TIMEOUT_SEC.",
    r"TB_KAFKA_(ADMIN_CONFIG|\w+_(CONSUMER|PRODUCER)_CONFIG|DEFAULT_COMPRESSION_TYPE)": (
        "put Kafka client properties in the file that SLUICEMQ_KAFKA_CONFIG names."
    ),
    r"LISTENER_(SSL|WSS)_(CREDENTIALS_TYPE|KEY_(STORE(_TYPE|_PASSWORD)?|ALIAS|PASSWORD))": (
        "only PEM files are read; name them in LISTENER_SSL_PEM_CERT and LISTENER_SSL_PEM_KEY."
    ),
    r"LISTENER_(SSL|WSS)_(PROTOCOL|ENABLED_CIPHER_SUITES)": "TLS 1.2 and 1.3 are offered, with default ciphers.",
    r"MQTT_SUBSCRIPTION_ROOT_MULTI_LVL_WILDCARD": "to reject `#`, add it to SLUICEMQ_DENIED_FILTERS.",
    r"MQTT_FLOW_CONTROL_\w+": "flow control is always on, and MQTT_MAX_QUEUED_MSGS limits its queue.",
    r"MQTT_CLIENT_SESSION_EXPIRY_(CRON|ZONE)": "sessions expire without a schedule, so remove it.",
}


def alias_in_use(variable: str, variables: Mapping[str, str]) -> str | None:
    """TBMQ's name that gives one of our variables its value, if any."""
    if variable not in ALIASES or variables.get(variable, "").strip():
        return None
    return ALIASES[variable].chosen(variables)


def translated(variables: Mapping[str, str]) -> dict[str, str]:
    """The variables, and those of ours that are set under TBMQ's name."""
    return dict(variables) | {
        variable: alias.convert(variables[name].strip())
        for variable, alias in ALIASES.items()
        if (name := alias_in_use(variable, variables))
    }


def remedy_for(name: str) -> str | None:
    """What to do about a TBMQ variable that has no effect; None if there is no specific advice."""
    return next((remedy for names, remedy in _REMEDIES.items() if re.fullmatch(names, name)), None)


def _rank(text: str) -> float:
    return float(text) if text.isdecimal() else float("inf")
