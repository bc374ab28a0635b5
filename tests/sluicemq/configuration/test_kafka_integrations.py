"""The Kafka tables of the integrations file."""

import pytest

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.integrations.file import read_integrations
from sluicemq.configuration.integrations.kafka import ToKafka
from sluicemq.kafka_config.connection import CONFIG_VARIABLE, KafkaConnection


def outbound(name="out", filter="site/+site/#", topic="readings", more=""):
    return f'[to_kafka.{name}]\nfilter = "{filter}"\ntopic = "{topic}"\n{more}\n'


def inbound(mqtt_topic, name="in", topic="readings", more=""):
    return f'[from_kafka.{name}]\nmqtt_topic = "{mqtt_topic}"\ntopic = "{topic}"\n{more}\n'


@pytest.fixture
def read(toml):
    return lambda text: read_integrations(toml(text))


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (outbound(more='key = "{device}"'), "{device} is unknown"),
        (outbound(topic="a/b"), "to_kafka.out.topic: name a Kafka topic"),
        (outbound(topic="__consumer_offsets"), "leading __"),
        (outbound(more='servers = "me:hunter2@localhost:1"'), "to_kafka.out.servers: write HOST:PORT"),
        (inbound("d/{site}"), "{site} is unknown"),
        (inbound("d/+/{key}"), "wildcard"),
        (inbound("$${key}/x"), "reserved"),
        (inbound("devices/${key}/commands"), "write {key}"),
        (outbound(more='key = "${site}"'), "write {site}"),
        (outbound() + inbound("d", name="out"), "two integrations"),
        (outbound() + inbound("site/{key}"), "would loop"),
        (outbound() + inbound("s{key}/a/b"), "would loop"),
        (
            outbound() + inbound("x") + outbound("b", "x", "other") + inbound("{key}/1", "c", "other"),
            "would loop",
        ),
    ],
)
def test_a_mistake_is_named(read, text, error):
    with pytest.raises(ConfigurationError) as raised:
        read(text)
    assert error in str(raised.value)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize(
    "back",
    [
        inbound("devices/{key}"),
        inbound("copy-{key}/a"),
        inbound("site/{key}", topic="commands"),
        inbound("site/{key}", more='servers = "localhost:1"'),
    ],
)
def test_a_chain_that_ends_is_no_loop(read, back):
    assert read(outbound() + back).names == ["out", "in"]


def test_another_cluster_never_gets_the_brokers_login(read, tmp_path, monkeypatch):
    (tmp_path / "c.properties").write_text(
        "bootstrap.servers=localhost:3\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
        "sasl.username=me\nsasl.password=hunter2\n"
    )
    monkeypatch.setenv(CONFIG_VARIABLE, str(tmp_path / "c.properties"))
    own = KafkaConnection.load("localhost:4")

    def connection(more):
        return read(outbound(more=more)).to_kafka["out"].connection(own)

    assert connection("") == own
    assert connection('servers = ["localhost:1", "[::1]:2"]') == KafkaConnection("[::1]:2,localhost:1")
    assert connection('kafka_config = "c.properties"').bootstrap == "localhost:3"


@pytest.mark.parametrize(
    ("key", "rendered"),
    [("$aws/{site}", "$aws/7"), ("a$${site}$$", "a$7$$"), ("$$${site}", "$$7"), ("${{site}}", "${site}")],
)
def test_a_dollar_sign_is_doubled_only_before_a_placeholder(key, rendered):
    assert ToKafka(topic="t", filter="+site", key=key).key.render(lambda _: "7") == rendered
