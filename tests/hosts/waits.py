"""Measures how long messages wait while a host is lost or returns, with a plain Kafka client as the control."""

import secrets
import threading
import time
from collections import defaultdict

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from paho.mqtt.client import CallbackAPIVersion, Client

from tests.hosts import kafka
from tests.hosts.certificates import client_context
from tests.hosts.commands import wait_for
from tests.hosts.recipe import PASSWORD

_RECEIVERS = {
    "control": "a plain Kafka client",
    "clean": "a clean subscriber of the surviving gateway",
    "persistent": "a persistent subscriber of the surviving gateway",
    "shared": "a share group's member on the surviving gateway",
    "moving": "a persistent subscriber that moves there",
}
RETURN_GOAL = 8.0
"""Seconds that a host's return may delay a message beyond the control's longest wait."""
_PARTITIONS = 6  # two leaders on each broker
_INTERVAL = 0.5
_CONTROL = kafka.CLIENT | {
    # Otherwise the control would measure librdkafka's timeouts instead of Kafka's election.
    "socket.timeout.ms": 3000,
    "topic.metadata.refresh.interval.ms": 2000,
    "metadata.max.age.ms": 600_000,
}


class Waits:
    """A context in which numbered messages flow. All clients have wills; `moving` and `left` use the other gateway."""

    def __init__(self, surviving, other):
        self.wills = []
        """The clients whose wills were published."""
        self._surviving, self._other = surviving, other
        self._topic = f"waits{secrets.token_hex(3)}"
        self._clients = {}
        self._sent = []
        self._reported = 0
        self._arrived = defaultdict(dict)
        self._is_over = threading.Event()
        self._sender = threading.Thread(target=self._send)

    def __enter__(self):
        admin = AdminClient(kafka.CLIENT)
        admin.create_topics([NewTopic(self._topic, _PARTITIONS, 3)])[self._topic].result()
        staying = "publisher", "clean", "persistent", "shared"
        subscribed = [self._connect(name, self._surviving) for name in staying]
        subscribed += [self._connect(name, self._other) for name in ("moving", "left")]
        wait_for("the SUBACKs", lambda: all(event.is_set() for event in subscribed))
        self._sender.start()
        return self

    def __exit__(self, *_):
        self._is_over.set()
        self._sender.join()
        for name in list(self._clients):
            self._close(name)

    def move(self):
        """Take the session of `moving` to the surviving gateway."""
        self._close("moving")
        self._connect("moving", self._surviving)

    def wait_flowing(self):
        """Wait until everyone has all messages so far, and a new one of each partition."""
        due = set(range(len(self._sent) + _PARTITIONS))
        for name, description in _RECEIVERS.items():
            wait_for(f"the messages of {description}", lambda name=name: due <= set(self._arrived[name]), 180)

    def report(self, event, goal=None):
        """Each receiver's longest wait for the messages since the last report. Call it after `wait_flowing`."""
        first, self._reported = (
            self._reported,
            min(max(self._arrived[name].copy()) for name in _RECEIVERS) + 1,
        )
        lines, longest = [f"Longest waits {event}:"], {}
        for name, description in _RECEIVERS.items():
            arrived = self._arrived[name].copy()
            waits = (
                (at - self._sent[number], self._sent[number])
                for number, at in arrived.items()
                if number >= first
            )
            longest[name], sent_at = max(waits)
            line = f"{longest[name]:6.1f} s  {description}, sent {sent_at - self._sent[first]:.0f} s into this period"
            lines.append(
                line + (" (goal missed)" if goal and longest[name] > longest["control"] + goal else "")
            )
        return "\n".join(lines)

    def _connect(self, name, host):
        def on_connect(client, _data, flags, *_):
            if not flags.session_present:
                share = "$share/waits/" if name == "shared" else ""
                client.subscribe(f"{share}{self._topic}/{'+' if name in _RECEIVERS else 'wills/+'}", qos=1)

        def on_message(_client, _data, message):
            if name in _RECEIVERS:
                self._arrive(name, message.payload)
            elif name == "publisher":
                self.wills.append(message.payload.decode())

        subscribed, is_clean = threading.Event(), name not in ("persistent", "moving")
        client = self._clients[name] = Client(CallbackAPIVersion.VERSION2, self._topic + name, is_clean)
        client.on_connect, client.on_message = on_connect, on_message
        client.on_subscribe = lambda *_: subscribed.set()
        client.tls_set_context(client_context())
        client.username_pw_set("DEVICE", PASSWORD)
        client.will_set(f"{self._topic}/wills/{name}", name, qos=1)
        client.max_inflight_messages_set(0)
        client.reconnect_delay_set(1, 1)
        client.connect_async(host.address, 8883)
        client.loop_start()
        return subscribed

    def _close(self, name):
        client = self._clients.pop(name)
        client.disconnect()
        client.loop_stop()

    def _arrive(self, name, payload):
        self._arrived[name].setdefault(int(payload), time.monotonic())

    def _send(self):
        producer = Producer(_CONTROL | {"enable.idempotence": True})
        consumer = Consumer(_CONTROL | {"group.id": self._topic, "enable.auto.commit": False})
        consumer.assign([TopicPartition(self._topic, number, 0) for number in range(_PARTITIONS)])
        while not self._is_over.is_set():
            number = len(self._sent)
            self._sent.append(time.monotonic())
            producer.produce(self._topic, str(number), partition=number % _PARTITIONS)
            self._clients["publisher"].publish(f"{self._topic}/{number % _PARTITIONS}", number, qos=1)
            while (remaining := self._sent[-1] + _INTERVAL - time.monotonic()) > 0:
                if (record := consumer.poll(remaining)) and not record.error():
                    self._arrive("control", record.value())
        consumer.close()
