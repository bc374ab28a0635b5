"""Revocation lists, and the metric of what expires."""

import pytest

from edge.gateway.errors import CertificateFilesError
from tests.edge.gateway.listeners.fake_gateway import open_listeners
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.edge.gateway.listeners.guarded.test_client_certificates import shown
from tests.edge.gateway.listeners.guarded.tls_clients import client_context


@pytest.fixture
def crl(tmp_path):
    return tmp_path / "revoked.pem"


@pytest.fixture
def revoking(settings, authority, crl):
    asking = {"tls_client_auth": "required", "tls_client_authorities": authority.root}
    return settings | asking | {"client_revocations": crl}


@pytest.mark.integration
async def test_a_client_needs_a_current_list_that_does_not_name_it(authority, revoking, crl, tmp_path):
    factory = Authority(tmp_path / "factory", "factory", above=authority)
    good, stolen, other = authority.issue("good"), authority.issue("stolen"), factory.issue("other")

    async def accepted(lists):
        crl.write_bytes(lists)
        return [
            certificate
            for certificate in (good, stolen, other)
            if await shown(revoking, client_context(authority, certificate))
        ]

    assert await accepted(authority.revocation_list(stolen) + factory.revocation_list()) == [good, other]
    assert await accepted(authority.revocation_list()) == [good, stolen]
    assert await accepted(authority.revocation_list(days=-1) + factory.revocation_list()) == [other]
    assert await accepted(authority.revocation_list(factory.own) + factory.revocation_list()) == [
        good,
        stolen,
    ]


async def test_a_list_cannot_add_an_authority(authority, revoking, crl, tmp_path):
    stranger = Authority(tmp_path / "stranger").root.read_bytes()
    for content, cause in ((authority.revocation_list() + stranger, "also has a certificate"), (b"?", "PEM")):
        crl.write_bytes(content)
        with pytest.raises(CertificateFilesError, match=cause):
            async with open_listeners(**revoking):
                pass


async def test_the_metric_follows_the_files_in_use(authority, revoking, crl):
    def days():
        [family] = listeners.expiries.collect()
        start = authority.own.x509.not_valid_after_utc.timestamp() - 86_400
        return {
            tuple(sample.labels.values()): round((sample.value - start) / 86_400) for sample in family.samples
        }

    other = Authority(crl.parent / "other", "other", above=authority)
    own = authority.issue("renewed", is_server=True, days=30)
    crl.write_bytes(
        authority.revocation_list(days=-1)
        + authority.revocation_list(days=3, since=-2)
        + other.revocation_list(days=7)
    )
    async with open_listeners(**revoking | {"tls_certificate": own.certificate, "tls_key": own.key}) as (
        _,
        listeners,
    ):
        assert days() == {("tls", "certificate"): 30, ("tls", "client_ca"): 1, ("tls", "crl"): 3}
        authority.issue("renewed", is_server=True, days=90)
        assert days()["tls", "certificate"] == 30
        listeners.reload_certificates()
        assert days()["tls", "certificate"] == 90
