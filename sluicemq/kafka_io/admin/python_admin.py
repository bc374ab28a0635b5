"""kafka-python's admin client, which has the requests that librdkafka lacks, such as partition reassignment."""

import logging
import socket
import ssl
import tempfile
from collections.abc import Callable
from typing import Any

from kafka.admin import KafkaAdminClient
from kafka.errors import KafkaError
from kafka.net.sasl.oauth import AbstractTokenProvider

from sluicemq.kafka_config.connection import Kafka, KafkaConnection, resolve
from sluicemq.kafka_config.errors import KafkaConfigError, KafkaNotReadyError
from sluicemq.kafka_config.security import AwsIamLogin, OAuthLogin, PasswordLogin, Tls
from sluicemq.kafka_config.timeouts import round_trip
from sluicemq.kafka_io.aws_iam import iam_token
lazy from sluicemq.kafka_io.admin.oauth import fetch_token

# At debug level these log every request, including the password or token of a login.
logging.getLogger("kafka.net.connection").setLevel(logging.INFO)
logging.getLogger("kafka.protocol.parser").setLevel(logging.INFO)
# It warns whenever a busy machine delays its own thread by 0.1 s.
logging.getLogger("kafka.net.selector").setLevel(logging.ERROR)


def new_python_admin(kafka: Kafka, seconds: float) -> KafkaAdminClient:
    """Connect, waiting up to `seconds` for the connection and for each request. The caller closes it.

    Raises:
        KafkaConfigError: The key for mutual TLS cannot be written to a temporary file.
        KafkaNotReadyError: No broker answers.
    """
    connection = resolve(kafka)
    servers = connection.bootstrap.split(",")
    arguments = _security_arguments(connection)
    networks: list[Any] = []

    def new_network(**config: Any) -> Any:
        networks.append(KafkaAdminClient.DEFAULT_CONFIG["kafka_client"](**config))
        return networks[-1]

    # Connecting takes a round trip each for TCP, versions and metadata, and up to six for TLS and the login.
    bootstrap_seconds = round_trip(connection).limit(seconds / min(len(servers), 3), 10)
    # One server at a time: kafka-python would spend its whole timeout on a frozen one.
    for server in servers:
        try:
            return KafkaAdminClient(
                bootstrap_servers=[server],
                client_id="sluicemq-admin",
                bootstrap_timeout_ms=round(1_000 * bootstrap_seconds),
                request_timeout_ms=round(1_000 * seconds),
                connections_max_idle_ms=connection.idle_ms,
                kafka_client=new_network,
                **arguments,
            )
        except KafkaError, OSError, ValueError:
            while networks:  # a failed constructor leaves its I/O thread running
                networks.pop().close()
    raise KafkaNotReadyError(f"No Kafka answers at {connection}: check the address and that it runs.")


def _security_arguments(connection: KafkaConnection) -> dict[str, Any]:
    arguments: dict[str, Any] = {"security_protocol": connection.protocol}
    if connection.tls:
        arguments["ssl_context"] = _ssl_context(connection.tls, connection.timeout_ms / 1_000)
    match connection.login:
        case PasswordLogin(mechanism, username, password):
            arguments |= {
                "sasl_mechanism": mechanism,
                "sasl_plain_username": username,
                "sasl_plain_password": password,
            }
        case OAuthLogin() as oauth:
            arguments |= {
                "sasl_mechanism": oauth.mechanism,
                "sasl_oauth_token_provider": _TokenProvider(
                    lambda: fetch_token(oauth), dict(oauth.extensions)
                ),
            }
        case AwsIamLogin() as iam:
            provider = _TokenProvider(lambda: iam_token(iam, connection.bootstrap)[0], {})
            arguments |= {"sasl_mechanism": "OAUTHBEARER", "sasl_oauth_token_provider": provider}
    return arguments


class _BoundedHandshake(ssl.SSLContext):
    """Completes the handshake with a timeout; kafka-python would wait forever for a frozen broker."""

    seconds: float

    def wrap_socket(self, sock: socket.socket, *args: Any, **kwargs: Any) -> ssl.SSLSocket:
        sock.settimeout(self.seconds)
        kwargs["do_handshake_on_connect"] = True
        wrapped = super().wrap_socket(sock, *args, **kwargs)
        wrapped.setblocking(False)
        return wrapped


def _ssl_context(tls: Tls, seconds: float) -> ssl.SSLContext:
    context = _BoundedHandshake(ssl.PROTOCOL_TLS_CLIENT)
    context.seconds = seconds
    if tls.authorities:
        context.load_verify_locations(cadata=tls.authorities)
    else:
        context.load_default_certs()
    context.check_hostname = tls.verify_hostname
    if tls.certificate and tls.key:
        _load_key(context, tls.key + tls.certificate)
    return context


def _load_key(context: ssl.SSLContext, pem: str) -> None:
    # The ssl module loads keys from files only. This one is readable by its owner alone, and removed at once.
    try:
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(pem)
            file.flush()
            context.load_cert_chain(file.name)
    except ssl.SSLError:  # an OSError too, but about the key
        raise
    except OSError as error:
        raise KafkaConfigError(
            f"Mutual TLS to Kafka needs a temporary file ({error.strerror}): make /tmp writable, or set TMPDIR."
        ) from error


class _TokenProvider(AbstractTokenProvider):  # type: ignore[misc]  # kafka-python has no types
    def __init__(self, fetch: Callable[[], str], extensions: dict[str, str]) -> None:
        self._fetch = fetch
        self._extensions = extensions

    def token(self) -> str:
        return self._fetch()

    def extensions(self) -> dict[str, str]:
        return self._extensions
