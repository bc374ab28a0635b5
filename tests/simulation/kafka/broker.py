"""The cluster's state, and the network between it and each process."""

from collections import defaultdict
from dataclasses import dataclass

from tests.simulation.kafka.groups import Group
from tests.simulation.kafka.log import Topic
from tests.simulation.kafka.transactions import TransactionalId
from tests.simulation.machine.scheduler import scheduler


@dataclass
class Speed:
    """What work costs, in seconds. Without it, a scan or a thousand transactions would stall nobody."""

    latency: float = 0.002
    """Of a request or an answer, on average. A transaction needs about a dozen in series."""
    per_record: float = 20e-6
    """For the thread that consumes it."""
    fetch_bytes: int = 50 << 20
    """The most that a broker sends of one partition at once, whatever the consumer allows."""


class Link:
    """One process's network path to Kafka."""

    def __init__(self):
        self.stalls = self.resets = 0
        """A stall holds traffic back, and delivers it even for a client that has gone. A reset loses it."""
        self.write_delays = {}
        """By topic, further seconds on the way to its leaders."""
        self.clients = []
        self.held = []

    @property
    def is_refusing(self):
        return bool(self.resets or broker.is_down)

    @property
    def is_up(self):
        return not (self.stalls or self.resets or broker.is_down or broker.is_frozen)

    def release(self):
        """Call it when the link may be up again."""
        held, self.held = self.held, []
        for transmit, arguments in held:
            transmit(*arguments)


class Broker:
    """Any number of brokers that fail together."""

    def __init__(self):
        self.reset()

    def reset(self):
        """Begin with an empty cluster."""
        self.speed = Speed()
        self.topics = {}
        self.groups = defaultdict(lambda: Group(self))
        self.transactional_ids = defaultdict(lambda: TransactionalId(self.latency))
        self.links = defaultdict(Link)
        """By the name of a process, so that a restarted one has the same."""
        self.is_down = self.is_frozen = False

    def latency(self):
        """One request in a hundred takes far longer."""
        draw = scheduler.random.random()
        return self.speed.latency * (0.25 + 1.25 * draw if draw > 0.01 else 15)

    def create_topic(self, name, partitions, settings):
        self.topics[name] = Topic(name, f"{scheduler.random.getrandbits(88):022x}", partitions, settings)

    def partition(self, topic, number):
        """None if there is no such partition."""
        partitions = self.topics[topic].partitions if topic in self.topics else ()
        return partitions[number] if 0 <= number < len(partitions) else None

    def recover(self):
        """End a crash or a freeze."""
        for group in self.groups.values() if self.is_down else ():
            group.reload()
        self.is_down = self.is_frozen = False
        for link in self.links.values():
            link.release()


broker = Broker()
