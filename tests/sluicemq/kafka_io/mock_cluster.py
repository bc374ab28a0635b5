"""librdkafka's mock cluster with the fault controls that confluent-kafka does not expose."""

import ctypes
from ctypes import c_char_p, c_void_p

from confluent_kafka import Producer, cimpl

_library = ctypes.CDLL(cimpl.__file__)  # also resolves the symbols of the librdkafka that it links to
for _name in ("rd_kafka_conf_new", "rd_kafka_new", "rd_kafka_mock_cluster_new"):
    getattr(_library, _name).restype = c_void_p
_library.rd_kafka_mock_cluster_bootstraps.restype = c_char_p


class MockCluster:
    """Brokers on loopback, numbered from 1. The methods expect three."""

    def __init__(self, brokers=3):
        config = c_void_p(_library.rd_kafka_conf_new())
        _library.rd_kafka_conf_set(config, b"log_level", b"2", None, 0)
        self._handle = c_void_p(_library.rd_kafka_new(0, config, None, 0))
        self._cluster = c_void_p(_library.rd_kafka_mock_cluster_new(self._handle, brokers))
        self.bootstrap = _library.rd_kafka_mock_cluster_bootstraps(self._cluster).decode()

    def close(self):
        _library.rd_kafka_mock_cluster_destroy(self._cluster)
        _library.rd_kafka_destroy(self._handle)

    def create(self, topic, partitions=1):
        """Create a topic led by broker 1."""
        self._call("topic_create", topic.encode(), partitions, 3)
        for partition in range(partitions):
            self.elect(topic, 1, partition)

    def elect(self, topic, broker, partition=0):
        self._call("partition_set_leader", topic.encode(), partition, broker)

    def coordinate(self, kind, key, broker):
        """Choose the coordinator of a "group" or a "transaction"."""
        self._call("coordinator_set", kind.encode(), key.encode(), broker)

    def kill(self, broker):
        self._call("broker_set_down", broker)

    def freeze(self, broker):
        """Accept connections and never answer."""
        self._call("broker_set_rtt", broker, 600_000)

    def slow_down(self, milliseconds):
        for broker in (1, 2, 3):
            self._call("broker_set_rtt", broker, milliseconds)

    def fail_topic(self, topic, code):
        self._call("topic_set_error", topic.encode(), code)

    def fail_next_produce(self, code):
        self.fail_next(0, code)

    def fail_next(self, api_key, code):
        self._call("push_request_errors_array", api_key, ctypes.c_size_t(1), (ctypes.c_int * 1)(code))

    def write(self, topic, records, partition=0, via=3):
        """Append (key, value) or (key, value, headers) records, bootstrapping from broker `via`."""
        producer = Producer({"bootstrap.servers": self.bootstrap.split(",")[via - 1], "log_level": 2})
        for key, value, *headers in records:
            producer.produce(topic, value, key, partition, headers=headers[0] if headers else None)
        assert producer.flush(60) == 0

    def _call(self, name, *arguments):
        getattr(_library, f"rd_kafka_mock_{name}")(self._cluster, *arguments)
