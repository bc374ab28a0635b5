"""Spooled messages reach the cluster once, in order, and with their original time."""

import asyncio
import random
import shutil
from collections import deque

import pytest

from coordinator.intake.sources import Effects, Uplink
from coordinator.publishing.records import Prepared
from edge.gateway.spool.batches import Batch
from edge.gateway.spool.drain import Window
from sluicemq.contracts import wall_clock
from sluicemq.contracts.link.envelope import read_envelope
from sluicemq.contracts.link.leases import Committed, Heartbeat, Leave
from sluicemq.contracts.link.port import FENCED, Log, Result
from sluicemq.contracts.link.publishing import GetPublishEnds
from sluicemq.contracts.wall_clock import epoch_ms
from tests.seeds import seeds

HOUR_MS = 3_600_000


def kinds(site):
    return [read_envelope(record.headers()).kind for record in site.in_flight]


@pytest.mark.parametrize("seed", seeds(3))
async def test_once_and_in_order_through_restarts_lost_answers_and_late_requests(site, seed):
    chance, late = random.Random(seed), []
    site.join()
    for number in range(100):
        await site.publish(str(number))
        await asyncio.sleep(0)
        step = chance.choice(["restart", "rejoin", "commit", "lose the answer", "arrive late", "expire"])
        if step in ("restart", "rejoin"):
            cut = chance.randint(0, len(site.in_flight))
            site.in_flight, late = site.in_flight[:cut], late + site.in_flight[cut:]
            if step == "restart":
                await site.restart()
            site.join()
        elif step == "arrive late":
            site.in_flight += late
        elif step == "expire":
            site.state.lease_ms = 0
        else:
            site.commit(answers=step == "commit")
    site.join()
    assert await site.drain() == [str(number) for number in range(100)]


@pytest.mark.parametrize("is_restored", [True, False], ids=["restored", "wiped"])
async def test_a_replaced_folder_neither_repeats_nor_hides_messages(site, tmp_path, is_restored):
    await site.publish("a")
    shutil.copytree(site.folder, tmp_path / "backup")
    site.join()
    site.publish("b")
    await site.drain()
    await site.stop()
    shutil.rmtree(site.folder)
    if is_restored:
        shutil.copytree(tmp_path / "backup", site.folder)
    await site.restart()
    site.join()
    site.publish("c")
    assert await site.drain() == ["a", "b", "c"]


async def test_records_lost_from_the_uplink_go_to_the_next_coordinator(site):
    site.join()
    for topic in "abc":
        await site.publish(topic)
    await site.sent(3)
    del site.in_flight[1]
    site.commit()
    site.uplink.request(Heartbeat(), 2)
    assert await site.drain() == ["a", "b", "c"]


async def test_a_record_holds_many_messages_but_a_large_one_travels_alone(site):
    site.join()
    for topic in ["t"] * 1_200 + ["invalid/#"]:
        site.publish(topic)
    await site.publish("large", bytes(100_000))
    await site.sent()
    assert len(site.in_flight) == 3
    assert await site.drain() == ["t"] * 1_200 + ["large"]


async def test_a_record_that_was_applied_in_part_is_read_again(site):
    site.join()
    await asyncio.gather(*map(site.publish, "abc"))
    await site.sent()
    intake, [record] = Uplink("uplink", "edge", site.state, "gw", None), site.in_flight
    first = intake.read(record)[0]
    intake.apply(first, Prepared(first.content), Effects())
    assert intake.next_offset == record.offset()
    assert [intake.is_duplicate(entry) for entry in intake.read(record)] == [True, False, False]
    assert await site.drain() == ["b", "c"]


async def test_only_lease_requests_overtake_the_backlog(site):
    site.join()
    site.publish("a")
    site.uplink.request(GetPublishEnds(), 1)
    site.publish("b")
    site.uplink.request(Heartbeat(), 1)
    await site.sent(4)
    assert kinds(site) == ["Heartbeat", "spooled", "GetPublishEnds", "spooled"]
    assert len(site.commit().requests) == 2


async def test_leaving_reports_sessions_but_lets_no_message_overtake(site):
    site.join()
    site.publish("spooled")
    waiting = site.publish("waiting", exchange=1)
    site.uplink.append(Log.SESSION_EVENTS, b"c", b"", (), None, "other")
    site.uplink.request(Leave(), 1)
    assert kinds(site) == ["session", "Leave"]
    assert not waiting.done()


async def test_persistent_qos_2_holds_up_only_its_own_connection(site):
    site.join()
    waiting = [site.publish("a", exchange=1), site.publish("b")]
    await site.publish("c", connection="other")
    assert not any(publish.done() for publish in waiting)
    assert await site.drain() == ["a", "b", "c"]
    waiting += [site.publish("d", exchange=2), site.publish("e", connection="other"), site.publish("f")]
    site.uplink.close()
    assert await asyncio.gather(*waiting) == [Result(), Result(), FENCED, Result(), FENCED]


async def test_a_retained_publish_waits_for_the_cluster_only_while_that_keeps_up(site, monkeypatch):
    monkeypatch.setattr("edge.gateway.spool.spool._BEHIND", 600)
    assert await site.publish("offline", retain=True) == Result()
    site.join()
    online = site.publish("online", retain=True)
    await site.sent(2)
    assert not online.done()
    site.commit()
    assert online.done()
    cut_off = site.publish("cut off", retain=True)
    await site.sent()
    monkeypatch.setattr("edge.gateway.spool.spool._BEHIND", 0)
    assert await cut_off == Result()


async def test_it_waits_behind_an_old_backlog_that_is_being_forwarded(site, monkeypatch):
    monkeypatch.setattr("edge.gateway.spool.backlog.SpoolBacklog.age", 600)
    site.join()
    await site.publish("earlier")
    await site.sent()
    site.commit()
    value = site.publish("value", retain=True)
    await site.sent()
    assert not value.done()
    site.commit()
    assert value.done()


async def test_delayed_messages_are_not_spooled_while_their_quota_is_used_up(site):
    site.join()
    await site.publish("$delayed/5/a")
    site.uplink.committed(Committed({}, has_delay_room=False))
    site.publish("$delayed/5/b")
    assert site.spool.last == 1


@pytest.mark.parametrize(
    ("offset_ms", "restarts", "age_ms"),
    [(-HOUR_MS, True, HOUR_MS), (-HOUR_MS, False, 0), (HOUR_MS, True, 0)],
    ids=["an hour ago", "the clock was corrected", "from the future"],
)
async def test_a_message_keeps_its_time_and_expiry(site, monkeypatch, offset_ms, restarts, age_ms):
    monkeypatch.setattr("edge.gateway.spool.backlog.epoch_ms", lambda: epoch_ms() + offset_ms)
    await site.publish("plain")
    await site.publish("expiring", headers=[("message-expiry", b"60"), ("published-at", b"1")])
    monkeypatch.undo()
    if restarts:
        await site.restart()
    assert site.gauge("oldest_age_seconds") == pytest.approx(age_ms / 1_000, abs=60)
    site.join()
    await site.drain()
    at_ms = pytest.approx(epoch_ms() - age_ms, abs=60_000)
    found = [
        (message.properties.published_at_ms, message.properties.message_expiry) for message in site.published
    ]
    assert found == [(at_ms, None), (at_ms, 60)]


@pytest.mark.parametrize("was_right", [False, True], ids=["wrong all along", "wrong since the restart"])
async def test_an_earlier_process_s_messages_are_dated_by_the_cluster(site, monkeypatch, was_right):
    machine_ms, now_ms = wall_clock.machine_ms, epoch_ms()
    monkeypatch.setattr(wall_clock, "_booted_at", None)
    behind_ms = 0 if was_right else HOUR_MS
    monkeypatch.setattr(wall_clock, "machine_ms", lambda: machine_ms() - behind_ms)
    if was_right:
        site.spool.clock_checked()
    await site.publish("t")
    behind_ms = HOUR_MS
    await site.restart()
    wall_clock.set_cluster_time(machine_ms(), 0)
    [batch] = await site.spool.backlog.read(0)
    assert site.spool.backlog.booted_at_ms(batch) + batch.uptime_ms == pytest.approx(now_ms, abs=60_000)


async def test_a_backlog_stays_on_disk_until_the_coordinator_commits(site):
    await asyncio.gather(*(site.publish("t", bytes(10_000)) for _ in range(300)))
    site.join()
    await site.sent()
    assert len(site.in_flight) < 4
    assert len(await site.drain()) == 300


@pytest.mark.parametrize(("bytes_per_second", "round_trip"), [(60e3, 0.1), (1e6, 0.7), (5e6, 0.1)])
def test_the_window_fills_a_link_without_a_long_queue(bytes_per_second, round_trip):
    window, batch = Window(), Batch(1, 100, "", 0, bytes(32_000))
    seconds, now, free_at, in_flight = len(batch.data) / bytes_per_second, 0, 0, deque()
    for _ in range(2_000):
        while window.has_room:
            window.sent(batch)
            free_at = max(free_at, now) + seconds
            in_flight.append((now, free_at + round_trip))
        sent_at, now = in_flight.popleft()
        window.committed(batch, now - sent_at)
        assert free_at - now < 3  # seconds; with more, the edge would go offline
    assert 2_000 * seconds / now > 0.8
