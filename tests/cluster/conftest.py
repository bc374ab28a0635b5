"""Three secured brokers for this package. A test that stops one starts it again and waits for its replicas."""

import threading

import pytest

from admin.stack.ports import free_ports
from bench.certificates import CLIENT
from tests.cluster.identity_provider import AUDIENCE, ISSUER, IdentityProvider
from tests.secured_kafka import BROKERS, secured_kafka

_OAUTH = "org.apache.kafka.common.security.oauthbearer"


@pytest.fixture(scope="package")
def identity_provider(tmp_path_factory):
    with IdentityProvider(tmp_path_factory.mktemp("oauth")) as provider:
        threading.Thread(target=provider.serve_forever, daemon=True).start()
        yield provider
        provider.shutdown()


@pytest.fixture(scope="package")
def mutual_tls_servers():
    return [f"127.0.0.1:{port}" for port in free_ports(len(BROKERS))]


@pytest.fixture(scope="package")
def secured_cluster(tmp_path_factory, identity_provider, mutual_tls_servers):
    jwks = identity_provider.jwks.as_uri()

    def add_oauth_and_mutual_tls(broker):
        listener = "listener.name.sasl_ssl.oauthbearer"
        return {
            "listeners": f"{broker['listeners']},SSL://{mutual_tls_servers[int(broker['node.id']) - 1]}",
            "listener.name.ssl.ssl.client.auth": "required",
            "super.users": f"{broker['super.users']};User:CN={CLIENT}",
            "sasl.enabled.mechanisms": f"{broker['sasl.enabled.mechanisms']},OAUTHBEARER",
            f"{listener}.sasl.jaas.config": f"{_OAUTH}.OAuthBearerLoginModule required;",
            f"{listener}.sasl.server.callback.handler.class": f"{_OAUTH}.OAuthBearerValidatorCallbackHandler",
            "sasl.oauthbearer.jwks.endpoint.url": jwks,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
            "sasl.oauthbearer.expected.issuer": ISSUER,
        }

    allow_jwks = f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={jwks}"
    with secured_kafka(tmp_path_factory.mktemp("secured"), add_oauth_and_mutual_tls, [allow_jwks]) as cluster:
        yield cluster
