"""Which unknown names stop the start, which warn, and which are left alone."""

import pytest

from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.catalog import SETTINGS
from sluicemq.configuration.sources import select_file
from sluicemq.configuration.unknown_names import unknown_names
from sluicemq.identity.settings import load_settings


@pytest.fixture
def check(monkeypatch):
    def found(*names):
        monkeypatch.setattr("os.environ", dict.fromkeys(names, "x"))
        return [(unknown.suggestion, unknown.is_fatal) for unknown in unknown_names({})]

    return found


@pytest.mark.integration
@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("SLUICEMQ_AUTH_PROVIDER", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUCIEMQ_AUTH_PROVIDERS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICE_MQ_AUTH_PROVIDERS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICE_AUTH_PROVIDERS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("AUTH_PROVIDERS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("TB_AUTH_PROVIDERS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("sluicemq_auth_providers", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICEMQ_AUTH_PROVIDERS ", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICEMQ_AUTHENTICATION", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICEMQ_ALLOW_ANONYMOUS", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SECURITY_MQTT_BASIC_ENABLED", "SLUICEMQ_AUTH_PROVIDERS"),
        ("SLUICEMQ_AUTH_JWT_AUDIANCE", "SLUICEMQ_AUTH_JWT_AUDIENCE"),
        ("SLUICEMQ_AUTH_JWT_AUD", "SLUICEMQ_AUTH_JWT_AUDIENCE"),
        ("SLUICEMQ_DATABASE_URL", "SLUICEMQ_DATABASE"),
        ("SLUICEMQ_DENIED_FILTER", "SLUICEMQ_DENIED_FILTERS"),
        ("LISTENER_TLS_ENABLED", "LISTENER_SSL_ENABLED"),
        ("LISTNER_SSL_ENABLED", "LISTENER_SSL_ENABLED"),
        ("LISTENER_SSL_CLIENT_AUTH", "SLUICEMQ_SSL_CLIENT_AUTH"),
        ("TB_KAFKA_CONFIG", "SLUICEMQ_KAFKA_CONFIG"),
        ("SLUICEMQ_KAFKA_SASL_PASSWORD", "SLUICEMQ_KAFKA_CONFIG"),
        ("SLUICEMQ_CONFIG_FILE", "SLUICEMQ_CONFIG"),
    ],
)
def test_a_misspelt_security_variable_is_fatal(check, name, meant):
    assert check(name) == [(meant, True)]


@pytest.mark.integration
@pytest.mark.parametrize("name", ["SLUICEMQ_AUTH_PROVIDERS", "SLUICEMQ_DATABASE", "LISTENER_SSL_ENABLED"])
def test_any_missing_character_is_caught(check, name):
    for at in range(len(name)):
        assert check(name[:at] + name[at + 1 :]) == [(name, True)], at


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("SLUICEMQ_LOG_LEVL", "SLUICEMQ_LOG_LEVEL"),
        ("LISTENER_WS_ENABLE", "LISTENER_WS_ENABLED"),
        ("TB_KAFKA_SERVER", "TB_KAFKA_SERVERS"),
        ("SLUICEMQ_VERSION", None),
        ("SLUICEMQ_AUTHOR", None),
        ("MQTT_PASSWORD", None),
    ],
)
def test_other_unknown_variables_warn(check, name, meant):
    assert check(name) == [(meant, False)]


def test_valid_and_foreign_variables_are_left_alone(check):
    foreign = (
        "PATH",
        "DATABASE_URL",
        "KAFKA_CONFIG",
        "SSL_CERT_FILE",
        "SSH_AUTH_SOCK",
        "GF_AUTH_JWT_URL",
        "_",
    )
    assert check(*SETTINGS, *foreign, "SLUICEMQ_HOME") == []


@pytest.mark.parametrize("service", ["SLUICEMQ", "MQTT", "SLUICEMQ_AUTH_BASIC", "LISTENER_SSL_BIND"])
def test_kubernetes_service_links_are_ignored(monkeypatch, service):
    links = {
        "SERVICE_HOST": "192.0.2.1",
        "SERVICE_PORT": "80",
        "SERVICE_PORT_MQTT_TLS": "80",
        "PORT": "tcp://192.0.2.1:80",
        "PORT_80_TCP": "tcp://192.0.2.1:80",
        "PORT_80_TCP_PROTO": "tcp",
        "PORT_80_TCP_PORT": "80",
        "PORT_80_TCP_ADDR": "192.0.2.1",
    }
    monkeypatch.setattr("os.environ", {f"{service}_{name}": value for name, value in links.items()})
    assert unknown_names({}) == []
    assert GatewayConfig(node="gw1", kafka="k:1").tls_port == 8883
    assert load_settings(["basic"]).basic is not None


@pytest.mark.integration
@pytest.mark.parametrize(
    ("text", "meant", "is_fatal"),
    [
        ('[auth]\nprovider = "basic"', "auth.providers", True),
        ('[Auth]\nproviders = "basic"', "auth.providers", True),
        ('[atuh]\nproviders = "basic"', "auth.providers", True),
        ('[gateway.auth]\nproviders = "basic"', "auth.providers", True),
        ('[[auth]]\nproviders = "basic"', "auth.providers", True),
        ('"auth.providers" = "basic"', "auth.providers", True),
        ('auth = "basic"', "auth.providers", True),
        ('SLUICEMQ_AUTH_PROVIDERS = "basic"', "auth.providers", True),
        ("allow_anonymous = false", "auth.providers", True),
        ('password_file = "x"', "auth.providers", True),
        ("require_certificate = true", "gateway.tls_client_auth", True),
        ('cafile = "x"', "gateway.tls_client_authorities", True),
        ('[auth.scram]\nsecrte = "x"', "auth.scram.secret", True),
        ('[gateway]\ntls-client-auth = "required"', "gateway.tls_client_auth", True),
        ("[gatway]\ntcp_enabled = false", "gateway.tcp_enabled", True),
        ('[gateway]\ndatabase = "x"', "database (above the first table)", True),
        ('[sink]\nkafka_confg = "x"', "kafka_config (above the first table)", True),
        ("[gateway]\nmax_queud = 1", "gateway.max_queued", False),
        ("[gateway]\ntimeout = 1", None, False),
        ("[gateway]\ncolour = 1", None, False),
        ('[router]\nhoks = "x"', "router.hooks", False),
    ],
)
def test_unknown_keys(toml, text, meant, is_fatal):
    select_file(toml(text))
    assert [(unknown.suggestion, unknown.is_fatal) for unknown in unknown_names({"router": ["hooks"]})] == [
        (meant, is_fatal)
    ]
