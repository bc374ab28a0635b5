"""Fixtures of the Spark library's tests. test_platforms.py runs them again on other Sparks, and through Connect."""

import os
from contextlib import ExitStack
from unittest.mock import patch

import pytest

import sluicemq.spark as mqtt
from sluicemq.contracts.kafka_topics import KafkaTopics
from tests.routing.broker import Broker
from tests.sluicemq.spark.platforms import (
    CONNECT_VARIABLE,
    IS_OUR_SPARK,
    SETTINGS,
    adapt_to_this_python,
    connect_server,
    older_java,
)


@pytest.fixture(scope="session")
def spark(tmp_path_factory):
    """A session in UTC. On another version it starts without the connector, which `session` adds."""
    folder = tmp_path_factory.mktemp("spark")
    adapt_to_this_python()
    with ExitStack() as stack:
        if os.environ.get(CONNECT_VARIABLE):
            session = mqtt.session(config={"spark.remote": stack.enter_context(connect_server(folder))})
            stack.callback(session.stop)
        elif IS_OUR_SPARK:
            from tests.spark_session import spark_session

            session = stack.enter_context(spark_session(folder))
        else:
            with patch.dict(os.environ, older_java()):  # Kafka keeps the current one.
                session = mqtt.session(config=SETTINGS | {"spark.local.dir": str(folder)})
            stack.callback(session.stop)
        session.conf.set("spark.sql.session.timeZone", "UTC")
        session.conf.set("spark.sql.shuffle.partitions", "2")
        yield session


@pytest.fixture
def broker(kafka, unique):
    """The live Kafka, with a log of two partitions and an inbox."""
    topics = KafkaTopics(unique("t"))
    found = Broker(kafka.bootstrap, topics)
    found.create(
        *(
            topic
            for topic in topics.shared(publish_partitions=2)
            if topic.name in (topics.publishes, topics.inbox)
        )
    )
    return found


@pytest.fixture
def cluster(broker):
    return {"kafka": broker.bootstrap, "topic_prefix": broker.topics.prefix}
