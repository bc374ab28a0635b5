"""The IAM login of Amazon MSK, against a local broker whose tokens last ten seconds. Nothing asks AWS."""

import gc
import os
import subprocess
import time
from contextlib import closing

import pytest
from confluent_kafka import TopicPartition

from admin.stack.jars import login_environment
from admin.stack.ports import free_ports
from admin.stack.spark_submit import submit_command, submit_environment
from sluicemq.contracts.kafka_topics import KafkaTopic
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaConfigError
from sluicemq.kafka_io import KafkaConnection, aws_iam, shared_clients
from sluicemq.kafka_io.admin.topic_admin import TopicAdmin
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_producer, new_transactional_producer
from sluicemq.kafka_io.preflight import check_access
from sluicemq.kafka_io.topics import create_topics
from tests.compatibility.brokers import custom_kafka

signer = pytest.importorskip("aws_msk_iam_sasl_signer.MSKAuthTokenProvider")
pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

TOKEN_SECONDS = 10
HANDLER = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"
PROPERTIES = f"""security.protocol=SASL_PLAINTEXT
sasl.mechanism=OAUTHBEARER
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
sasl.login.callback.handler.class={HANDLER}
sasl.client.callback.handler.class={HANDLER}
"""
JOB = """
import sys, time
from pyspark.sql import SparkSession
from sluicemq.kafka_config.sink import sink_options
spark = SparkSession.builder.getOrCreate()
options = sink_options(sys.argv[1]) | {"topic": "spark", "subscribe": "spark"}
for pause in int(sys.argv[2]), 0:
    spark.sql("select 'x' as value").write.format("kafka").options(**options).save()
    print("records", spark.read.format("kafka").options(**options).load().count())
    time.sleep(pause)
"""


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    [port], listener = free_ports(1), "listener.name.sasl_plaintext.oauthbearer"
    settings = f"""
        listeners=PLAINTEXT://127.0.0.1:{{port}},CONTROLLER://127.0.0.1:{{controller_port}},SASL_PLAINTEXT://127.0.0.1:{port}
        advertised.listeners=PLAINTEXT://127.0.0.1:{{port}},SASL_PLAINTEXT://127.0.0.1:{port}
        listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
        sasl.enabled.mechanisms=OAUTHBEARER
        connections.max.reauth.ms={TOKEN_SECONDS * 1_000}
        {listener}.sasl.server.callback.handler.class=IamValidator
        {listener}.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \\
            unsecuredLoginStringClaim_sub="broker";
    """
    with custom_kafka(tmp_path_factory.mktemp("iam"), settings):
        yield f"127.0.0.1:{port}"


@pytest.fixture
def connection(address, tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    variables = {
        "AWS_ACCESS_KEY_ID": "MADEUP",
        "AWS_SECRET_ACCESS_KEY": "made-up",
        "AWS_REGION": "eu-west-1",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    }
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setattr(signer, "DEFAULT_TOKEN_EXPIRY_SECONDS", TOKEN_SECONDS)
    monkeypatch.setattr(aws_iam, "_tokens", {})
    (tmp_path / "client.properties").write_text(PROPERTIES)
    yield KafkaConnection.load(address, tmp_path / "client.properties")
    shared_clients.disconnect()  # while the variables are set, because the clients would go on signing
    gc.collect()


def test_every_python_client_renews_its_token_without_being_polled(connection):
    assert check_access(connection)
    create_topics(connection, [KafkaTopic("python", 1)], 1)
    producer, admin = new_producer(connection), new_admin(connection)
    transactional = new_transactional_producer(connection, "python")
    transactional.init_transactions(60)

    def use_all():
        producer.produce("python", b"plain")
        assert producer.flush(30) == 0
        transactional.begin_transaction()
        transactional.produce("python", b"committed")
        transactional.commit_transaction(30)
        assert [record.value() for record in consumer.consume(2, 30)] == [b"plain", b"committed"]
        assert "python" in admin.list_topics(timeout=30).topics
        assert python_admin.names() == sorted(admin.list_topics(timeout=30).topics)

    with closing(new_consumer(connection)) as consumer, closing(TopicAdmin(connection, 30)) as python_admin:
        consumer.assign([TopicPartition("python", 0, 0)])
        use_all()
        first = dict(aws_iam._tokens)
        time.sleep(2.2 * TOKEN_SECONDS)  # two tokens expire
        assert aws_iam._tokens != first
        use_all()


@pytest.mark.long
def test_sparks_clients_renew_their_tokens(connection, tmp_path):
    create_topics(connection, [KafkaTopic("spark", 1)], 1)
    (job := tmp_path / "job.py").write_text(JOB)
    command = submit_command("routing", tmp_path, {"spark.master": "local[1]"})[:-1]
    variables = submit_environment() | login_environment(connection)
    variables |= {"SLUICEMQ_KAFKA_CONFIG": str(connection.config_file), "PYTHONPATH": os.getcwd()}  # noqa: PTH109
    arguments = [job, connection.bootstrap, str(2 * TOKEN_SECONDS)]
    done = subprocess.run([*command, *arguments], env=os.environ | variables, capture_output=True, text=True)
    assert done.stdout.splitlines()[-2:] == ["records 1", "records 2"], done.stdout + done.stderr[-3_000:]


@pytest.mark.parametrize(
    ("variable", "value", "error", "cause"),
    [
        ("AWS_ACCESS_KEY_ID", "OTHER", KafkaAccessError, "rejected the IAM login"),
        ("AWS_ACCESS_KEY_ID", "", KafkaAccessError, "no AWS credentials"),
        ("AWS_REGION", "", KafkaConfigError, "set AWS_REGION"),
    ],
)
def test_a_failure_is_named(connection, monkeypatch, variable, value, error, cause):
    monkeypatch.setenv(variable, value)
    with pytest.raises(error, match=cause):
        check_access(connection)
