"""The three brokers: their state, and a second listener with TLS and a password for hosts outside the recipe."""

from confluent_kafka import ElectionType, KafkaException
from confluent_kafka.admin import AdminClient
from kafka.errors import KafkaError

from sluicemq.kafka_io import KafkaConnection
from sluicemq.kafka_io.admin.python_admin import new_python_admin
from tests.hosts import certificates
from tests.hosts.commands import wait_for
from tests.hosts.network import ADDRESSES

SERVERS = ",".join(f"{ADDRESSES[name]}:9092" for name in ("h1", "h2", "h3"))
CLIENT = {"bootstrap.servers": SERVERS, "log_level": 0}

_BROKER = """
listeners=PLAINTEXT://ADDRESS:9092,CONTROLLER://ADDRESS:9093,SASL_SSL://ADDRESS:9094
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL
ssl.keystore.type=PEM
ssl.keystore.location=/etc/kafka.pem
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_ssl.plain.sasl.jaas.config=\
org.apache.kafka.common.security.plain.PlainLoginModule required user_sluicemq="{password}";
"""
_CLIENT = """
security.protocol=SASL_SSL
sasl.mechanism=PLAIN
sasl.username=sluicemq
sasl.password={password}
ssl.ca.location=/etc/kafka-ca.pem
"""


def add_secured_listener(host, password):
    """Edit the host's copy of the brokers' settings, before the recipe installs it."""
    certificates.issue(host)
    host.sh("cat tls.key tls.crt > /etc/kafka.pem")
    host.sh("cat >> deploy/kafka/server.properties", input=_BROKER.format(password=password))


def use_secured_listener(host, password):
    """Let all units of a host use that listener."""
    host.write("/etc/kafka-ca.pem", certificates.AUTHORITY.read_text())
    host.write("/etc/sluicemq/kafka.properties", _CLIENT.format(password=password))
    host.write("/etc/sluicemq/cluster.env", f"TB_KAFKA_SERVERS={SERVERS.replace(':9092', ':9094')}\n")


def wait_in_sync():
    """Wait until every partition has three replicas in sync and its preferred leader.

    Kafka takes up to five minutes to give leaders back, and the loss of a broker without any would prove little.
    """
    admin = AdminClient(CLIENT)

    def is_in_sync():
        try:
            cluster = admin.list_topics(timeout=5)
            partitions = [
                partition for topic in cluster.topics.values() for partition in topic.partitions.values()
            ]
            if len(cluster.brokers) < 3 or any(len(partition.isrs) < 3 for partition in partitions):
                return False
            if all(partition.leader == partition.replicas[0] for partition in partitions):
                return True
            # confluent-kafka's own elect_leaders raises SystemError.
            with new_python_admin(KafkaConnection.load(SERVERS, None), 10) as electing:
                electing.elect_leaders(ElectionType.PREFERRED.value, raise_errors=False)
        except (KafkaException, KafkaError) as error:
            raise AssertionError(error) from None
        return False

    wait_for("three Kafka brokers in sync", is_in_sync, 180, interval=1)


def working_members(group):
    """How many members of a consumer group have partitions."""
    admin = AdminClient(CLIENT)
    members = admin.describe_consumer_groups([group])[group].result().members
    return sum(bool(member.assignment.topic_partitions) for member in members)
