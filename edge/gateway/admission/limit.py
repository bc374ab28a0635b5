"""How many connects a node has in progress, from the time that they take. Pure.

A few connects at a time take the *base* time, which is mostly round trips to Kafka, or a password check. More
of them share those round trips and cost less each, until the node or the session owners are busy; from then on they
only take longer. So the limit is scaled to keep a connect somewhat above the base time. Many edges that overload one
coordinator all see its delay, and all back off. The limit also falls if connects delay the event loop, because each
message of a connected client needs several of its iterations, and if clients leave before their CONNACK.

The limit counts ordinary connects, which bring a SUBSCRIBE and a publish. While clients bring more, fewer fit into it.
"""

from statistics import median

from sluicemq.kafka_config.timeouts import RoundTrip

INITIAL = 32
"""The limit after a quiet time. So many password checks take under a second."""
LOWEST = 8
"""With so few in progress, connects take the base time."""
HIGHEST = 1_000
"""As many as may wait for a password check."""

_QUEUEING = 0.4  # seconds that a connect may take beyond the base time; connected clients feel a part of it
# Fewer connects than this make small batches, whose overhead is most of their time. Lowering the limit would not
# shorten it, and only lower the rate. So they may take longer.
_SMALL_LIMIT, _QUEUEING_IF_SMALL = 64, 1.0
# The queueing shrinks while more than this share of the clients leave before their CONNACK, and recovers otherwise.
_LEAVING_SHARE, _LEAST_TOLERANCE = 0.1, 0.1
_LOOP_DELAY = 0.1  # seconds; the longest in a round
_BASE_FACTOR = 1.5  # the base time varies, and a distant Kafka needs room to raise the limit quickly
# More is taken for other nodes' load. Without this bound, nodes would keep outbidding each other.
_LONGEST_BASE, _MOST_ROUND_TRIPS = 1.0, 20
_FEWEST_ROUND_TRIPS = 7  # of a connect; Kafka can slow down after the base time was measured
_LARGEST_STEP = 2.0  # factor by which one round changes the limit
_ROUND = 1.0  # seconds after which a round ends with the samples that it has
_QUIET = 5.0  # seconds without a connect; the next storm may be of a more expensive kind
_ORDINARY_PACKETS, _MOST_PACKETS = 2, 32  # that follow a CONNACK at once; more are traffic
_HOLD_FACTOR = 3.0  # times the longer target


class ConnectLimit:
    """Adjusted once per round. A round measures only connects that began under its limit."""

    def __init__(self, round_trip: RoundTrip) -> None:
        self._round_trip = round_trip
        self.value = INITIAL
        self._base = 0.0
        self._tolerance = 1.0
        """The part of the queueing that the clients have the patience for."""
        self._samples: list[float] = []
        self._peak = 0
        self._left = 0
        self._loop_delay = 0.0
        self._round_began_at = self._active_at = 0.0
        self._packets: dict[int, int] = {}
        """For the latest clients, the most packets that each has had waiting."""
        self._weight = 1.0
        self._weighed_at = 0.0

    @property
    def places(self) -> int:
        """How many connects of the present kind may be in progress."""
        return max(round(self.value / self._weight), min(self.value, LOWEST))

    @property
    def target(self) -> float:
        """Seconds that the median connect should take."""
        queueing = _QUEUEING if self.value > _SMALL_LIMIT else _QUEUEING_IF_SMALL
        return self._without_queueing + self._tolerance * queueing

    @property
    def longest_hold(self) -> float:
        """Seconds after which a connect counts as stuck, for example behind a lost node, and makes room for others."""
        return _HOLD_FACTOR * (self._without_queueing + _QUEUEING_IF_SMALL)

    @property
    def _without_queueing(self) -> float:
        return _BASE_FACTOR * max(self._base, self._round_trip.limit(0, _FEWEST_ROUND_TRIPS))

    def began(self, in_progress: int, now: float) -> None:
        """A connect has begun; `in_progress` includes it."""
        if in_progress == 1 and now - self._active_at > _QUIET:
            self._tolerance = 1.0
            self._begin_round(INITIAL, now)
        if now - self._weighed_at > _QUIET:
            self._packets = {}
            self._weight = 1.0
        self._peak = max(self._peak, round(in_progress * self._weight))
        self._active_at = now

    def packets_waiting(self, client: int, count: int, now: float) -> None:
        """So many of a new client's packets wait for their answers."""
        if min(count, _MOST_PACKETS) <= self._packets.get(client, 0):
            return
        self._packets[client] = min(count, _MOST_PACKETS)
        self._weighed_at = now
        if len(self._packets) > LOWEST:
            del self._packets[next(iter(self._packets))]
            self._weight = max(median(self._packets.values()) / _ORDINARY_PACKETS, 1.0)

    def finished(self, began_at: float, now: float, *, has_left: bool) -> None:
        """A connect has been answered, or is stuck. `has_left` if its client no longer waits for the answer."""
        self._active_at = now
        if began_at < self._round_began_at:
            return
        self._samples.append(now - began_at)
        if has_left:
            self._left += 1
        if len(self._samples) >= self.places // 2 or now - self._round_began_at >= _ROUND:
            change = max(1 + _LEAVING_SHARE - self._left / len(self._samples), 1 / _LARGEST_STEP)
            self._tolerance = min(max(self._tolerance * change, _LEAST_TOLERANCE), 1.0)
            self._begin_round(self._next_value(median(self._samples)), now)

    def loop_delayed(self, seconds: float) -> None:
        """A timer has run this late."""
        self._loop_delay = max(self._loop_delay, seconds)

    def _next_value(self, seconds: float) -> int:
        if self._peak <= LOWEST or self.value == LOWEST or seconds < self._base:
            self._base = min(seconds, self._round_trip.limit(_LONGEST_BASE, _MOST_ROUND_TRIPS))
        by_duration = self.value * self.target / max(seconds, 1e-3)
        # Not below a small limit: the delay then has other causes, and connects must still progress.
        by_loop_delay = max(self.value * _LOOP_DELAY / max(self._loop_delay, 1e-3), _SMALL_LIMIT)
        proven = max(_LARGEST_STEP * self._peak, INITIAL)  # a limit that is not reached says nothing
        wanted = min(by_duration, by_loop_delay, proven, self.value * _LARGEST_STEP, HIGHEST)
        return round(max(wanted, self.value / _LARGEST_STEP, LOWEST))

    def _begin_round(self, value: int, now: float) -> None:
        self.value = value
        self._round_began_at = now
        self._samples = []
        self._peak = 0
        self._left = 0
        self._loop_delay = 0.0
