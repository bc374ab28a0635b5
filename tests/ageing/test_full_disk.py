"""`sluicemq up` on a small file system, in a mount namespace of the test's own."""

import os
import shutil
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from admin.stack.gateway import MqttAddress
from bench.up import running_up
from edge.mqtt.reason_codes import ReasonCode
from tests.live.device import device, subscribe_and_leave
from tests.live.peers import eventually, peer

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

MIB = 1 << 20


@pytest.fixture
def disk(tmp_path):
    """The folder as this process sees it, and a function that runs `up` on it."""
    (data := tmp_path / "data").mkdir()
    script = 'mount -t tmpfs -o size=500m tmpfs "$0" && echo && exec cat'
    command = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, data]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            pytest.skip("This user may not create a mount namespace")
        inside = ["nsenter", f"--target={holder.pid}", "--user", "--mount", "--preserve-credentials", "--wd"]
        yield (
            Path(f"/proc/{holder.pid}/root{data}"),
            lambda *flags: running_up(data, "--gateways=1", "--no-admin", *flags, wrapper=inside),
        )


def fill(file):
    with file.open("ab", buffering=0) as filler, suppress(OSError):
        while True:
            filler.write(bytes(MIB))


async def test_it_keeps_a_reserve_and_starts_on_a_full_disk(disk):
    folder, start = disk
    (folder / "other").write_bytes(bytes(100 * MIB))
    with start("--topic-config", f"msg.all:segment.bytes={8 * MIB}") as up:
        gateway = MqttAddress(**up.ready["mqtt"][0])
        for name in ("early", "late"):
            await subscribe_and_leave(gateway, name, "a")
        async with peer(gateway) as publisher:
            await publisher.publish("a", "queued")
            while not (reason := await publisher.publish("large", os.urandom(MIB // 2))):
                pass
            assert reason == ReasonCode.QUOTA_EXCEEDED
            assert 20 * MIB < shutil.disk_usage(folder).free < 55 * MIB
            async with device(gateway, "early") as reader:
                assert await reader.take(1) == ["queued"]
            await eventually(lambda: "messages are rejected" in up.error_log.read_text(), "the warning", 120)
            (folder / "other").unlink()
            while await publisher.publish("a", "resumed"):
                pass
        assert up.restarted() == []

    # As an earlier release leaves it: full, and without ballast.
    (folder / "ballast").unlink()
    for scratch in folder.glob("*/scratch"):
        shutil.rmtree(scratch)
    fill(folder / "other")
    with pytest.raises(RuntimeError, match="is full"), start():
        pass
    for segment in folder.glob("kafka/log/*/*.log"):
        os.utime(segment, (0, segment.stat().st_mtime - 7_200))
    with start("--retention", "1h") as up:
        gateway = MqttAddress(**up.ready["mqtt"][0])
        async with peer(gateway) as publisher, device(gateway, "late") as reader:
            assert await publisher.publish("a", "recovered") == 0
            assert await reader.take(3) == ["queued", "resumed", "recovered"]
        assert "keep messages for 1 hour" in up.error_log.read_text()
