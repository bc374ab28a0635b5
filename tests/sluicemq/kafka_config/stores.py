"""Key stores in the formats that Java tools write."""

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12


def write_pkcs12_stores(certificates, folder):
    """Write a key store and a trust store; returns the properties that name them."""
    client = certificates.client.read_bytes()
    key, encryption = (
        serialization.load_pem_private_key(client, None),
        serialization.BestAvailableEncryption(b"changeit"),
    )
    authority = x509.load_pem_x509_certificate(certificates.authority.read_bytes())
    (folder / "client.p12").write_bytes(
        pkcs12.serialize_key_and_certificates(
            b"client", key, x509.load_pem_x509_certificate(client), None, encryption
        )
    )
    (folder / "trust.jks").write_bytes(
        pkcs12.serialize_java_truststore([pkcs12.PKCS12Certificate(authority, b"ca")], encryption)
    )
    return (
        "security.protocol=SSL\nssl.keystore.location=client.p12\nssl.keystore.password=changeit\n"
        "ssl.truststore.location=trust.jks\nssl.truststore.password=changeit\n"
    )
