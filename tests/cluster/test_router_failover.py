"""The router job while a broker is frozen that holds the only replica of one application's topic (I3, I4, I11)."""

import signal
import time
from collections import defaultdict
from contextlib import closing, suppress

import pytest
from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewTopic

from routing.supervision.router_log import RouterLog
from sluicemq.contracts import subscription_record
from sluicemq.contracts.kafka_topics import KafkaTopics, subscription_partition
from sluicemq.contracts.probe_record import is_answer
from sluicemq.contracts.publish_record import PublishRecord, encode_headers
from sluicemq.contracts.routed_record import decode_route
from sluicemq.kafka_io.clients import new_admin, new_consumer, new_producer
from sluicemq.kafka_io.settings_log import SettingsLog
from sluicemq.routes.errors import RouteTableError
from tests.job_process import job_process
from tests.spark_session import submit_environment

pytestmark = [pytest.mark.long, pytest.mark.timeout(600, func_only=True)]

TOPICS = KafkaTopics("failover")
DOWNLINK, APPLICATION = TOPICS.downlink("n1"), TOPICS.application("app1")
FROZEN = 1


class Traffic:
    """Publishes numbers, and reads both targets as a gateway does."""

    def __init__(self, kafka):
        self.sent = 0
        self.written = defaultdict(list)
        self.delivered = defaultdict(list)
        self._highest = {}
        self._producer = new_producer(kafka)
        self._consumer = new_consumer(kafka)
        self._consumer.assign([TopicPartition(name, 0, 0) for name in (DOWNLINK, APPLICATION)])

    def subscribe(self, client, **options):
        value = subscription_record.encode_value(
            subscription_record.SubscriptionRecord(client, "a", "n1", **options)
        )
        key = subscription_record.encode_key(client, "a")
        self._producer.produce(TOPICS.subscriptions, value, key, subscription_partition("a", 2))
        assert self._producer.flush(60) == 0

    def run_until(self, condition):
        deadline = time.monotonic() + 180
        while not condition():
            assert time.monotonic() < deadline
            payload = b"%d" % self.sent
            headers = encode_headers(PublishRecord("a", payload, "publisher", "n1", 1))
            self._producer.produce(TOPICS.publishes, payload, b"a", headers=list(headers))
            self._producer.poll(0)
            self.sent += 1
            for record in self._consumer.consume(1_000, 0.05):
                if not record.error() and not is_answer(record.headers()):
                    self._take(record.topic(), decode_route(record.headers()).offset, int(record.value()))

    def catch_up(self, topic):
        count = self.sent + 1
        self.run_until(lambda: len(self.delivered[topic]) >= count)
        assert self.delivered[topic][:count] == list(range(count))

    def close(self):
        self._consumer.close()

    def _take(self, topic, offset, number):
        self.written[topic].append(number)
        if offset > self._highest.get(topic, -1):
            self._highest[topic] = offset
            self.delivered[topic].append(number)


def create_topics(kafka):
    """The broker that will be frozen leads every partition."""
    shared = TOPICS.shared(publish_partitions=2, subscription_partitions=2)
    used = {TOPICS.publishes, TOPICS.subscriptions, TOPICS.states, TOPICS.router, DOWNLINK}
    wanted = [
        NewTopic(topic.name, topic.partitions, replica_assignment=[[FROZEN, 2, 3]] * topic.partitions)
        for topic in (*shared, *TOPICS.of_node("n1"))
        if topic.name in used
    ]
    admin = new_admin(kafka)
    wanted.append(NewTopic(APPLICATION, 1, replica_assignment=[[FROZEN]]))
    for created in admin.create_topics(wanted, request_timeout=60).values():
        created.result()
    SettingsLog(kafka, TOPICS).write_version()


def stored(router_log):
    while True:
        with suppress(RouteTableError):  # during the leader election
            return router_log.load().generation


def test_other_targets_continue_and_the_unavailable_one_loses_nothing(secured_cluster, tmp_path):
    kafka = secured_cluster.restricted(TOPICS.prefix)
    create_topics(secured_cluster.connection)
    router_log = RouterLog(secured_cluster.connection, TOPICS)
    arguments = [
        "--kafka-config",
        str(kafka.config_file),
        "--topic-prefix",
        TOPICS.prefix,
        "--batch-seconds",
        "5",
    ]
    arguments += ["--snapshot-dir", str(tmp_path / "snapshots")]
    with closing(Traffic(secured_cluster.connection)) as traffic:
        traffic.subscribe("c1")
        traffic.subscribe("app1", qos=1, kind="app", target="app1")
        with job_process("routing.job", arguments, tmp_path, submit_environment(tmp_path)):
            traffic.catch_up(APPLICATION)
            traffic.subscribe("c1")  # only a change causes a rollover
            traffic.run_until(lambda: stored(router_log).number > 1)  # a rollover has just begun
            secured_cluster.signal(FROZEN, signal.SIGSTOP)
            first_unavailable = traffic.sent
            try:
                traffic.run_until(lambda: APPLICATION in stored(router_log).paused)
                offsets = stored(router_log).offsets
                traffic.run_until(lambda: stored(router_log).offsets != offsets)  # the position advances
                traffic.catch_up(DOWNLINK)
                copies = traffic.written[DOWNLINK].count(first_unavailable)
            finally:
                secured_cluster.signal(FROZEN, signal.SIGCONT)
            traffic.catch_up(APPLICATION)
            traffic.catch_up(DOWNLINK)
            assert traffic.written[DOWNLINK].count(first_unavailable) == copies, (
                "the backlog is for one topic"
            )
    secured_cluster.wait_in_sync()
    log = (tmp_path / "job.log").read_text()
    assert "The query failed" not in log
    assert secured_cluster.password not in log
