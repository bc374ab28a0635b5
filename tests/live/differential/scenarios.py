"""Scripts for sizes and races that random steps do not reach. A seed varies sizes, versions, QoS and gateways."""

import random

from edge.mqtt.packets import (
    Connect,
    Disconnect,
    PubAck,
    Publish,
    Subscribe,
    Subscription,
    UnsubAck,
    Unsubscribe,
)
from edge.mqtt.properties import Properties
from edge.mqtt.protocol import ProtocolVersion
from tests.live.differential.generator import KINDS, SESSION_SECONDS
from tests.live.differential.script import Script, Step, jobs_topic


class _Scenario:
    def __init__(self, seed, namespace):
        self.random, self.namespace = random.Random(seed), namespace
        self.publisher = f"publisher-{namespace}"
        self.versions = {}

    def connect(self, name, *packets, gateway=None, **options):
        """The name starts with one of `KINDS`."""
        client_id, is_clean = self.id(name), name.startswith("clean")
        version = self.versions.setdefault(
            name, self.random.choice((ProtocolVersion.V3_1_1, ProtocolVersion.V5))
        )
        expiry = SESSION_SECONDS if version is ProtocolVersion.V5 and not is_clean else None
        connect = Connect(
            client_id, version, is_clean, 0, properties=Properties(session_expiry_interval=expiry)
        )
        gateway = self.random.randrange(2) if gateway is None else gateway
        return Step(client_id, (connect, *packets), gateway, **options)

    def id(self, name):
        return f"{name}-{self.namespace}"

    def publish(self, messages, qos=1, retain=False):
        packets = (
            Publish(topic, payload, qos, retain, packet_id=number if qos else 0)
            for number, (topic, payload) in enumerate(messages, 1)
        )
        return Step(self.publisher, tuple(packets))

    def large_retained_tree(self):
        """Several pages of retained messages all precede the acknowledgement of the subscriber's next publish."""
        topics = [f"{self.namespace}/tree/{n % 7}/{n}" for n in range(self.random.randint(1_800, 2_200))]
        subscribe = Subscribe(1, (Subscription(f"{self.namespace}/tree/#", 0),))
        yield self.publish(((topic, topic.encode().ljust(600)) for topic in topics), retain=True)
        for kind in KINDS:
            yield self.connect(kind, subscribe, self.ping(), leave_at=PubAck)
        yield self.publish(((topic, b"") for topic in topics), retain=True)
        yield self.connect("clean", subscribe)

    def leaving_at_the_first_acknowledgement(self):
        """A session's queue precedes the acknowledgement of a publish behind CONNECT, and is not sent again."""
        topic, kinds = f"{self.namespace}/queue", KINDS[1:]
        for kind in kinds:
            yield self.connect(kind, Subscribe(1, (Subscription(topic, 1),)))
            yield Step(self.id(kind), (Disconnect(),), close=True)
        yield self.publish((topic, b"%-2000d" % n) for n in range(self.random.randint(300, 600)))
        for kind in kinds:
            yield self.connect(kind, self.ping(), leave_at=PubAck)
            yield self.connect(kind)

    def pipelined_calls(self):
        """Changes that begin early get the publishes after them and retained values, but no publish before them."""
        for kind in KINDS:
            tree, packets = f"{self.namespace}/calls/{kind}", []
            yield self.publish(((f"{tree}/state/{n}", b"on") for n in range(3)), retain=True)
            for n in range(120):
                if self.random.random() < 0.05:
                    packets.append(Publish(f"{tree}/reply/{n}", b"too early"))
                filters = [f"{tree}/reply/{n}", *[f"{tree}/state/{n // 40}"] * (n % 40 == 20)]
                packets += [
                    Subscribe(3 * n + 1, tuple(Subscription(filter, 1) for filter in filters)),
                    Publish(f"{tree}/reply/{n}" if n % 3 else f"{tree}/request", b"%d" % n),
                    Unsubscribe(3 * n + 2, (f"{tree}/reply/{3 * (n // 3) - 30}",)),
                ]
            yield self.connect(kind, *packets)

    def pausing_readers(self):
        """More QoS 0 than the sockets hold waits for subscribers that do not read."""
        topic = f"{self.namespace}/camera"
        for kind in KINDS:
            yield self.connect(kind, Subscribe(1, (Subscription(topic, 0),)))
            yield Step(self.id(kind), pause=True)
        for gateway in range(2):  # their markers show that both gateways have passed the pictures on
            yield self.connect(f"clean{gateway}", gateway=gateway)
        pictures = [bytes([n]) * self.random.randint(300_000, 500_000) for n in range(20)]
        yield self.publish(((topic, payload) for picture in pictures for payload in (picture, b"on")), qos=0)
        for kind in KINDS:
            yield Step(self.id(kind), pause=False)

    def devices_leaving_a_share(self):
        """No job is lost or repeated when a member unsubscribes in a burst, and disconnects at the UNSUBACK."""
        return self.leaving_a_share("device", ("device", "clean"), None)

    def applications_leaving_a_share(self):
        """The same on one gateway, because a coordinator serves its own APPLICATIONs first."""
        return self.leaving_a_share("app", ("app", "app"), self.random.randrange(2))

    def leaving_a_share(self, stayer, leavers, gateway):
        topic = jobs_topic(self.namespace)
        group = f"$share/workers/{topic}"
        subscribe = Subscribe(1, (Subscription(group, 1),))
        yield self.connect(stayer, subscribe, gateway=gateway)
        for number, kind in enumerate(leavers):
            name, leave = f"{kind}{number}", (Unsubscribe(2, (group,)),)
            yield self.connect(name, subscribe, gateway=gateway, at_first_message=leave, leave_at=UnsubAck)
            # More than two in-flight windows, so that the member has not been sent all of its part.
            count = self.random.randint(2_200, 2_600) if number == 0 else self.random.randint(50, 300)
            yield self.publish((topic, b"%d.%d" % (number, job)) for job in range(count))
            yield self.connect(name)

    def ping(self):
        return Publish(f"{self.namespace}/ping", b"", 1, packet_id=2)


SCENARIOS = (
    "large_retained_tree",
    "leaving_at_the_first_acknowledgement",
    "pipelined_calls",
    "pausing_readers",
    "devices_leaving_a_share",
    "applications_leaving_a_share",
)


def scenario(name, seed, namespace):
    """The script of one of `SCENARIOS`."""
    built = _Scenario(seed, namespace)
    # MQTT 3 has no Receive Maximum, so it can send any number of publishes in one write.
    connect = Connect(built.publisher, ProtocolVersion.V3_1_1, True, 0)
    return Script(
        seed,
        namespace,
        [Step(built.publisher, (connect,), built.random.randrange(2)), *getattr(built, name)()],
    )
