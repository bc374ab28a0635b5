"""`--config` of the `sluicemq` command, and `config show`."""

import json
import os
import sys
from unittest.mock import Mock

import pytest

from admin.cli.main import main
from admin.errors import AdminError
from coordinator.config import CoordinatorConfig
from sluicemq.identity.settings import load_settings

GATEWAY = 'kafka = "127.0.0.1:1"\nstore = "redis://:hush@cache"\n[gateway]\nnode = "gw1"\n'


@pytest.fixture
def gateways(monkeypatch):
    started = []
    for module in ("admin.cli.gateway", "admin.cli.coordinator"):
        monkeypatch.setattr(f"{module}.run", started.append)
        monkeypatch.setattr(f"{module}.configure_logs", lambda *_, **__: None)
    return started


@pytest.fixture
def sluicemq(monkeypatch, capsys, gateways):  # noqa: ARG001
    def run(*words, status=0):
        monkeypatch.setattr(sys, "argv", ["sluicemq", *map(str, words)])
        with pytest.raises(SystemExit) as ended:
            main()
        output = capsys.readouterr()
        assert ended.value.code == status, output.err
        assert "hush" not in output.out + output.err
        return output

    return run


def test_a_misspelt_provider_setting_stops_the_gateway(sluicemq, gateways, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDER", "basic")
    output = sluicemq("gateway", "--node", "gw1", "--kafka", "127.0.0.1:1", status=2)
    assert "did you mean SLUICEMQ_AUTH_PROVIDERS?" in output.err
    assert not gateways


def test_host_and_port_of_other_programs_are_not_settings(sluicemq, gateways, monkeypatch):
    monkeypatch.setenv("HOST", "192.0.2.1")
    monkeypatch.setenv("PORT", "80")
    monkeypatch.setenv("SLUICEMQ_STORE", "none")
    sluicemq("gateway", "--node", "gw1", "--kafka", "127.0.0.1:1")
    assert (gateways[0].host, gateways[0].port) == ("127.0.0.1", 1883)


def test_flag_then_environment_then_file(sluicemq, gateways, toml, monkeypatch):
    command = ("gateway", "--config", toml(f"{GATEWAY}port = 1\nmax_queud = 1"))
    assert "did you mean gateway.max_queued?" in sluicemq(*command).err
    monkeypatch.setenv("LISTENER_TCP_BIND_PORT", "2")
    sluicemq(*command)
    sluicemq(*command, "--listen", "127.0.0.1:3")
    assert [gateway.port for gateway in gateways] == [1, 2, 3]
    assert gateways[0].store == "redis://:hush@cache"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_saved_on_windows(sluicemq, gateways, toml, encoding):
    text = GATEWAY + 'denied_filters = ["#", "küche"]\n[[gateway.auto_subscribe]]\nfilter = "news"\n'
    assert not sluicemq("gateway", "--config", toml(text.replace("\n", "\r\n"), encoding)).err
    assert (gateways[0].denied_filters, gateways[0].auto_subscribe[0].filter) == ("#,küche", "news")


def test_authentication_in_the_file_overrides_the_database_and_an_empty_variable(
    sluicemq, gateways, toml, monkeypatch
):
    monkeypatch.setenv("SLUICEMQ_AUTH_PROVIDERS", "")
    text = (
        '[auth]\nproviders = ["http"]\n[auth.http]\nurl = "http://127.0.0.1:1"\nheaders = {X-Token = "hush"}'
    )
    sluicemq("gateway", "--config", toml(GATEWAY + text))
    assert gateways[0].checks_clients
    http = load_settings([], {"http": {"url": "http://127.0.0.1:2", "timeout": 1}}).http
    assert (http.url, http.timeout) == ("http://127.0.0.1:1", 1)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        pytest.param("database = hush", "is not valid TOML: Invalid value (at line 1", id="syntax"),
        ("gateway = 1", "must be a table"),
        ("kafka = 9092", "must be text"),
        (f"{GATEWAY}port = 70000", "Invalid setting: gateway.port in /"),
    ],
)
def test_errors(sluicemq, toml, text, error):
    assert error in sluicemq("gateway", "--config", toml(text), status=2).err


def test_a_missing_file(sluicemq, tmp_path):
    assert "cannot be read" in sluicemq("submit", "router", "--config", tmp_path / "none", status=2).err


def test_identity_commands(sluicemq, toml, tmp_path):
    sluicemq("credentials", "list", "--config", toml(f'database = "sqlite:///{tmp_path}/identity.db"'))
    assert (tmp_path / "identity.db").exists()


def test_up_reads_its_table_and_passes_the_file_on(sluicemq, toml, monkeypatch):
    stacks = []

    def record(options, _report):
        stacks.append(options)
        raise AdminError("recorded")

    monkeypatch.setattr("admin.cli.up.embedded_stack", record)
    monkeypatch.setattr("admin.cli.up.STOP_SIGNALS", ())
    file = toml(f"{GATEWAY}[up]\ngateways = 3\nadmin = false\nport = 1")
    assert "embedded Kafka" in sluicemq("up", "--port", 0, "--config", file, status=1).err
    [stack] = stacks
    assert (stack.gateways, stack.administration, stack.port, stack.kafka) == (3, False, 0, None)
    assert os.environ["SLUICEMQ_CONFIG"] == str(file)


def test_help_shows_no_secret(sluicemq, toml):
    assert "--config" in sluicemq("up", "--config", toml('message_store = "hush"'), "--help").out


def test_show(sluicemq, toml, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_DATABASE", "postgresql://anna:hush@db/mq")
    file = toml(f'{GATEWAY}[auth.jwt]\nsecret = "hush"\n[router]\nbatch_seconds = 7')
    rows = json.loads(sluicemq("config", "show", "--json", "--config", file).out)
    shown = {row["key"]: (row["value"], row["source"]) for row in rows}
    assert shown["database"] == ("postgresql://anna:***@db/mq", "environment")
    assert shown["auth.jwt.secret"] == ("***", "file")
    assert shown["router.batch_seconds"] == (7, "file")
    assert shown["gateway.port"] == (1883, "default")
    monkeypatch.setenv("SLUICEMQ_AUTH_JWT_SECRT", "hush")
    output = sluicemq("config", "show", "--changed", "--config", file, status=2)
    assert "gateway.node" in output.out
    assert "gateway.port" not in output.out


def test_an_edge_names_the_settings_that_it_ignores(sluicemq, gateways, toml, monkeypatch, caplog):
    monkeypatch.setenv("MQTT_SESSIONS_LIMIT", "5")
    command = ("gateway", "--config", toml(f'{GATEWAY}role = "edge"\nlease = 300'))
    sluicemq(*command, "--role", "combined")
    assert not caplog.text
    sluicemq(*command)
    assert [(gateway.role, gateway.lease) for gateway in gateways] == [("combined", 300), ("edge", 300)]
    assert "store in " in caplog.text
    assert "MQTT_SESSIONS_LIMIT" in caplog.text
    assert "hush" not in caplog.text


def test_a_coordinator_reads_a_gateways_file(sluicemq, gateways, toml):
    file = toml(f'topic_prefix = "own"\n{GATEWAY}port = 1\nsessions_limit = 7')
    sluicemq("coordinator", "--config", file)
    sluicemq("gateway", "--config", file)
    alone, combined = gateways
    assert (alone.topic_prefix, alone.sessions_limit) == ("own", 7)
    assert alone == CoordinatorConfig.of(combined)


def test_a_stacks_edges_need_a_coordinator(sluicemq, tmp_path, monkeypatch):
    monkeypatch.setattr("admin.cli.up.signal", Mock())
    rejection = sluicemq("up", "--data", tmp_path, "--gateways", 0, "--edges", 1, status=2).err
    assert "Edges need a coordinator" in rejection


@pytest.mark.integration
@pytest.mark.parametrize(
    "key",
    [
        "kafka_config",
        "gateway.tls_certificate",
        "gateway.tls_key",
        "gateway.wss_client_authorities",
        "auth.jwt.secret_file",
        "auth.http.ca_file",
        "auth.scram.secret_file",
        "router.hooks",
        "up.hooks",
    ],
)
def test_show_names_a_file_that_cannot_be_read(sluicemq, toml, tmp_path, key):
    command = ("config", "show", "--json", "--config", toml(f'{key} = "{tmp_path}/named"'))
    output = sluicemq(*command, status=2)
    assert f"{key} in " in output.err
    assert "No such file" in output.err
    assert key in {row["key"] for row in json.loads(output.out)}
    (tmp_path / "named").mkdir()
    assert "Is a directory" in sluicemq(*command, status=2).err


def test_show_accepts_files_that_exist_or_are_created_later(sluicemq, toml, tmp_path, monkeypatch):
    (tmp_path / "client.properties").write_text("bootstrap.servers=127.0.0.1:1\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("SLUICEMQ_KAFKA_CONFIG", "~/client.properties")
    monkeypatch.setenv("LISTENER_SSL_PEM_KEY", "")
    text = f'database = "sqlite:///{tmp_path}/new.db"\n[gateway]\nrole = "edge"\nspool = "{tmp_path}/new"'
    assert not sluicemq("config", "show", "--config", toml(text)).err


@pytest.mark.integration
@pytest.mark.parametrize(
    ("text", "error"),
    [
        ('kafka_config = "{file}"', "none.pem"),
        ('[gateway]\ntls_enabled = true\ntls_certificate = "{file}"', "client.properties"),
        ("[gateway]\ntls_enabled = true", "has no certificate"),
        ('topic_prefix = "a.b"', "use letters"),
    ],
)
def test_show_fails_where_a_gateway_would(sluicemq, toml, tmp_path, text, error):
    file = tmp_path / "client.properties"
    file.write_text(f"security.protocol=SSL\nssl.ca.location={tmp_path}/none.pem\n")
    assert error in sluicemq("config", "show", "--config", toml(text.format(file=file)), status=2).err


def test_tbmq_names_reach_the_gateway(sluicemq, gateways, toml, monkeypatch):
    for name, value in {
        "TB_KAFKA_PREFIX": "prod.",
        "TCP_NETTY_MAX_PAYLOAD_SIZE": "900",
        "WS_NETTY_MAX_PAYLOAD_SIZE": "65536",
        "MQTT_KEEP_ALIVE_MAX_KEEP_ALIVE_SEC": "70",
        "MQTT_RESPONSE_INFO": "replies/",
        "MQTT_SHARED_SUBSCRIPTIONS_PROCESSING_TYPE": "ROUND_ROBIN",
    }.items():
        monkeypatch.setenv(name, value)
    command = ("gateway", "--config", toml(f"{GATEWAY}keep_alive_max = 5"))
    assert not sluicemq(*command).err
    [gateway] = gateways
    assert (gateway.topic_prefix, gateway.max_packet_size, gateway.keep_alive_max) == ("prod", 65536, 70)
    assert (gateway.response_information, gateway.share_strategy) == ("replies/", "round_robin")

    monkeypatch.setenv("TB_KAFKA_TOPIC_PREFIX", "own")
    sluicemq(*command)
    assert gateways[1].topic_prefix == "own"

    monkeypatch.setenv("SSL_NETTY_MAX_PAYLOAD_SIZE", "64k")
    assert "Invalid setting: SSL_NETTY_MAX_PAYLOAD_SIZE" in sluicemq(*command, status=2).err


def test_show_names_the_tbmq_variable_in_use(sluicemq, toml, monkeypatch):
    limit = "MQTT_PERSISTENT_SESSION_DEVICE_PERSISTED_MESSAGES_LIMIT"
    monkeypatch.setenv("TB_KAFKA_PREFIX", "prod")
    monkeypatch.setenv(limit, "9")
    output = sluicemq("config", "show", "--json", "--changed", "--config", toml("[sink]\nlimit = 5"))
    rows = [(row["key"], row["variable"], row["value"]) for row in json.loads(output.out)]
    assert [row for row in rows if row[0] in ("topic_prefix", "sink.limit")] == [
        ("topic_prefix", "TB_KAFKA_PREFIX", "prod"),
        ("sink.limit", limit, "9"),
    ]


def test_an_empty_tbmq_variable_is_unset(sluicemq, gateways, toml, monkeypatch):
    monkeypatch.setenv("TB_KAFKA_PREFIX", "")
    assert not sluicemq("gateway", "--config", toml(GATEWAY)).err
    assert gateways[0].topic_prefix == "tbmq"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("name", "remedy"),
    [
        ("TB_KAFKA_RETAINED_MSG_TOPIC_PROPERTIES", "SLUICEMQ_TOPIC_CONFIG"),
        ("SPRING_DATASOURCE_URL", "SLUICEMQ_DATABASE"),
        ("REDIS_HOST", "SLUICEMQ_STORE"),
        ("HTTP_BIND_PORT", "SLUICEMQ_ADMIN_LISTEN"),
        ("SSL_ENABLED", "TLS proxy"),
        ("HISTORICAL_DATA_REPORT_INTERVAL", "SLUICEMQ_HISTORICAL_INTERVAL_SEC"),
        ("TB_KAFKA_ADMIN_CONFIG", "SLUICEMQ_KAFKA_CONFIG"),
        ("LISTENER_SSL_KEY_STORE_PASSWORD", "PEM"),
        ("MQTT_SUBSCRIPTION_ROOT_MULTI_LVL_WILDCARD", "SLUICEMQ_DENIED_FILTERS"),
        ("MQTT_CLIENT_SESSION_EXPIRY_CRON", "remove it"),
    ],
)
def test_a_tbmq_setting_without_effect_names_the_remedy(sluicemq, monkeypatch, name, remedy):
    monkeypatch.setenv(name, "hush")
    warning = sluicemq("config", "show").err
    assert f"TBMQ's setting {name} has no effect" in warning
    assert remedy in warning


@pytest.mark.parametrize(
    ("overrides", "lease"),
    [("", 3_240), ("msg.downlink.basic.*:retention.ms=100000", 90), ("retention.ms=86400000", 7_200)],
)
def test_a_lease_ends_before_kafka_deletes_what_waits(sluicemq, gateways, monkeypatch, overrides, lease):
    monkeypatch.setenv("SLUICEMQ_LEASE_SEC", "7200")
    monkeypatch.setenv("SLUICEMQ_TOPIC_CONFIG", overrides)
    sluicemq("gateway", "--role", "edge", "--node", "site1", "--kafka", "127.0.0.1:1")
    assert gateways[0].lease == lease


def test_only_a_clear_no_ends_the_syncing(sluicemq, monkeypatch):
    monkeypatch.setenv("SLUICEMQ_FSYNC", "flase")
    assert "SLUICEMQ_FSYNC must be true or false" in sluicemq("topics", "create", status=2).err
