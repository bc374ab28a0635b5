"""kafka-python's admin client, which has the requests that librdkafka lacks, such as partition reassignment."""

from __future__ import annotations

import ssl
import tempfile
from typing import Any

from kafka.admin import KafkaAdminClient
from kafka.errors import KafkaError
from kafka.net.sasl.oauth import AbstractTokenProvider

from kafkaio.connection import Kafka, KafkaConnection, resolve
from kafkaio.errors import KafkaNotReadyError
from kafkaio.oauth import fetch_token
from kafkaio.security import OAuthLogin, PasswordLogin, Tls


def new_python_admin(kafka: Kafka, seconds: float) -> KafkaAdminClient:
    """Connect, waiting up to `seconds` for the connection and for each request. The caller closes it.

    Raises:
        KafkaNotReadyError: No broker answers.
    """
    connection = resolve(kafka)
    timeout_ms = round(1_000 * seconds)
    try:
        return KafkaAdminClient(
            bootstrap_servers=connection.bootstrap.split(","),
            client_id="sluicemq-admin",
            bootstrap_timeout_ms=timeout_ms,
            request_timeout_ms=timeout_ms,
            **_security_arguments(connection),
        )
    except (KafkaError, OSError, ValueError) as error:
        raise KafkaNotReadyError(
            f"No Kafka answers at {connection}: check the address and that it runs."
        ) from error


def _security_arguments(connection: KafkaConnection) -> dict[str, Any]:
    arguments: dict[str, Any] = {"security_protocol": connection.protocol}
    if connection.tls:
        arguments["ssl_context"] = _ssl_context(connection.tls)
    match connection.login:
        case PasswordLogin(mechanism, username, password):
            arguments |= {
                "sasl_mechanism": mechanism,
                "sasl_plain_username": username,
                "sasl_plain_password": password,
            }
        case OAuthLogin() as login:
            arguments |= {
                "sasl_mechanism": login.mechanism,
                "sasl_oauth_token_provider": _TokenProvider(login),
            }
    return arguments


def _ssl_context(tls: Tls) -> ssl.SSLContext:
    context = ssl.create_default_context(cadata=tls.authorities)
    context.verify_flags &= (
        ~ssl.VERIFY_X509_STRICT
    )  # Python 3.13 would reject CAs that the other clients accept
    context.check_hostname = tls.verify_hostname
    if tls.certificate and tls.key:
        # The ssl module loads keys from files only. This one is readable by its owner alone, and removed at once.
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(tls.key + tls.certificate)
            file.flush()
            context.load_cert_chain(file.name)
    return context


class _TokenProvider(AbstractTokenProvider):  # type: ignore[misc]  # kafka-python has no types
    def __init__(self, login: OAuthLogin) -> None:
        self._login = login

    def token(self) -> str:
        return fetch_token(self._login)

    def extensions(self) -> dict[str, str]:
        return dict(self._login.extensions)
