"""Generates scripts that have exactly one correct outcome.

The generator tracks sessions only to avoid what MQTT leaves to the server, and what Mosquitto 2.0 gets wrong. Each
exclusion has a comment. It never predicts a result: that is Mosquitto's job.
"""

import itertools
import random
from dataclasses import dataclass, field, replace

from edge.mqtt.packets import Connect, Disconnect, Publish, Subscribe, Subscription, Unsubscribe, Will
from edge.mqtt.properties import NO_PROPERTIES, Properties
from edge.mqtt.protocol import ProtocolVersion
from edge.mqtt.reason_codes import ReasonCode
from sluicemq.formats.topics import matches
from tests.live.differential.script import Script, Step

TOPICS = ("a", "a/b", "c/b", "a/")
FILTERS = (*TOPICS, "#", "+", "a/#", "a/+", "+/b")
KINDS = ("clean", "device", "app")  # the test stack treats client ids that start with "app" as APPLICATIONs
SESSION_SECONDS = 600


def generate(seed, namespace, length=30):
    """The script of a seed, with at least `length` steps."""
    generator = _Generator(seed, namespace)
    steps = []
    while len(steps) < length:
        steps += generator.next_steps()
    return Script(seed, namespace, steps + generator.last_steps())


@dataclass
class _Client:
    id: str
    version: ProtocolVersion
    is_online: bool = False
    is_persistent: bool = False
    will: Will | None = None
    subscriptions: dict[str, Subscription] = field(default_factory=dict)

    @property
    def is_v5(self):
        return self.version is ProtocolVersion.V5


class _Generator:
    def __init__(self, seed, namespace):
        self.random = random.Random(seed)
        self.numbers = itertools.count(1)
        self.topics = [f"{namespace}/t/{topic}" for topic in TOPICS]
        self.filters = [f"{namespace}/t/{filter}" for filter in FILTERS]
        versions = ProtocolVersion.V3_1_1, ProtocolVersion.V5
        self.clients = [_Client(f"{kind}-{namespace}", self.random.choice(versions)) for kind in KINDS]

    def chance(self, probability):
        return self.random.random() < probability

    def matched_by(self, *filters):
        return {topic for topic in self.topics if any(matches(filter, topic) for filter in filters)}

    # steps

    def next_steps(self):
        client, other = self.random.sample(self.clients, 2)
        # Mosquitto omits the will when a session is taken over.
        if not client.is_online or (client.will is None and self.chance(0.05)):
            step = self.connect(client)
            if client.subscriptions and self.chance(0.3):
                step = replace(
                    step, packets=(*step.packets, self.subscribe(client, list(client.subscriptions)))
                )
            elif self.chance(0.4):
                queued = self.matched_by(*client.subscriptions)
                step = replace(step, packets=step.packets + self.pipeline(client, queued))
            elif self.chance(0.2):
                step = replace(step, packets=step.packets + self.close(client).packets, close=True)
            return [step]
        if self.chance(0.15):
            step = self.close(client)
            # Only a publish behind it shows when an unacknowledged SUBSCRIBE has taken effect.
            if len(step.packets) > 1 and (subscribe := self.subscribe(client, self.filters)):
                step = replace(step, packets=(subscribe, *step.packets))
            return [step]
        if other.is_online and client.subscriptions and self.chance(0.1):
            publishes = tuple(self.publish(other, topic, self.random.randint(1, 2)) for topic in self.topics)
            client.is_online = False
            return [Step(client.id, mute=True), Step(other.id, publishes), Step(client.id, close=True)]
        return [Step(client.id, self.pipeline(client, set()))]

    def last_steps(self):
        """Collect what is still queued."""
        return [
            self.connect(client) for client in self.clients if client.is_persistent and not client.is_online
        ]

    def connect(self, client):
        is_persistent = not client.id.startswith("clean") and self.chance(0.9)
        clean_start = self.chance(0.15) if client.is_v5 else not is_persistent
        # Whether a session that ends with its connection can be taken over is open to interpretation.
        if client.is_online and not client.is_persistent:
            clean_start, is_persistent = True, is_persistent and client.is_v5
        if clean_start or not client.is_persistent:
            client.subscriptions = {}
        client.is_online, client.is_persistent, client.will = True, is_persistent, None
        if self.chance(0.4):
            message = self.publish(client, self.random.choice(self.topics), self.random.randint(0, 2))
            client.will = Will(
                message.topic, message.payload, message.qos, message.retain, message.properties
            )
        expiry = SESSION_SECONDS if client.is_v5 and is_persistent else None
        properties = Properties(session_expiry_interval=expiry)
        packet = Connect(client.id, client.version, clean_start, 0, will=client.will, properties=properties)
        return Step(client.id, (packet,), gateway=self.random.randrange(2))

    def close(self, client):
        # No QoS 2: a server may hold the message until a PUBREL that never comes.
        topics = self.random.choices(self.topics, k=self.random.choice((0, 0, 1, 3)))
        packets = [self.publish(client, topic, self.random.randint(0, 1)) for topic in topics]
        if self.chance(0.5):
            with_will = client.is_v5 and self.chance(0.3)
            packets.append(Disconnect(ReasonCode.DISCONNECT_WITH_WILL_MESSAGE) if with_will else Disconnect())
        client.is_online = False
        return Step(client.id, tuple(packets), close=True)

    def pipeline(self, client, in_transit):
        """The packets of one write.

        `in_transit` holds the topics of which a message may be on its way to the client. Their subscriptions stay
        as they are, because a server may drop or deliver what it has buffered.
        """
        packets = []
        unreleased = set()  # a server may forward QoS 2 at PUBLISH or at PUBREL
        count = self.random.choice((1, 1, 2, 3, 5))
        while len(packets) < count:
            filters = [
                filter for filter in self.filters if not self.matched_by(filter) & (in_transit | unreleased)
            ]
            if filters and self.chance(0.15):
                packets.append(self.unsubscribe(client, filters))
            elif filters and self.chance(0.45):
                if packet := self.subscribe(client, filters):
                    packets.append(packet)
                    in_transit |= self.matched_by(
                        *(subscription.filter for subscription in packet.subscriptions)
                    )
            else:
                topic = self.random.choice(self.topics)
                packet = self.publish(client, topic, 2 if topic in unreleased else self.random.randint(0, 2))
                packets.append(packet)
                in_transit |= {topic} & self.matched_by(*client.subscriptions)
                if packet.qos == 2:
                    unreleased.add(topic)
                    if self.chance(0.2):
                        packets.append(replace(packet, dup=True))
        return tuple(packets)

    # packets

    def publish(self, client, topic, qos):
        number = next(self.numbers)
        payload = b"" if self.chance(0.1) else b"m%d" % number
        properties = NO_PROPERTIES
        if client.is_v5 and self.chance(0.2):
            properties = Properties(
                content_type="text/plain",
                response_topic="reply",
                correlation_data=b"\x00\xff",
                user_properties=(("k", "2"), ("k", "1")),
            )
        return Publish(topic, payload, qos, self.chance(0.5), False, number if qos else 0, properties)

    def subscribe(self, client, filters):
        wanted = []
        for filter in self.random.sample(filters, min(len(filters), 2)):
            # For overlapping filters a server may send one copy or several.
            if not self.matched_by(filter) & self.matched_by(*client.subscriptions.keys() - {filter}):
                client.subscriptions[filter] = self.subscription(client, filter)
                wanted.append(client.subscriptions[filter])
        number = next(self.numbers)
        properties = Properties(
            subscription_identifiers=(number,) if client.is_v5 and self.chance(0.5) else ()
        )
        return Subscribe(number, tuple(wanted), properties) if wanted else None

    def subscription(self, client, filter):
        qos = self.random.randint(0, 2)
        if not client.is_v5:
            return Subscription(filter, qos)
        # Mosquitto keeps No Local and Retain As Published when a subscription is replaced.
        options = client.subscriptions.get(filter) or Subscription(
            filter, qos, self.chance(0.2), self.chance(0.4)
        )
        # Mosquitto does not apply No Local to retained messages.
        handling = 2 if options.no_local else self.random.choice((0, 0, 1, 2))
        return replace(options, qos=qos, retain_handling=handling)

    def unsubscribe(self, client, filters):
        held = [filter for filter in filters if filter in client.subscriptions]
        filter = self.random.choice(held if held and self.chance(0.8) else filters)
        client.subscriptions.pop(filter, None)
        return Unsubscribe(next(self.numbers), (filter,))
