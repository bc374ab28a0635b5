"""The reserve and the ballast, on a disk of made-up size. tests/ageing has a real one."""

import os
import shutil
from collections import namedtuple

import pytest

from admin.errors import AdminError
from admin.stack.data_folder import DataFolder
from admin.stack.disk_space import make_room
from sluicemq.contracts.topic_overrides import TopicOverrides
from sluicemq.telemetry.disk_reserve import DiskReserve

Usage = namedtuple("Usage", "total used free")


@pytest.fixture
def set_free(monkeypatch):
    monkeypatch.setattr("sluicemq.telemetry.disk_reserve._FRESH_SECONDS", 0)
    monkeypatch.setattr("admin.stack.disk_space.BALLAST_BYTES", 1 << 20)
    return lambda mib: monkeypatch.setattr(shutil, "disk_usage", lambda _: Usage(1_000 << 20, 0, mib << 20))


def test_messages_stop_at_the_reserve_and_connections_near_its_end(tmp_path, set_free):
    set_free(500)
    reserve, seen = DiskReserve(tmp_path, 1_024), []
    for free in (101, 99, 5, 105, 111):
        set_free(free)
        seen.append(reserve.is_reached() + reserve.is_used_up())
    assert seen == [0, 1, 2, 1, 0]


def test_only_ballast_and_expired_closed_segments_of_messages_are_deleted(tmp_path, set_free):
    def start(free, rules=""):
        set_free(free)
        make_room(data, 1_024, TopicOverrides.parse(rules), lambda _: None)
        return data.ballast.exists(), [file for file in files if not file.exists()]

    data = DataFolder(tmp_path, 0)
    partitions = ("tbmq.msg.all-0", "tbmq.msg.app.a-0", "tbmq.client.session-0", "__consumer_offsets-0")
    files = [data.kafka / "log" / name / f"{at:020}.log" for name in partitions for at in range(3)]
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.touch()
        os.utime(file, (0, 0))
    files[3].touch()
    assert start(500, "retention.ms=3600000") == (True, [])
    assert start(50) == (False, [])
    assert start(50, "retention.ms=3600000") == (False, files[:2])
    with pytest.raises(AdminError, match="--retention"):
        start(1)
