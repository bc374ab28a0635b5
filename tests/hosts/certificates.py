"""The test hosts' certificate authority. Its files outlast the test process, as the hosts can."""

import socket
import ssl

from sluicemq.configuration import tls
from tests.hosts.commands import run
from tests.hosts.host import STATE
from tests.hosts.network import ADDRESSES, SITE_LAN

AUTHORITY = STATE / "ca.crt"


def issue(*hosts):
    """Put a new tls.crt and tls.key into /root of these hosts, and return the certificate in DER."""
    if not AUTHORITY.exists():
        _create("ca", "-addext", "keyUsage=keyCertSign")
    names = ",".join(f"IP:{address}" for address in (*ADDRESSES.values(), SITE_LAN))
    extensions = "-addext", f"subjectAltName={names}", "-addext", "basicConstraints=CA:FALSE"
    _create("tls", "-CA", "ca.crt", "-CAkey", "ca.key", *extensions)
    for host in hosts:
        for name in ("tls.crt", "tls.key"):
            host.write(name, (STATE / name).read_text())
    return ssl.PEM_cert_to_DER_cert((STATE / "tls.crt").read_text())


def client_context():
    """Trusts only this authority."""
    return tls.client_context(AUTHORITY)


def served_by(address):
    """The certificate that a new MQTT connection gets, in DER; None if there is no connection."""
    try:
        with (
            socket.create_connection((address, 8883), timeout=10) as plain,
            client_context().wrap_socket(plain, server_hostname=address) as secured,
        ):
            return secured.getpeercert(binary_form=True)
    except OSError:
        return None


def _create(name, *options):
    key = "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", f"{name}.key"
    certificate = "-x509", "-subj", f"/CN={name}", "-days", 90, "-out", f"{name}.crt"
    run("openssl", "req", *key, *certificate, *options, cwd=STATE)
