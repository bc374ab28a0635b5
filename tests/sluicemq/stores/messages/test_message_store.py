"""The message store on each kind of database: numbers by topic, ranges, and each message once."""

import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace

import pytest

from sluicemq.formats.errors import TopicError
from sluicemq.stores import StalePositionError, StoreUrlError
from sluicemq.stores.messages import ArrivedMessage, MessageRange, MessageStore, TopicPage
from tests.sluicemq.stores.servers import MARIADB, POSTGRESQL, StoreServer, running


@pytest.fixture(scope="module", params=["sqlite", POSTGRESQL, MARIADB])
def sql_server(request: pytest.FixtureRequest) -> Iterator[StoreServer]:
    with running(request.param) as server:
        yield server


@pytest.fixture
def url(sql_server: StoreServer) -> str:
    return str(sql_server.fresh()["url"])


@pytest.fixture
def store(url: str) -> Iterator[MessageStore]:
    with closing(MessageStore(url)) as store:
        yield store


def message(offset: int, topic: str = "a/b", at_ms: int | None = None) -> ArrivedMessage:
    headers = [("qos", b"1"), ("user-property:k\0", b"\xff"), ("empty", None)]
    return ArrivedMessage(offset, offset if at_ms is None else at_ms, topic, "c1", 1, headers, b"%d" % offset)


def offsets(store: MessageStore, filter: str, **wanted: int | bool | None) -> list[tuple[str, int, bytes]]:
    found = store.find(MessageRange(filter, **wanted))  # type: ignore[arg-type]
    return [(each.topic, each.offset, each.payload) for each in found]


def test_each_topic_counts_from_one(store: MessageStore) -> None:
    store.write(0, None, 10, [message(3), message(5, "a/c"), message(7)])
    store.write(0, 10, 20, [message(12), message(15, "a/c")])
    assert offsets(store, "a/b") == [("a/b", 1, b"3"), ("a/b", 2, b"7"), ("a/b", 3, b"12")]
    assert offsets(store, "a/+") == [
        ("a/b", 1, b"3"), ("a/c", 1, b"5"), ("a/b", 2, b"7"), ("a/b", 3, b"12"), ("a/c", 2, b"15"),
    ]  # fmt: skip
    assert store.positions([0, 1]) == {0: 20, 1: None}
    assert store.last_offset("a/b") == 3
    assert store.last_offset("a") == 0
    found = store.find(MessageRange("a/b"))[0]
    assert found.headers == [("qos", b"1"), ("user-property:k\0", b"\xff"), ("empty", b"")]
    assert (found.at_ms, found.qos, found.client_id, found.kafka) == (3, 1, "c1", (0, 3))


def test_a_write_from_a_stale_position_is_rejected(store: MessageStore) -> None:
    store.write(0, None, 5, [message(4)])
    for begins in (None, 0, 4):
        with pytest.raises(StalePositionError):
            store.write(0, begins, 9, [message(4), message(8)])
    assert offsets(store, "#") == [("a/b", 1, b"4")]
    store.write(0, 5, 9, [])
    assert store.positions([0]) == {0: 9}


def test_ranges(store: MessageStore) -> None:
    store.write(0, None, 100, [message(offset, f"t/{offset % 2}", offset * 10) for offset in range(100)])
    assert [offset for _, offset, _ in offsets(store, "t/1", from_offset=10, to_offset=13)] == [10, 11, 12]
    assert [payload for *_, payload in offsets(store, "t/#", from_ms=200, to_ms=230)] == [b"20", b"21", b"22"]
    assert [payload for *_, payload in offsets(store, "t/#", limit=2)] == [b"0", b"1"]
    assert [payload for *_, payload in offsets(store, "t/#", limit=2, newest=True)] == [b"98", b"99"]
    assert [offset for _, offset, _ in offsets(store, "t/0", limit=2, newest=True)] == [49, 50]
    assert offsets(store, "none") == offsets(store, "t/0", from_ms=5_000) == []


def test_many_topics_of_a_filter(store: MessageStore) -> None:
    store.write(0, None, 1_200, [message(offset, f"fleet_%/{offset}/x") for offset in range(1_200)])
    found = offsets(store, "fleet_%/+/x", limit=2_000)
    assert [payload for *_, payload in found] == [b"%d" % offset for offset in range(1_200)]
    assert offsets(store, "fleet_%/7/#") == [("fleet_%/7/x", 1, b"7")]


def test_similar_topics_are_distinct(store: MessageStore) -> None:
    long = "".join(chr(0x4E00 + number * 7919 % 20_000) for number in range(21_000))
    topics = ["a/b", "A/b", "a/b ", "ä/b", "a/😀", "a/😁", "a/\\", f"{long}a", f"{long}A"]
    store.write(0, None, 100, [message(offset, topic) for offset, topic in enumerate(topics)])
    for offset, topic in enumerate(topics):
        assert offsets(store, topic) == offsets(store, f"{topic}/#") == [(topic, 1, b"%d" % offset)]


def test_large_values_are_stored_whole(store: MessageStore) -> None:
    payload, client_id, headers = bytes(range(256)) * 8_192, "😀" * 16_000, [("k", b"\xff" * 65_535)]
    store.write(0, None, 1, [ArrivedMessage(0, 0, "t", client_id, 1, headers, payload)])
    (found,) = store.find(MessageRange("t"))
    assert (found.payload, found.client_id, found.headers) == (payload, client_id, headers)


def test_leading_wildcards_do_not_match_dollar_topics(store: MessageStore) -> None:
    store.write(0, None, 2, [message(0, "$SYS/x"), message(1, "x")])
    assert offsets(store, "#") == [("x", 1, b"1")]
    assert offsets(store, "$SYS/#") == [("$SYS/x", 1, b"0")]
    with pytest.raises(TopicError):
        store.find(MessageRange("a/#/b"))


def test_a_backdated_message_is_kept_as_long_as_those_before_it(store: MessageStore) -> None:
    stamps = [100, 1 << 50, 150, 200, 1, 300]  # one gateway is ahead, and one behind
    store.write(0, None, 6, [message(offset, at_ms=at_ms) for offset, at_ms in enumerate(stamps)])
    store.write(1, None, 10, [message(9, "other", at_ms=100)])
    assert store.expire(200) == 3
    assert [each.at_ms for each in store.find(MessageRange("a/b"))] == [1 << 50, 200, 1, 300]
    assert store.expire(300) == 2


def test_offsets_continue_after_old_messages_are_deleted(store: MessageStore) -> None:
    store.write(0, None, 10, [message(offset) for offset in range(10)])
    assert store.drop_older(10) == 10
    store.write(0, 10, 11, [message(10)])
    assert offsets(store, "#") == [("a/b", 11, b"10")]


def test_concurrent_partitions_can_write_the_same_topics(url: str) -> None:
    """After Kafka partitions are added, an MQTT topic can continue in another partition."""

    def write(partition: int) -> None:
        with closing(MessageStore(url)) as store:
            begins = None
            for first in range(0, 200, 10):
                some = [message(offset, f"t/{offset * step % 3}") for offset in range(first, first + 10)]
                while True:
                    try:
                        store.write(partition, begins, first + 10, some)
                        break
                    except StalePositionError:  # both created the topic; retry as the sink does
                        assert store.positions([partition])[partition] == begins
                begins = first + 10

    step = 7
    threads = [threading.Thread(target=write, args=(partition,)) for partition in (0, 1)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(120)
    with closing(MessageStore(url)) as store:
        found = store.find(MessageRange("#", limit=1_000))
        assert len(found) == len({each.kafka for each in found}) == 400
        for topic in ("t/0", "t/1", "t/2"):
            numbers = [offset for _, offset, _ in offsets(store, topic, limit=1_000)]
            assert numbers == list(range(1, len(numbers) + 1))


@pytest.mark.parametrize("bad", ["redis://there", "sqlite://", "sqlite:////no/such/folder/x.db", "nonsense"])
def test_an_invalid_url_is_rejected(bad: str) -> None:
    with pytest.raises(StoreUrlError):
        MessageStore(bad)


@pytest.mark.parametrize("newest", [False, True])
def test_pages_cover_a_topic_despite_gaps_and_large_messages(store: MessageStore, newest: bool) -> None:
    messages = [replace(message(n, at_ms=n % 5), payload=bytes(n * n * 2)) for n in range(40)]
    store.write(0, None, 41, [*messages, message(40, "a/c")])
    store.drop_older(1)
    wanted, seen = MessageRange("a/b", limit=4, newest=newest), []
    while found := (page := store.page(wanted, 2_000)).messages:
        assert len(found) == 1 or (
            len(found) <= 4 and sum(len(message.payload) for message in found) <= 2_000
        )
        if newest:
            seen, wanted = found + seen, replace(wanted, to_offset=found[0].offset)
        else:
            seen, wanted = seen + found, replace(wanted, from_offset=found[-1].offset + 1)
    assert [message.offset for message in seen] == [n + 1 for n in range(40) if n % 5]
    assert page == TopicPage([], 2, 40)
    assert store.page(MessageRange("a/b", from_offset=(1 << 63) - 1), 1) == page
    assert store.page(MessageRange("unknown"), 1) == TopicPage([], None, None)


def test_topics_are_searched_literally_and_paged(store: MessageStore) -> None:
    def names(search, offset=0, limit=10):
        total, found = store.topics(search, offset, limit)
        return total, [message.topic for message in found]

    store.write(0, None, 4, [message(n, topic) for n, topic in enumerate(["c/X", "a/x", "b%", "d"])])
    assert names("", 1, 2) == (4, ["b%", "c/X"])
    assert names("/x") == (2, ["a/x", "c/X"])
    assert names("%") == (1, ["b%"])
    assert names("\0") == (0, [])
    assert names("", 1 << 70) == (4, [])
