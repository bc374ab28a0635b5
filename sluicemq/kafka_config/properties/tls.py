"""Trust stores and key stores, converted to PEM: the one format that all three client libraries read."""

from __future__ import annotations

import re
import shlex
import textwrap
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import pkcs12

from sluicemq.formats.text_files import MIB, decode_text
from sluicemq.kafka_config.errors import KafkaConfigError
from sluicemq.kafka_config.properties.parsing import Properties
from sluicemq.kafka_config.security import Secret, Tls

_MAX_STORE_BYTES = 16 * MIB
_JKS_MAGIC = (b"\xfe\xed\xfe\xed", b"\xce\xce\xce\xce")  # JKS and JCEKS
_PEM_BLOCK = re.compile(r"(-----BEGIN [A-Z ]+-----)([^-]*)(-----END [A-Z ]+-----)")


@dataclass(frozen=True)
class _Store:
    certificates: list[x509.Certificate]
    key: PrivateKeyTypes | None = None


def read_tls(properties: Properties) -> Tls:
    """Take the TLS properties and load the files that they name.

    Raises:
        KafkaConfigError: A store cannot be used.
        OSError: A file cannot be read.
    """
    # The content decides: since Java 9, most files called .jks are PKCS12.
    properties.take("ssl.truststore.type")
    properties.take("ssl.keystore.type")
    if (properties.take("enable.ssl.certificate.verification") or "true").lower() != "true":
        raise KafkaConfigError(
            "enable.ssl.certificate.verification cannot be turned off; set ssl.ca.location to the brokers' CA"
        )
    algorithm = properties.take_choice(("https", "none", ""), "ssl.endpoint.identification.algorithm")
    certificate, key = _read_identity(properties)
    return Tls(_read_authorities(properties), certificate, key, verify_hostname=algorithm in (None, "https"))


def _read_authorities(properties: Properties) -> str | None:
    # librdkafka's name for the system's certificates.
    if properties.remaining.get("ssl.ca.location") == "probe":
        properties.take("ssl.ca.location")
    password = properties.take("ssl.truststore.password")
    stores = _inline_stores(properties, None, "ssl.truststore.certificates", "ssl.ca.pem")
    path = properties.take_path("ssl.truststore.location", "ssl.ca.location")
    if path is None and not stores:
        return None
    if path is not None:
        files = sorted([*path.glob("*.pem"), *path.glob("*.crt")]) if path.is_dir() else [path]
        stores += [_file_store(file, password, None) for file in files]
    certificates = dict.fromkeys(certificate for store in stores for certificate in store.certificates)
    if not certificates:
        raise KafkaConfigError("the trust store contains no certificate; add the brokers' CA certificate")
    return _pem(certificates)


def _read_identity(properties: Properties) -> tuple[str | None, Secret | None]:
    store_password = properties.take("ssl.keystore.password")
    key_password = properties.take("ssl.key.password")
    stores = _inline_stores(
        properties,
        key_password,
        "ssl.keystore.certificate.chain",
        "ssl.keystore.key",
        "ssl.certificate.pem",
        "ssl.key.pem",
    )
    paths = map(
        properties.take_path, ("ssl.keystore.location", "ssl.certificate.location", "ssl.key.location")
    )
    stores += [_file_store(path, store_password, key_password) for path in dict.fromkeys(paths) if path]
    if not stores:
        return None, None
    chain = [certificate for store in stores for certificate in store.certificates]
    key = next((store.key for store in stores if store.key is not None), None)
    if key is None or not chain:
        raise KafkaConfigError(
            "mutual TLS needs a certificate and its private key; "
            "set ssl.keystore.location, or ssl.certificate.location and ssl.key.location"
        )
    if chain[0].public_key() != key.public_key():
        raise KafkaConfigError(
            "the private key does not match the first client certificate; use a matching pair"
        )
    pem = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return _pem(chain), Secret(pem.decode())


def _inline_stores(properties: Properties, key_password: str | None, *names: str) -> list[_Store]:
    def rewrap(block: re.Match[str]) -> str:
        """Continuation lines are joined without their line breaks."""
        return "\n".join(["", block[1], *textwrap.wrap("".join(block[2].split()), 64), block[3], ""])

    return [
        _pem_store(name, _PEM_BLOCK.sub(rewrap, text).encode(), key_password)
        for name in names
        if (text := properties.take(name))
    ]


def _file_store(path: Path, store_password: str | None, key_password: str | None) -> _Store:
    with path.open("rb") as file:
        data = file.read(_MAX_STORE_BYTES + 1)
    if len(data) > _MAX_STORE_BYTES:
        raise KafkaConfigError(
            f"{path} is larger than {_MAX_STORE_BYTES // MIB} MiB; use a PEM or PKCS12 file"
        )
    if data.startswith(_JKS_MAGIC):
        source = shlex.quote(str(path))
        target = shlex.quote(f"{path}.p12")
        raise KafkaConfigError(
            f"{path} is a JKS store, which only Java can read; convert it with `keytool -importkeystore "
            f"-srckeystore {source} -destkeystore {target} -deststoretype PKCS12` and use the new file"
        )
    if b"-----BEGIN" in data.replace(b"\0", b""):  # also finds it in UTF-16
        return _pem_store(str(path), decode_text(data, str(path), errors="replace").encode(), key_password)
    try:
        key, own, others = pkcs12.load_key_and_certificates(
            data, store_password.encode() if store_password else None
        )
    except (ValueError, UnsupportedAlgorithm):
        raise KafkaConfigError(
            f"cannot open {path}; use PEM, or PKCS12 with the right ssl.keystore.password or ssl.truststore.password"
        ) from None
    return _Store(others if own is None else [own, *others], key)


def _pem_store(source: str, data: bytes, key_password: str | None) -> _Store:
    try:
        certificates = x509.load_pem_x509_certificates(data) if b"CERTIFICATE-----" in data else []
    except ValueError:
        raise KafkaConfigError(f"{source} contains a damaged certificate; copy it again") from None
    if b"PRIVATE KEY-----" not in data:
        return _Store(certificates)
    password = key_password.encode() if key_password and b"ENCRYPTED" in data else None
    try:
        return _Store(certificates, serialization.load_pem_private_key(data, password))
    except (ValueError, TypeError, UnsupportedAlgorithm):
        raise KafkaConfigError(f"cannot read the private key in {source}; check ssl.key.password") from None


def _pem(certificates: Iterable[x509.Certificate]) -> str:
    return "".join(
        certificate.public_bytes(serialization.Encoding.PEM).decode() for certificate in certificates
    )
