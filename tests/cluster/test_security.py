"""Every kind of login works in all three client libraries, and every kind of rejection is named."""

import logging
import signal

import pytest
from confluent_kafka.admin import AclOperation

import sluicemq.spark as mqtt
from bench.certificates import write_certificates
from sluicemq.contracts.kafka_topics import KafkaTopic, KafkaTopics
from sluicemq.kafka_config.errors import KafkaAccessError
from sluicemq.kafka_config.spark import spark_options
from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from sluicemq.kafka_io.clients import new_admin
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.topics import create_topics
from tests.cluster.identity_provider import CLIENT_ID, CLIENT_SECRET
from tests.secured_kafka import ADMIN, USER, required_acls
from tests.sluicemq.kafka_config.stores import write_pkcs12_stores
from tests.spark_session import spark_session

pytestmark = pytest.mark.system

LOGINS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "PEM", "PKCS12"]


@pytest.fixture
def load(secured_cluster, identity_provider, mutual_tls_servers, tmp_path):
    certificates = secured_cluster.certificates

    def load_one(login, changes=""):
        servers, text = ",".join(mutual_tls_servers), f"ssl.ca.location={certificates.authority}\n"
        if login == "PKCS12":
            text = write_pkcs12_stores(certificates, tmp_path)
        elif login == "PEM":
            text += f"security.protocol=ssl\nssl.keystore.location={certificates.client}\n"
        else:
            servers = secured_cluster.bootstrap
            text += f"security.protocol=SASL_SSL\nsasl.mechanisms={login}\n"
            if login == "OAUTHBEARER":
                text += f"sasl.oauthbearer.token.endpoint.url={identity_provider.url}\n"
                text += f"sasl.oauthbearer.client.id={CLIENT_ID}\nsasl.oauthbearer.client.secret={CLIENT_SECRET}\n"
            else:
                text += f"sasl.username={ADMIN}\nsasl.password={secured_cluster.password}\n"
        (tmp_path / "client.properties").write_text(text + changes)
        return KafkaConnection.load(servers, tmp_path / "client.properties")

    return load_one


@pytest.fixture(scope="module")
def spark(tmp_path_factory):
    with spark_session(tmp_path_factory.mktemp("spark")) as session:
        yield session


def secret_of(connection):
    if connection.login is None:
        return connection.tls.key.splitlines()[2]
    return getattr(connection.login, "password", CLIENT_SECRET)


@pytest.mark.long
@pytest.mark.parametrize("login", LOGINS)
def test_all_clients_log_in_and_reveal_no_secret(login, load, spark, unique, tmp_path, caplog, capsys):
    caplog.set_level(logging.DEBUG, "kafka")
    connection, topic = load(login), unique("login")
    create_topics(connection, [KafkaTopic(topic, 1)], 3)
    assert check_access(connection, read=[topic], write=[topic])
    with new_python_admin(connection, 60) as admin:
        assert topic in admin.list_topics()

    options = spark_options(connection) | {"subscribe": topic, "topic": topic, "startingOffsets": "earliest"}
    spark.sql("select 'hello' as value").write.format("kafka").options(**options).save()
    stream = spark.readStream.format("kafka").options(**options).load().select("value")
    writer = stream.writeStream.format("kafka").options(**options).trigger(availableNow=True)
    query = writer.start(checkpointLocation=str(tmp_path / "checkpoint"))
    query.awaitTermination()
    records = spark.read.format("kafka").options(**options).load()
    assert [row.value for row in records.collect()] == [b"hello", b"hello"]

    for plan in (records, stream, query):
        plan.explain(extended=True)
    plans = capsys.readouterr().out
    assert "Kafka" in plans
    shown = [*plans.splitlines(), *caplog.messages, str(query.lastProgress), repr(connection), repr(options)]
    assert [line for line in shown if secret_of(connection) in line] == []


@pytest.mark.parametrize(
    ("login", "changes", "cause"),
    [
        ("PLAIN", "sasl.password=hunter2", "authentication failed for user 'admin'"),
        ("SCRAM-SHA-512", "sasl.password=hunter2", "authentication failed for user 'admin'"),
        ("OAUTHBEARER", "sasl.oauthbearer.client.secret=hunter2", "issued no token"),
        ("PLAIN", "ssl.ca.location=authority.pem", "certificate is not trusted"),
        ("PLAIN", "ssl.ca.location=", "certificate is not trusted"),
        ("PEM", "ssl.keystore.location=", "requires a client certificate"),
        ("PEM", "ssl.keystore.location=client.pem", "requires a client certificate"),
    ],
)
def test_a_rejection_is_named(login, changes, cause, load, tmp_path):
    write_certificates(tmp_path)  # from another CA
    with pytest.raises(KafkaAccessError, match=cause) as raised:
        check_access(load(login, changes))
    assert "hunter2" not in str(raised.value)


def test_plaintext_on_a_tls_listener_gets_a_hint(secured_cluster, caplog):
    assert not check_access(KafkaConnection(secured_cluster.bootstrap, timeout_ms=2_000))
    assert "check security.protocol" in caplog.text


def test_missing_acls_are_named(secured_cluster, unique):
    own, readable, foreign = unique("own"), unique("readable"), unique("foreign")
    connection, admin = secured_cluster.restricted(own), new_admin(secured_cluster.connection)
    reading = [acl for acl in required_acls(f"User:{USER}", readable) if acl.operation is AclOperation.READ]
    for created in admin.create_acls(reading).values():
        created.result()
    create_topics(secured_cluster.connection, [KafkaTopic(name, 1) for name in (own, readable, foreign)], 3)

    assert check_access(connection, read=[own, readable], write=[own], groups=[own], transactional_ids=[own])
    with pytest.raises(KafkaAccessError) as raised:
        check_access(
            connection, read=[foreign], write=[readable], groups=[foreign], transactional_ids=[foreign]
        )
    assert (
        f"Read on topic {foreign}, Write on topic {readable}, Read on group {foreign}, "
        f"Write on transactional ids that begin with {foreign}."
    ) in str(raised.value)


@pytest.mark.long
def test_the_spark_api_works_with_the_documented_acls(secured_cluster, spark, unique, tmp_path):
    topics = KafkaTopics(unique("api"))
    connection = secured_cluster.restricted(topics.prefix)
    create_topics(connection, [KafkaTopic(name, 1) for name in (topics.publishes, topics.inbox)], 3)
    cluster = {"kafka_config": connection.config_file, "topic_prefix": topics.prefix}
    options = spark_options(connection) | {"topic": topics.publishes, "subscribe": topics.inbox}
    spark.sql("select 'city/oslo' as key, '-3' as value").write.format("kafka").options(**options).save()

    def renamed(messages, prefix):
        return messages.selectExpr(f"'{prefix}/' || city AS topic", "payload")

    mqtt.write(renamed(mqtt.read(spark, "city/+city", **cluster), "batch"), **cluster)
    stream = renamed(mqtt.read_stream(spark, "city/+city", start="earliest", **cluster), "stream")
    once = {"availableNow": True}
    mqtt.write_stream(stream, checkpoint=str(tmp_path), trigger=once, **cluster).awaitTermination()
    inbox = spark.read.format("kafka").options(**options).load().collect()
    assert [(row.key, row.value) for row in inbox] == [(b"batch/oslo", b"-3"), (b"stream/oslo", b"-3")]


@pytest.mark.long
def test_a_frozen_bootstrap_server_is_skipped(secured_cluster):
    secured_cluster.signal(1, signal.SIGSTOP)
    try:
        assert check_access(secured_cluster.connection)
        new_python_admin(secured_cluster.connection, 9).close()
    finally:
        secured_cluster.signal(1, signal.SIGCONT)
        secured_cluster.wait_in_sync()
