"""A connected publisher and subscriber in a process of their own, so that the fleet's generator cannot delay them.

The process prints a line once both are in. It answers each line of its input with an `Experience` as JSON, and
ends with its input.
"""

import asyncio
import json
import sys
import time
from collections import deque
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass, field, replace

import uvloop

from bench.fleet.links import Listeners
from bench.fleet.retrying import Attempts, Retries, RetryingClient
from bench.fleet.waiting import until
from bench.load import packets
from bench.load.process import ROOT, LoadError
from bench.statistics import percentile

CLIENT_IDS = ("bystander-publisher", "bystander-subscriber")
_PERSISTENT = "persistent-"
"""The prefix of the client ids and topics of a pair with persistent sessions."""
_MESSAGES_A_SECOND = 10
_KEEP_ALIVE = 10
_TOPIC, _WILL_TOPIC = "bystander/messages", "bystander/will"
_SECONDS_TO_ANSWER = 90.0


@dataclass(frozen=True)
class Experience:
    """What the pair felt in a period. Times are seconds; whatever is outstanding counts with its age."""

    messages: int
    outstanding_messages: int
    p50: float
    p99: float
    longest: float
    pings: int
    outstanding_pings: int
    longest_ping: float
    late_pings: int
    """Not answered within the keep-alive, after which a real client closes its connection."""
    lost_connections: int
    wills: int


@dataclass
class _Period:
    """What has happened since the last report."""

    sent_at: dict[bytes, float] = field(default_factory=dict)
    """The send times of the outstanding messages, by payload."""
    latencies: list[float] = field(default_factory=list)
    ping_seconds: list[float] = field(default_factory=list)
    lost_connections: int = 0
    wills: int = 0


class _Member(RetryingClient):
    def __init__(self, pair: _Pair, client_id: str, listeners: Listeners, *filters: str) -> None:
        super().__init__(pair.prefix + client_id, listeners, Retries(pause=(0.2, 0.5)), Attempts())
        self.is_ready = False
        self.pinged_at = deque[float]()
        self._pair = pair
        self._filters = [pair.prefix + filter for filter in filters]

    def ping(self) -> None:
        if self.is_connected:
            self.pinged_at.append(time.monotonic())
            self.send(packets.PINGREQ)

    def publish(self, payload: bytes) -> None:
        self.send(packets.publish(self._pair.prefix + _TOPIC, payload, self._next_packet_id()))

    def _connect_packet(self) -> bytes:
        will = (self._pair.prefix + _WILL_TOPIC, b"gone")
        return packets.connect(
            self.client_id, _KEEP_ALIVE, clean=not self._pair.prefix, will=will, login=self._login
        )

    def _connected(self) -> None:
        if self._filters:
            self.send(packets.subscribe(*self._filters))
        else:
            self.is_ready = True

    def _disconnected(self) -> None:
        self.is_ready = False
        self.pinged_at.clear()
        self._pair.connection_lost()

    def _message_received(self, topic: bytes, payload: bytes) -> None:
        period = self._pair.period
        if topic.endswith(_WILL_TOPIC.encode()):
            period.wills += 1
        elif (sent_at := period.sent_at.pop(payload, None)) is not None:
            period.latencies.append(time.monotonic() - sent_at)

    def _answer_received(self, kind: int, packet_id: int) -> None:  # noqa: ARG002 - the kind suffices
        if kind == packets.SUBACK:
            self.is_ready = True
        elif kind == packets.PINGRESP:
            self._pair.period.ping_seconds.append(time.monotonic() - self.pinged_at.popleft())


class _Pair:
    def __init__(self, listeners: Listeners, prefix: str) -> None:
        self.prefix = prefix
        self.period = _Period()
        self.members = (
            _Member(self, CLIENT_IDS[0], listeners),
            _Member(self, CLIENT_IDS[1], listeners, _TOPIC, _WILL_TOPIC),
        )

    def is_ready(self) -> bool:
        return all(member.is_ready for member in self.members)

    def connection_lost(self) -> None:
        """Clean sessions owe no message across a reconnect, so the outstanding ones end here."""
        period, now = self.period, time.monotonic()
        period.lost_connections += 1
        period.latencies += [now - at for at in period.sent_at.values()]
        period.sent_at.clear()

    async def keep_sending(self) -> None:
        tick = 0
        while True:
            tick += 1
            if self.is_ready():
                self.period.sent_at[b"%d" % tick] = time.monotonic()
                self.members[0].publish(b"%d" % tick)
            if tick % _MESSAGES_A_SECOND == 0:
                for member in self.members:
                    member.ping()
            await asyncio.sleep(1 / _MESSAGES_A_SECOND)

    def end_period(self) -> Experience:
        period, self.period, now = self.period, _Period(), time.monotonic()
        latencies = period.latencies + [now - at for at in period.sent_at.values()]
        unanswered = [now - at for member in self.members for at in member.pinged_at]
        pings = period.ping_seconds + unanswered
        p50, p99, longest = (percentile(latencies or [0.0], percent) for percent in (50, 99, 100))
        return Experience(
            messages=len(latencies),
            outstanding_messages=len(period.sent_at),
            p50=p50,
            p99=p99,
            longest=longest,
            pings=len(pings),
            outstanding_pings=len(unanswered),
            longest_ping=max(pings, default=0.0),
            late_pings=sum(seconds > _KEEP_ALIVE for seconds in pings),
            lost_connections=period.lost_connections,
            wills=period.wills,
        )


class Bystander:
    """The parent's end of the process."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self._process = process

    async def experience(self) -> Experience:
        """What the pair has felt since the last call; raises `LoadError` if its process does not answer."""
        assert self._process.stdin is not None  # noqa: S101 - PIPE was asked for
        self._process.stdin.write(b"\n")
        return Experience(**json.loads(await _line_of(self._process)))


@asynccontextmanager
async def running_bystander(listeners: Listeners, *, is_persistent: bool = False) -> AsyncIterator[Bystander]:
    """Keep the pair on the first node for the duration of a block; raises `LoadError` if it does not get in."""
    argument = json.dumps(asdict(replace(listeners, ports=listeners.ports[:1])))
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(
        sys.executable,
        "-m",
        __name__,
        argument,
        _PERSISTENT if is_persistent else "",
        stdin=pipe,
        stdout=pipe,
        cwd=ROOT,
    )
    try:
        await _line_of(process)
        yield Bystander(process)
    finally:
        if process.returncode is None:
            process.kill()
        await process.communicate(b"")


async def _line_of(process: asyncio.subprocess.Process) -> bytes:
    assert process.stdout is not None  # noqa: S101 - PIPE was asked for
    try:
        line = await asyncio.wait_for(process.stdout.readline(), _SECONDS_TO_ANSWER)
    except TimeoutError:
        line = b""
    if not line:
        raise LoadError("the bystander did not connect, or its process ended: see the broker's logs")
    return line


async def _serve(listeners: Listeners, prefix: str) -> None:
    pair = _Pair(listeners, prefix)
    for member in pair.members:
        member.start()
    sending = asyncio.create_task(pair.keep_sending())
    if await until(pair.is_ready, _SECONDS_TO_ANSWER):
        print("ready", flush=True)  # noqa: T201 - to the parent
        while await asyncio.to_thread(sys.stdin.readline):
            print(json.dumps(asdict(pair.end_period())), flush=True)  # noqa: T201 - to the parent
    sending.cancel()


if __name__ == "__main__":
    uvloop.run(_serve(Listeners(**json.loads(sys.argv[1])), sys.argv[2]))
