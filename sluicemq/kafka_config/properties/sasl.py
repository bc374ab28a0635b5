"""SASL credentials, from `sasl.jaas.config` or from librdkafka's separate properties."""

from __future__ import annotations

import re

from sluicemq.kafka_config.errors import KafkaConfigError
from sluicemq.kafka_config.properties.parsing import Properties
from sluicemq.kafka_config.security import AwsIamLogin, Login, OAuthLogin, PasswordLogin, Secret

_MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "AWS_MSK_IAM")
_OPTION = r"""([\w.$-]+)\s*=\s*("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"';]++)"""
_JAAS = re.compile(
    rf"[\w.$]+\s+(?i:required|requisite|sufficient|optional)(?P<options>(?:\s*{_OPTION})+)\s*;?"
)
_EMPTY_JAAS = re.compile(r"[\w.$]+\s+\w+\s*;")
_OAUTH = "sasl.oauthbearer."
_HANDLERS = ("sasl.login.callback.handler.class", "sasl.client.callback.handler.class")
_AWS_OPTIONS = (
    "awsProfileName",
    "awsRoleArn",
    "awsRoleSessionName",
    "awsStsRegion",
    "awsDebugCreds",
    "awsMaxRetries",
    "awsMaxBackOffTimeMs",
)


def read_login(properties: Properties) -> Login:
    """Take the SASL properties.

    Raises:
        KafkaConfigError: The mechanism is not supported, or a credential is missing.
    """
    mechanism = properties.take_choice(_MECHANISMS, "sasl.mechanism", "sasl.mechanisms")
    if mechanism is None:
        raise KafkaConfigError(f"sasl.mechanism is missing; set it to one of {', '.join(_MECHANISMS)}")
    jaas = _jaas_options(properties.take("sasl.jaas.config"))
    has_aws_handler = any("software.amazon.msk" in properties.remaining.get(name, "") for name in _HANDLERS)
    if mechanism == "AWS_MSK_IAM" or (mechanism == "OAUTHBEARER" and has_aws_handler):
        return _read_aws_iam(properties, mechanism, jaas)
    if mechanism == "OAUTHBEARER":
        return _read_oauth(properties, jaas)
    username = properties.take("sasl.username") or jaas.get("username")
    password = properties.take("sasl.password") or jaas.get("password")
    if not username or not password:
        raise KafkaConfigError(
            f"{mechanism} needs a username and a password; set sasl.jaas.config, or sasl.username and sasl.password"
        )
    return PasswordLogin(mechanism, username, Secret(password))


def _read_aws_iam(properties: Properties, mechanism: str, jaas: dict[str, str]) -> AwsIamLogin:
    for name in _HANDLERS:
        properties.take(name)
    if not jaas.keys() <= set(_AWS_OPTIONS) or {"awsProfileName", "awsRoleArn"} <= jaas.keys():
        raise KafkaConfigError(
            f"the IAM login supports only {', '.join(_AWS_OPTIONS)} in sasl.jaas.config, and not both of the first "
            "two; put anything else into an AWS profile"
        )
    return AwsIamLogin(mechanism, tuple(jaas.items()))


def _read_oauth(properties: Properties, jaas: dict[str, str]) -> OAuthLogin:
    def credential(name: str, jaas_name: str) -> str | None:
        """In the spelling of librdkafka, Kafka 4.1, Kafka's login module or Strimzi's."""
        value = properties.take(_OAUTH + name, f"{_OAUTH}client.credentials.{name}")
        return value or jaas.get(jaas_name) or jaas.get(f"oauth.{name}")

    properties.take_choice(("oidc",), _OAUTH + "method")
    properties.take_choice(("client_credentials",), _OAUTH + "grant.type")
    properties.take("sasl.login.callback.handler.class")  # each client library uses its own
    url = properties.take(_OAUTH + "token.endpoint.url") or jaas.get("oauth.token.endpoint.uri", "")
    client_id = credential("client.id", "clientId")
    secret = credential("client.secret", "clientSecret")
    if not url.startswith(("https://", "http://")) or not client_id or not secret:
        raise KafkaConfigError(
            f"OAUTHBEARER needs client credentials; set {_OAUTH}token.endpoint.url (HTTP or HTTPS), and clientId and "
            f"clientSecret in sasl.jaas.config or {_OAUTH}client.id and {_OAUTH}client.secret"
        )
    extensions = dict(re.findall(r"(\w+)=([^,]*)", properties.take(_OAUTH + "extensions") or ""))
    extensions |= {
        name.removeprefix("extension_"): jaas[name] for name in jaas if name.startswith("extension_")
    }
    return OAuthLogin(url, client_id, Secret(secret), credential("scope", "scope"), tuple(extensions.items()))


def _jaas_options(text: str | None) -> dict[str, str]:
    if not text or _EMPTY_JAAS.fullmatch(text):
        return {}
    entry = _JAAS.fullmatch(text)
    if entry is None:
        raise KafkaConfigError(
            'sasl.jaas.config is malformed; write LoginModule required name="value" ...; '
            "and end each continued line with a backslash"
        )
    return {
        name: re.sub(r"\\(.)", r"\1", value[1:-1]) if value[0] in "\"'" else value
        for name, value in re.findall(_OPTION, entry["options"])
    }
