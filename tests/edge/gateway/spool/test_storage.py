"""Durability, limits, and files that cannot be used."""

import asyncio
import re
import shutil
import sqlite3
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

from edge.gateway.spool.database import FILE_NAME, SpoolDatabase
from edge.gateway.spool.errors import SpoolError, SpoolWriteError
from edge.mqtt.limits import ServerLimits
from sluicemq.contracts.link.port import Result
from tests.edge.gateway.publish.harness import Setting
from tests.live.peers import eventually


def execute(site, statement):
    with closing(sqlite3.connect(site.folder / FILE_NAME, isolation_level=None)) as db:
        db.execute(statement)


async def test_acknowledgements_wait_for_a_commit_and_share_it(site, monkeypatch):
    write, commits, may_finish = SpoolDatabase.write, [], threading.Event()

    def slow(self, *arguments):
        commits.append(self._db.execute("PRAGMA synchronous").fetchone())
        may_finish.wait(10)
        write(self, *arguments)

    monkeypatch.setattr(SpoolDatabase, "write", slow)
    first = site.publish("first")
    await eventually(lambda: commits, "a commit")
    others = [site.publish("next") for _ in range(100)]
    assert not first.done()
    may_finish.set()
    assert set(await asyncio.gather(first, *others)) == {Result()}
    assert commits == [(2,), (2,)]  # FULL


async def test_a_full_spool_stops_acknowledging_until_it_drains(site, caplog):
    await site.restart(max_bytes=10_000)
    results = [site.publish(str(number), bytes(900)) for number in range(15)]
    await eventually(site.failure, "the limit")
    assert sum(result.done() for result in results) == site.gauge("messages") == 10
    assert 9_000 < site.gauge("bytes") <= site.gauge("limit_bytes")
    assert "raise SLUICEMQ_SPOOL_MAX_BYTES" in caplog.text
    site.publish("larger than the spool", bytes(20_000))
    site.join()
    assert await site.drain() == [*map(str, range(15)), "larger than the spool"]
    assert (site.failure(), site.gauge("bytes"), site.gauge("oldest_age_seconds")) == (None, 0, 0)


@pytest.mark.parametrize("noticed_by", ["the reserve", "SQLite"])
async def test_a_spool_on_a_full_disk_still_drains(site, monkeypatch, caplog, noticed_by):
    await site.publish("stored", bytes(100_000))
    if noticed_by == "SQLite":
        site.spool.backlog.database._db.execute("PRAGMA max_page_count = 1").fetchall()  # its current size
    else:
        monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=1 << 30, free=1 << 20))
    waiting = site.publish("waiting", bytes(50_000))
    await eventually(site.failure, "the failure")
    assert not waiting.done()
    assert re.search("Acknowledgements have stopped.*disk.* is full", caplog.text)
    site.join()
    assert await site.drain() == ["stored", "waiting"]


async def test_a_commit_that_failed_after_writing_is_not_stored_twice(site, monkeypatch):
    write = SpoolDatabase.write

    def failing(*arguments):
        monkeypatch.undo()
        write(*arguments)
        raise SpoolWriteError("fsync")

    monkeypatch.setattr(SpoolDatabase, "write", failing)
    site.publish("a")
    await eventually(lambda: SpoolDatabase.write is write, "the failure")
    await site.publish("b")
    await site.restart()
    assert site.gauge("messages") == 2


async def test_a_deleted_file_acknowledges_nothing(site):
    shutil.rmtree(site.folder)
    result = site.publish("a")
    await eventually(site.failure, "the failure")
    assert not result.done()


async def test_the_file_is_private_and_shrinks(site):
    await site.publish("a", bytes(1 << 20))
    site.join()
    await site.drain()
    await site.stop()
    status = (site.folder / FILE_NAME).stat()
    assert status.st_size < 100_000
    assert status.st_mode & 0o077 == 0


async def test_a_spool_has_one_user(site, monkeypatch):
    monkeypatch.setattr("edge.gateway.spool.database._LOCK_WAIT", 0)
    await site.restart()  # it has written nothing since
    with pytest.raises(SpoolError, match="in use by another process"):
        SpoolDatabase(site.folder, "edge")


@pytest.mark.parametrize(
    ("change", "error"),
    [
        (lambda site: execute(site, "UPDATE owner SET node = 'other'"), "Start with --node other"),
        (lambda site: execute(site, "PRAGMA user_version = 2"), "has format 2"),
        (lambda site: (site.folder / FILE_NAME).write_bytes(b"junk" * 2_000), "is damaged"),
        (lambda site: (shutil.rmtree(site.folder), site.folder.touch()), "folder is writable"),
    ],
)
async def test_an_unusable_spool_is_rejected(site, change, error):
    await site.stop()
    change(site)
    with pytest.raises(SpoolError, match=error):
        await site.restart()


async def test_the_remedy_for_a_damaged_batch_keeps_the_others(site):
    for topic in "abc":
        await site.publish(topic)
    await site.stop()
    execute(site, "UPDATE batches SET data = zeroblob(9) WHERE last = 2")
    await site.restart()
    site.join()
    await eventually(lambda: site.fatal, "the error")
    await site.stop()
    execute(site, str(site.fatal.pop()).split("`")[1])
    await site.restart()
    site.join()
    assert await site.drain() == ["a", "c"]


async def test_exchanges_and_notes_survive_a_restart(site):
    await asyncio.gather(site.publish("a", exchange=7), site.publish("b", exchange=8))
    site.spool.exchanges.release("c", 8, lambda _: None)
    site.spool.note("key", b"value")
    await site.restart()
    assert site.spool.notes == {"key": b"value"}
    inbound = site.spool.exchanges.resume("c", True, None, ServerLimits()).inbound
    assert [sequence for sequence in (7, 8) if inbound.get(sequence) is not None] == [7]
    assert site.spool.exchanges.resume("c", False, None, ServerLimits()) is None
    await site.restart()
    assert not site.spool.exchanges.is_open("c", 7)


async def test_pubcomp_and_the_next_connection_wait_until_the_release_is_durable(site):
    await site.publish("a", exchange=7)
    setting, settled = Setting(is_remote=True, spool=site.spool), asyncio.Event()
    connection, setting.connection.settled = setting.connection, settled.set
    setting.pipeline.release(connection, 7)
    assert connection.held_bytes
    assert not connection.released
    await settled.wait()
    assert (connection.released, setting.events) == ([7], [])
