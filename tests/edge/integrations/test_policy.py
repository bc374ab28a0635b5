"""I20 and the refusal policy, against a remote that misbehaves with every reason code and HTTP status."""

import asyncio
from collections import defaultdict
from http import HTTPStatus
from itertools import pairwise

import pytest

from edge.mqtt.protocol import PacketType
from edge.mqtt.reason_codes import ALLOWED_CODES, FAILURE
from tests.edge.integrations.simulation import CLOSED, REFUSED, TIMEOUT, WINDOW, simulate
from tests.edge.integrations.stand_in import Answer
from tests.seeds import seeds

PUBACK, DISCONNECT, CONNACK, SUBACK = (
    PacketType.PUBACK,
    PacketType.DISCONNECT,
    PacketType.CONNACK,
    PacketType.SUBACK,
)
CLOSE = Answer(DISCONNECT)


def answers(kind, codes=None):
    return [Answer(kind, code) for code in sorted(codes or ALLOWED_CODES[kind]) if code >= FAILURE]


# As docs/integrations.md lists them.
OF_MESSAGE = [*answers(PUBACK, {0x90, 0x99}), *answers(DISCONNECT, {0x90, 0x95, 0x99}), 400, 409, 413, 422]
UNCLEAR = [
    *answers(PUBACK, {0x80, 0x83, 0x87, 0x97}),
    *answers(DISCONNECT, {0x80, 0x81, 0x82, 0x83, 0x87, 0x97, 0x9A}),
    CLOSE,
]
HTTP_TARGET = [402, 407, 408, 421, 425, 426, 429, 503, 505, 511, REFUSED]
STATUSES = [int(status) for status in HTTPStatus if status >= 300]

MQTT_OUTAGES = [
    answer for kind in (CONNACK, PUBACK, DISCONNECT) for answer in answers(kind) if answer not in OF_MESSAGE
]
MQTT_REFUSALS = [answer for answer in (*OF_MESSAGE, *UNCLEAR) if isinstance(answer, Answer)]
HTTP_OUTAGES = [answer for answer in (*STATUSES, REFUSED, CLOSED, TIMEOUT) if answer not in OF_MESSAGE]
HTTP_REFUSALS = [answer for answer in (*STATUSES, CLOSED) if answer not in HTTP_TARGET]
FILTER_REFUSALS = [*answers(SUBACK), *answers(DISCONNECT, {0x87, 0x8F, 0x9E, 0xA2}), CLOSE]


class Traffic:
    """Numbered messages from one broker to the other. A payload that begins with "bad" is refused."""

    def __init__(self, world, source, target, tree):
        self._world, self._source, self._target, self._tree = world, source, target, tree
        self.sent = {}
        source.on_released = self._check_release

    def send(self, level, count=1, is_bad=False):
        for _ in range(count):
            payload = f"{'bad' if is_bad else 'good'} {self._tree} {len(self.sent)}".encode()
            self.sent[payload] = f"{self._tree}/{level}"
            self._source.add(self.sent[payload], payload)

    @property
    def diverted(self):
        return {letter["payload"].encode() for letter in self._world.dead_letters} & self.sent.keys()

    def missing(self, wanted=None):
        arrived = {message.payload for message in self._target.received}
        return [
            message
            for message in wanted or self.sent
            if message.startswith(b"good") and message not in arrived
        ]

    def check_order(self, may_overtake=False):
        """A message may be repeated, and then those after it are too."""
        by_topic = defaultdict(list)
        for message in self._target.received:
            if message.payload in self.sent:
                by_topic[message.topic].append(int(message.payload.split()[-1]))
        for numbers in by_topic.values():
            assert list(dict.fromkeys(reversed(numbers))) == sorted(set(numbers), reverse=True)
            assert may_overtake or list(dict.fromkeys(numbers)) == sorted(set(numbers))

    def _check_release(self, packet):
        assert any(message.payload == packet.payload for message in reversed(self._target.received)) or (
            packet.payload in self.diverted
        )


def refusing(answer):
    return lambda packet: answer if packet.payload.startswith(b"bad") else None


async def outage(world, answer, seconds):
    before = world.answer
    if isinstance(answer, Answer) and answer.kind is CONNACK:
        world.remote.on_connect = lambda _: answer
        world.remote.disconnect()
    else:
        world.answer = lambda _: answer
    await asyncio.sleep(seconds)
    world.answer, world.remote.on_connect = before, lambda _: None


@pytest.mark.parametrize("seed", seeds(len(MQTT_OUTAGES) // 2 + 1))
@pytest.mark.parametrize("kind", ["5", "3.1.1", "webhook"])
def test_only_what_is_refused_is_affected(monkeypatch, kind, seed):
    """The seeds together use every answer, both for an outage and for single messages."""
    outages, refusals = (HTTP_OUTAGES, HTTP_REFUSALS) if kind == "webhook" else (MQTT_OUTAGES, MQTT_REFUSALS)
    assert len(outages) <= len(MQTT_OUTAGES) + 2 >= len(refusals)
    used = [[listed[(2 * seed + turn) % len(listed)] for turn in (0, 1)] for listed in (outages, refusals)]

    async def scenario(world):
        random, is_bridge = world.random, kind != "webhook"
        out = Traffic(world, world.local, world.remote, "out")
        back = Traffic(world, world.remote, world.local, "in")
        world.local.on_publish = refusing(Answer(PUBACK, 0x97))

        async def steady():
            while True:
                out.send(random.randrange(4))
                back.send(random.randrange(2), is_bridge)
                await asyncio.sleep(random.uniform(0, 4))

        async def flows_again():
            so_far = list(out.sent), list(back.sent)
            await world.within(60, lambda: not out.missing(so_far[0]) and not back.missing(so_far[1]))

        await world.start(kind, **({} if is_bridge else {"batch_size": random.choice([1, 16])}))
        sending = asyncio.create_task(steady())
        for failure, refusal in zip(*used, strict=True):
            await asyncio.sleep(random.uniform(1, 10))
            await outage(world, failure, random.choice([2, 5, 40, 200]) * random.uniform(1, 1.2))
            await flows_again()

            world.answer = refusing(refusal)
            out.send(0, is_bad=True)
            back.send(0, is_bridge, is_bad=True)
            out.send("refused", random.choice([0, 3, 3 * WINDOW]), is_bad=True)
            for _ in range(2 * WINDOW):
                out.send(random.randrange(4))
            await flows_again()
            await world.within(
                60,
                lambda: not any(message.payload.startswith(b"bad") for message in world.local.queue.values()),
            )
            assert any("'out/0'" in refusal.name for refusal in world.stats.record("w", 1).refused)

            out.send(1, WINDOW)
            await asyncio.sleep(random.choice([0, 0.003]))
            await world.restart_worker()
        sending.cancel()
        await flows_again()
        await world.within(60, lambda: not world.local.queue and not world.remote.queue)
        for traffic in out, back:
            assert traffic.diverted == {message for message in traffic.sent if message.startswith(b"bad")}
        # Messages that are already in flight pass one that a PUBACK refuses.
        out.check_order(may_overtake=any(getattr(message, "kind", None) is PUBACK for message in used[0]))
        back.check_order()

    simulate(monkeypatch, seed, scenario)


CASES = [("webhook", 500), ("webhook", 404), ("3.1.1", CLOSE), ("5", Answer(PUBACK, 0x97))]


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "answer"), [*CASES, ("webhook", 400)])
@pytest.mark.parametrize(
    "messages",
    [
        [("a", 1, True), ("a", 3 * WINDOW, False)],
        [("a", 2, True), ("a", 3, False)],
        [("a", 10 * WINDOW, True), ("b", 1, False)],
        [("a", 1, True), ("b", 1, False)],
        [(level, 1, is_bad) for level in "abcdefgh" for is_bad in (True, False)],
    ],
    ids=["one topic", "two in a row", "behind many windows", "one other", "every topic"],
)
def test_the_rest_flows_without_further_traffic(monkeypatch, kind, answer, messages):
    async def scenario(world):
        out, world.answer = Traffic(world, world.local, world.remote, "out"), refusing(answer)
        for entry in messages:
            out.send(*entry)
        await world.start(kind)
        await world.within(60, lambda: not out.missing())
        await world.within(60, lambda: out.diverted)
        out.check_order()

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "answer"), [*CASES, ("5", Answer(PUBACK, 0x87))])
def test_a_long_outage_diverts_nothing_and_is_retried_gently(monkeypatch, kind, answer):
    async def scenario(world):
        out, attempts = Traffic(world, world.local, world.remote, "out"), []
        for number in range(5 * WINDOW):
            out.send(number % 50)
        world.answer = lambda _: attempts.append(world.loop.time()) or answer
        await world.start(kind)
        await asyncio.sleep(1_800)
        assert (world.stats.state, out.diverted) == ("retrying", set())
        assert 40 < sum(at > 1_200 for at in attempts) < 3 * 600
        world.answer = lambda _: None
        await world.within(60, lambda: not world.local.queue and world.stats.state == "running")
        assert not out.missing()

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "answer"), CASES)
def test_the_backlog_of_a_refused_topic_is_diverted_once_others_have_passed(monkeypatch, kind, answer):
    async def scenario(world):
        out, world.answer = Traffic(world, world.local, world.remote, "out"), refusing(answer)
        out.send("a", 5 * WINDOW, is_bad=True)
        out.send("b", 5)
        await world.start(kind)
        await world.within(120, lambda: not world.local.queue)
        assert [letter["payload"].encode() for letter in world.dead_letters] == list(out.sent)[:-5]

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
def test_a_success_proves_nothing_about_a_message_that_first_fails_later(monkeypatch):
    """One bad message and then an outage would look the same, so the backlog waits for further successes."""

    async def scenario(world):
        out, world.answer = Traffic(world, world.local, world.remote, "out"), refusing(500)
        out.send("a", is_bad=True)
        out.send("b", 5)
        out.send("a", 5 * WINDOW, is_bad=True)
        await world.start("webhook")
        await asyncio.sleep(300)
        assert (len(out.diverted), out.missing(), world.stats.state) == (1, [], "retrying")
        out.send("b", 5)
        await world.within(120, lambda: not world.local.queue)
        assert out.diverted == {message for message in out.sent if message.startswith(b"bad")}
        assert not out.missing()

    simulate(monkeypatch, 0, scenario)


OF_CONTENT = [("webhook", 400), ("5", Answer(PUBACK, 0x99)), ("5", Answer(DISCONNECT, 0x99))]


@pytest.mark.integration
@pytest.mark.parametrize(("topics", "lucky"), [(1, 3), (1, 5), (10, None)])
@pytest.mark.parametrize(("kind", "answer"), [*CASES[1:], *OF_CONTENT, ("5", Answer(PUBACK, 0x87))])
def test_many_refusals_without_a_success_are_an_outage(monkeypatch, kind, answer, topics, lucky):
    """Whatever the answer blames, and although the target accepts one `lucky` message."""

    async def scenario(world):
        out, seen = Traffic(world, world.local, world.remote, "out"), set()

        def failing(packet):
            is_new = packet.payload not in seen
            seen.add(packet.payload)
            return None if is_new and len(seen) == lucky else answer

        world.answer = failing
        await world.start(kind)
        for number in range(130):
            out.send(number % topics)
            await asyncio.sleep(2)
        assert len(out.diverted) <= 16
        assert world.stats.state == "retrying"
        world.answer = lambda _: None
        await world.within(60, lambda: not world.local.queue)
        assert set(out.missing()) <= out.diverted

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize(("count", "seconds"), [(WINDOW - 1, 120), (WINDOW + 10, 600)])
@pytest.mark.parametrize(("kind", "answer"), OF_CONTENT[:2])
def test_a_run_of_invalid_messages_does_not_block_the_only_topic(monkeypatch, kind, answer, count, seconds):
    async def scenario(world):
        out, world.answer = Traffic(world, world.local, world.remote, "out"), refusing(answer)
        out.send("a", count, is_bad=True)
        out.send("a", 3)
        await world.start(kind)
        await world.within(seconds, lambda: not world.local.queue)
        assert (out.missing(), len(out.diverted)) == ([], count)
        assert len(world.dead_letters) <= count + 1  # one can repeat after looking ahead
        out.check_order(may_overtake=True)

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize("share", [0.1, 0.5, 0.9])
@pytest.mark.parametrize(("kind", "answer"), [("webhook", 500), ("5", Answer(PUBACK, 0x97))])
def test_random_failures_divert_nothing(monkeypatch, kind, answer, share):
    async def scenario(world):
        out = Traffic(world, world.local, world.remote, "out")
        world.answer = lambda _: answer if world.random.random() < share else None
        for number in range(3 * WINDOW):
            out.send(number % 20)
        await world.start(kind)
        await world.within(3_600, lambda: not world.local.queue)
        assert not out.diverted

    simulate(monkeypatch, 0, scenario)


@pytest.mark.parametrize("settings", [{}, {"max_disconnects": 1}])
def test_a_message_is_not_blamed_for_one_at_qos_0_or_for_a_filter(monkeypatch, settings):
    async def scenario(world):
        out, world.answer = (
            Traffic(world, world.local, world.remote, "out"),
            refusing(Answer(DISCONNECT, 0x99)),
        )
        world.remote.has_session, world.remote.on_filter = True, lambda _: CLOSE
        await world.start("5", **settings)
        for _ in range(20):
            world.local.add("out/a", b"bad", qos=0)
            out.send("a")
            await asyncio.sleep(world.random.choice([0, 1, 5]))
        await world.within(60, lambda: not world.local.queue)
        assert (out.missing(), out.diverted) == ([], set())

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize("answer", FILTER_REFUSALS, ids=str)
def test_a_refused_filter_is_named_and_tried_again(monkeypatch, answer):
    async def scenario(world):
        topics = [
            {"filter": "out/#"},
            *({"filter": f"in/{number}", "direction": "in"} for number in range(20)),
        ]
        world.remote.on_subscribe = lambda packet: CLOSE if len(packet.subscriptions) > 8 else None
        world.remote.on_filter = lambda filter: answer if filter in ("in/3", "in/17") else None
        out = Traffic(world, world.local, world.remote, "out")
        await world.start("5", topics=topics)
        out.send("a")
        await world.within(60, lambda: len(world.remote.filters) == 18 and not out.missing())
        await world.within(60, lambda: len(world.stats.record("w", 1).refused) == 2)
        assert {refusal.name for refusal in world.stats.record("w", 1).refused} == {
            "filter 'in/3'",
            "filter 'in/17'",
        }
        world.remote.on_filter = lambda _: None
        await world.within(
            60, lambda: len(world.remote.filters) == 20 and not world.stats.record("w", 1).refused
        )

    simulate(monkeypatch, 0, scenario)


def test_a_local_refusal_keeps_both_connections(monkeypatch):
    async def scenario(world):
        out, back = (
            Traffic(world, world.local, world.remote, "out"),
            Traffic(world, world.remote, world.local, "in"),
        )
        world.local.on_publish = refusing(Answer(PUBACK, 0x97))
        for level in range(50):  # more than the remote broker's window
            back.send(level, is_bad=True)
        back.send("other")
        await world.start("5")
        out.send("a", 5 * WINDOW)
        await world.within(2, lambda: not out.missing())
        await world.within(60, lambda: not world.remote.queue)
        assert (len(world.local.connects), len(world.remote.connects), len(back.diverted)) == (1, 1, 50)
        assert {letter["direction"] for letter in world.dead_letters} == {"in"}

    simulate(monkeypatch, 0, scenario)


@pytest.mark.integration
@pytest.mark.parametrize(("kind", "settings"), [("5", {}), ("webhook", {}), ("webhook", {"batch_size": 5})])
def test_a_backlog_leaves_at_the_highest_rate(monkeypatch, kind, settings):
    async def scenario(world):
        out, times = Traffic(world, world.local, world.remote, "out"), []
        world.answer = lambda _: times.append(world.loop.time())
        for number in range(200):
            out.send(number % 10)
        await world.start(kind, max_rate=20, **settings)
        await world.within(11, lambda: not out.missing())
        assert all(later - earlier >= 0.94 for earlier, later in pairwise(times[::20]))

    simulate(monkeypatch, 0, scenario)


def test_a_lost_session_is_reported(monkeypatch):
    async def scenario(world):
        await world.start("webhook")
        await world.within(5, lambda: world.stats.state == "running")
        world.local.has_session = False
        world.local.disconnect()
        await world.within(5, lambda: "SluiceMQ has lost the session" in (world.stats.last_error or ""))

    simulate(monkeypatch, 0, scenario)
