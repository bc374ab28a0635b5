"""Which clients a listener's CA file and revocation lists admit, by handshakes in memory."""

import ssl
import time
from contextlib import suppress
from itertools import product

import pytest
from cryptography import x509

from edge.gateway.connections.peer_chain import peer_chain
from edge.gateway.errors import CertificateFilesError
from edge.gateway.listeners.certificates import CertificateFiles, Certificates
from sluicemq.configuration.sections.listeners import ClientAuth
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.tls_clients import client_context

DAY = 86_400


class Site:
    def __init__(self, folder):
        self.root = Authority(folder)
        self.factory = Authority(folder / "factory", "factory", above=self.root)
        self.ca, self.crl = folder / "ca.pem", folder / "crl.pem"
        own = self.root.issue("server", is_server=True)
        self.files = CertificateFiles(own.certificate, own.key, None, ClientAuth.REQUIRED, self.ca, self.crl)
        self.ends = []

    def load(self, lists, *authorities):
        self.ca.write_bytes(
            b"".join(authority.own.certificate.read_bytes() for authority in authorities or [self.root])
        )
        self.crl.write_bytes(lists)
        self.certificates = Certificates("TLS", self.files)
        return self.certificates

    def chain(self, issued):
        """What a new client is accepted with; None if it is rejected."""
        self.context = client_context(self.root, issued)
        self.context.maximum_version = ssl.TLSVersion.TLSv1_2
        return self._handshake(None)

    def resumed(self):
        """The same, when the last client resumes its session."""
        chain = self._handshake(self.ends[-2].session)
        assert self.ends[-1].session_reused
        return chain

    def _handshake(self, session):
        up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
        client = self.context.wrap_bio(down, up, server_hostname="localhost", session=session)
        server = self.certificates.context.wrap_bio(up, down, server_side=True)
        self.ends += [client, server]  # freeing a connection would end its session
        for _ in range(3):
            with suppress(ssl.SSLWantReadError):
                client.do_handshake()
            try:
                server.do_handshake()
                chain = peer_chain(server)
            except ssl.SSLWantReadError:
                continue
            except ssl.SSLCertVerificationError:
                chain = None
            with suppress(ssl.SSLError):
                client.do_handshake()
            return chain
        raise AssertionError("the handshake did not end")


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


@pytest.fixture
def advance(monkeypatch):
    """Moves Python's clock by some days, but not OpenSSL's."""
    real = time.time
    return lambda days: monkeypatch.setattr(time, "time", lambda: real() + days * DAY)


@pytest.mark.integration
def test_no_second_list_undoes_a_revocation(site):
    root = site.root
    good, stolen = root.issue("good"), root.issue("stolen")
    base, loaded = root.revocation_list(stolen, since=-5, days=2), 0
    for revoked, since, days, order in product([(), (stolen,)], (-7, -3), (-1, 1, 3), (1, -1)):
        lists = [base, root.revocation_list(*revoked, since=since, days=days)][::order]
        try:
            site.load(b"".join(lists))
        except CertificateFilesError:
            assert not revoked
        else:
            assert site.chain(good)
            assert not site.chain(stolen)
            loaded += 1
    assert loaded == 18


@pytest.mark.parametrize(
    ("extension", "cause"),
    [
        (x509.DeltaCRLIndicator(1), "delta"),
        (x509.IssuingDistributionPoint(None, None, False, False, None, True, False), "indirect"),
        (x509.UnrecognizedExtension(x509.ObjectIdentifier("1.2.3"), b"\5\0"), "critical extension"),
    ],
)
def test_an_unsupported_list_is_refused_in_either_file(site, extension, cause):
    unsupported = site.root.revocation_list(extension=extension)
    with pytest.raises(CertificateFilesError, match=cause):
        site.load(unsupported)
    certificates = site.load(site.root.revocation_list())
    site.ca.write_bytes(site.ca.read_bytes() + unsupported)
    assert not certificates.reload()


@pytest.mark.parametrize("cause", ["expired at", "not valid before", "not signed by"])
def test_an_unusable_list_replaces_no_usable_one_and_counts_as_expired(site, tmp_path, caplog, cause):
    bad = {
        "expired at": site.root.revocation_list(days=-1),
        "not valid before": site.root.revocation_list(since=0.01),
        "not signed by": Authority(tmp_path / "namesake").revocation_list(),
    }[cause]
    certificates = site.load(site.root.revocation_list())
    site.crl.write_bytes(bad)
    assert not certificates.reload()
    assert cause in caplog.messages[-1]
    assert site.chain(site.root.issue("good"))

    caplog.clear()
    certificates = site.load(bad + site.factory.revocation_list())
    assert cause in caplog.text
    assert certificates.expiries["crl"] <= time.time()
    stolen = site.factory.issue("stolen")
    assert site.chain(stolen)
    site.crl.write_bytes(bad + site.factory.revocation_list(stolen))
    assert certificates.reload()
    assert not site.chain(stolen)


def test_an_early_list_is_loaded_when_it_begins(site, advance):
    certificates = site.load(site.root.revocation_list())
    site.crl.write_bytes(site.root.revocation_list(since=0.01))
    assert not certificates.reload()
    assert not certificates.reload_if_changed()
    advance(0.02)
    assert certificates.reload_if_changed()


def test_an_expired_certificate_replaces_no_valid_one(site):
    certificates = site.load(site.root.revocation_list())
    site.root.issue("server", is_server=True, days=-1)
    assert not certificates.reload()


@pytest.mark.parametrize(
    ("own", "listed", "later"), [(0.1, 9, 0.2), (9, 0.1, 0.2), (9, 9, 2)], ids=["certificate", "list", "CA"]
)
def test_a_session_is_not_resumed_after_an_expiry(site, advance, own, listed, later):
    site.load(site.factory.revocation_list(days=listed))
    assert site.chain(site.factory.issue("device", days=own))
    assert site.resumed()
    advance(later)
    assert not site.resumed()


def test_a_revoked_intermediate_is_rejected_wherever_it_comes_from(site):
    device = site.factory.issue("device")
    for trusted in ([site.root], [site.root, site.factory], [site.factory]):
        site.load(site.root.revocation_list(site.factory.own) + site.factory.revocation_list(), *trusted)
        assert not site.chain(device)
        assert not site.resumed()


def test_an_intermediate_alone_vouches_for_its_own_clients(site, tmp_path):
    other = Authority(tmp_path / "other", "other")
    below = Authority(tmp_path / "below", "below", above=other)
    lists = b"".join(authority.revocation_list() for authority in (site.root, site.factory, below))
    site.load(lists, site.factory, other, below)
    device, foreign = site.factory.issue("device"), below.issue("foreign")
    assert site.chain(device) == (device.der, site.factory.own.der)
    assert site.chain(foreign) == (foreign.der, below.own.der, other.own.der)
    assert not site.chain(site.root.issue("sibling"))
