"""Makes a client refresh its metadata. confluent-kafka has no call for that but a lookup that times out."""

import ctypes
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient

_WITHOUT_LEAK = KafkaException(object())


def request_leaders(client: Consumer | Producer | AdminClient, topic: str, seconds: float = 0.001) -> bool:
    """Ask for a topic's metadata without waiting for the answer. False if the client has no broker to ask.

    A connected consumer would otherwise look up a newly assigned topic only within a second.
    """
    try:
        client.list_topics(topic, timeout=seconds)
    except KafkaException as raised:
        _release_leaked_error(raised)
        return bool(raised.args[0].code() != KafkaError._TRANSPORT)
    return True


def _release_leaked_error(raised: KafkaException) -> None:
    """confluent-kafka's `cfl_PyErr_Format` never releases its `KafkaError`, which costs a gateway 30 MB a day.

    Nothing but the exception can own an error that has come straight from C. So a version without the leak is safe.
    """
    is_from_c = raised.__traceback__ is not None and raised.__traceback__.tb_next is None
    if is_from_c and sys.getrefcount(raised.args[0]) == sys.getrefcount(_WITHOUT_LEAK.args[0]) + 1:
        ctypes.pythonapi.Py_DecRef(ctypes.py_object(raised.args[0]))
