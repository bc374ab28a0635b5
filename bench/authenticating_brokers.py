"""Runs SluiceMQ and its peers with anonymous, password or certificate authentication."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from admin.stack.ports import free_ports
from bench.brokers import OURS, Broker, amqtt, mosquitto
from bench.certificates import CLIENT, CertificateSet, write_certificates
from bench.credentials import identity_settings, password_file, password_settings
from bench.load.visits import password_of, user_of
from bench.stacks import KafkaAlone
from sluicemq.identity.credentials import X509Credentials
from sluicemq.identity.passwords import hash_password


@contextmanager
def open_brokers(kafka: KafkaAlone, folder: Path) -> Iterator[dict[str, Broker]]:
    """Brokers that accept anonymous clients."""
    with kafka.gateway("gw1", {}) as (address, pid), mosquitto(folder) as first, amqtt(folder) as second:
        yield _brokers(kafka, pid, address.port, first, second)


@contextmanager
def password_brokers(kafka: KafkaAlone, folder: Path, users: int) -> Iterator[dict[str, Broker]]:
    """Brokers with passwords for `user-0`, `user-1` and so on. Hashing each takes 25 ms."""
    folder.mkdir(exist_ok=True)
    passwords = {user_of(number): password_of(number) for number in range(users)}
    settings = password_settings(
        folder, {user: hash_password(text.encode()) for user, text in passwords.items()}
    )
    with (
        kafka.gateway("gw2", settings) as (address, pid),
        mosquitto(folder, password_file(folder, passwords)) as peer,
    ):
        yield _brokers(kafka, pid, address.port, peer)


@contextmanager
def certificate_brokers(
    kafka: KafkaAlone, folder: Path
) -> Iterator[tuple[dict[str, Broker], CertificateSet]]:
    """Brokers that require TLS client certificates."""
    folder.mkdir(exist_ok=True)
    files = write_certificates(folder)
    (port,) = free_ports(1)
    settings = identity_settings(folder, "x509", [X509Credentials(name=CLIENT, common_name=CLIENT)]) | {
        "LISTENER_SSL_ENABLED": "true",
        "LISTENER_SSL_BIND_PORT": str(port),
        "LISTENER_SSL_PEM_CERT": str(files.broker),
        "SLUICEMQ_SSL_CLIENT_AUTH": "required",
        "SLUICEMQ_SSL_CLIENT_CA": str(files.authority),
    }
    access = (
        f"cafile {files.authority}\ncertfile {files.broker}\nkeyfile {files.broker}\n"
        "require_certificate true\nuse_identity_as_username true"
    )
    with kafka.gateway("gw3", settings) as (_, pid), mosquitto(folder, access) as peer:
        yield _brokers(kafka, pid, port, peer), files


def _brokers(kafka: KafkaAlone, pid: int, port: int, *peers: Broker | None) -> dict[str, Broker]:
    ours = Broker(OURS, (port,), pid, {OURS: pid, "kafka": kafka.supervisor.pid("kafka")})
    return {broker.name: broker for broker in (ours, *peers) if broker is not None}
