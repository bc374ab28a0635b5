"""A paho subscriber with a persistent session, which reconnects to the other gateway."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import paho.mqtt.client as paho
from paho.mqtt.enums import CallbackAPIVersion

from admin.stack.gateway import MqttAddress
from tests.live.failures.kills import Scene

TIMEOUT = 120.0


class Subscriber:
    """A paho client that keeps its in-flight state across connections, as MQTT requires."""

    def __init__(self, client_id: str, addresses: list[MqttAddress]) -> None:
        self.payloads: list[str] = []
        self._addresses = addresses
        self._changed = threading.Condition()
        self._is_subscribed = threading.Event()
        self._attempts = 0
        self._client = paho.Client(CallbackAPIVersion.VERSION2, client_id, clean_session=False)
        self._client.on_message = self._take
        self._client.on_disconnect = self._connect_elsewhere
        self._client.on_connect_fail = lambda *_: self._connect_elsewhere()
        self._client.on_subscribe = lambda *_: self._is_subscribed.set()
        self._client.reconnect_delay_set(1, 1)

    def start(self, topic: str) -> None:
        address = self._addresses[0]
        self._client.connect(address.host, address.port)
        self._client.loop_start()
        self._client.subscribe(topic, 2)
        assert self._is_subscribed.wait(TIMEOUT)

    def stop(self) -> None:
        self._client.on_disconnect = None
        self._client.disconnect()
        self._client.loop_stop()

    def wait(self, last: str, count: int = 0) -> None:
        """Wait for `count` messages including `last`; QoS 1 may deliver duplicates."""
        with self._changed:
            came = self._changed.wait_for(
                lambda: len(self.payloads) >= count and last in self.payloads, TIMEOUT
            )
        assert came, f"{len(self.payloads)} of {count} came"

    def _take(self, _client: paho.Client, _userdata: Any, message: paho.MQTTMessage) -> None:
        with self._changed:
            self.payloads.append(message.payload.decode())
            self._changed.notify()

    def _connect_elsewhere(self, *_: Any) -> None:
        self._attempts += 1
        address = self._addresses[self._attempts % len(self._addresses)]
        self._client.connect_async(address.host, address.port)  # paho's loop reconnects to this address


@contextmanager
def subscriber(scene: Scene, name: str, topic: str) -> Iterator[Subscriber]:
    """It starts on the gateway that may be killed."""
    found = Subscriber(scene.client_id(name), [scene.far, scene.near])
    found.start(topic)
    try:
        yield found
    finally:
        found.stop()
