"""A connection as options of Spark's Kafka source and sink.

Certificates and credentials are inlined, so executors need no files. Spark hides an option in plans and logs when its
name or value matches `spark.redaction.regex`, so every value with a secret contains "password" or "secret".
"""

from __future__ import annotations

from collections.abc import Mapping

from sluicemq.kafka_config.connection import Kafka, resolve
from sluicemq.kafka_config.security import AwsIamLogin, Login, PasswordLogin, Secret, Tls

_SECURITY = "org.apache.kafka.common.security"
_OAUTH_MODULE = f"{_SECURITY}.oauthbearer.OAuthBearerLoginModule"
_AWS_IAM = "software.amazon.msk.auth.iam"


def spark_options(kafka: Kafka) -> dict[str, str]:
    """The `kafka.*` options that connect a source or a sink."""
    connection = resolve(kafka)
    options = {"bootstrap.servers": connection.bootstrap}
    if connection.config_file or connection.tls or connection.login:
        options["security.protocol"] = connection.protocol
    if connection.tls:
        options |= _tls_options(connection.tls)
    if connection.login:
        options |= {"sasl.mechanism": connection.login.mechanism} | _login_options(connection.login)
    if connection.compression:
        options["compression.type"] = connection.compression
    return {f"kafka.{name}": value for name, value in options.items()}


def _tls_options(tls: Tls) -> dict[str, str]:
    options = {"ssl.endpoint.identification.algorithm": "https" if tls.verify_hostname else ""}
    if tls.authorities:
        options |= {"ssl.truststore.type": "PEM", "ssl.truststore.certificates": tls.authorities}
    if tls.certificate:
        options |= {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.certificate.chain": tls.certificate,
            "ssl.keystore.key": Secret(f"secret\n{tls.key}"),  # PEM allows text before a block
        }
    return options


def _login_options(login: Login) -> dict[str, str]:
    if isinstance(login, AwsIamLogin):
        return _aws_iam_options(login)
    if isinstance(login, PasswordLogin):
        module = "plain.PlainLoginModule" if login.mechanism == "PLAIN" else "scram.ScramLoginModule"
        return {
            "sasl.jaas.config": _jaas(
                f"{_SECURITY}.{module}", {"username": login.username, "password": login.password}
            )
        }
    credentials = {"clientId": login.client_id, "clientSecret": login.client_secret, "scope": login.scope}
    extensions = {f"extension_{name}": value for name, value in login.extensions}
    return {
        "sasl.jaas.config": _jaas(_OAUTH_MODULE, {**credentials, **extensions}),
        "sasl.login.callback.handler.class": f"{_SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler",
        "sasl.oauthbearer.token.endpoint.url": login.token_url,
    }


def _aws_iam_options(login: AwsIamLogin) -> dict[str, str]:
    if login.mechanism == "AWS_MSK_IAM":
        return {
            "sasl.jaas.config": _jaas(f"{_AWS_IAM}.IAMLoginModule", dict(login.options)),
            "sasl.client.callback.handler.class": f"{_AWS_IAM}.IAMClientCallbackHandler",
        }
    handler = f"{_AWS_IAM}.IAMOAuthBearerLoginCallbackHandler"
    return {
        "sasl.jaas.config": _jaas(_OAUTH_MODULE, dict(login.options)),
        "sasl.login.callback.handler.class": handler,
        "sasl.client.callback.handler.class": handler,
    }


def _jaas(module: str, options: Mapping[str, str | None]) -> Secret:
    escapes = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\r": "\\r"})
    pairs = " ".join(f'{name}="{value.translate(escapes)}"' for name, value in options.items() if value)
    return Secret(f"{module} required {pairs};")
