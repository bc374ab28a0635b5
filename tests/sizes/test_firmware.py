"""Firmware for a fleet, and long queues, with the defaults of `sluicemq up` (I24)."""

import asyncio
import shutil
from contextlib import closing, contextmanager

import pytest
import uvloop

from admin.stack.embedded import StackOptions
from bench.load.connections import allow_files
from stores import open_store
from tests.sizes.load import GROWTH_MIB, Load, Run, peaks_mib, restarted
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.system, pytest.mark.timeout(1_200)]

MIB = (1 << 20) - 100  # leaves room for the rest of the packet


class StoredRun(Run):
    """Its devices return only when the store has their queues."""

    async def before_return(self):
        queued = self.load.is_queued * self.load.devices * self.load.messages
        with closing(open_store(self.stack.store)) as store:
            while store.counts().messages < queued:  # noqa: ASYNC110 - the store has no event
                await asyncio.sleep(1)


@contextmanager
def default_stack(folder, store=None):
    allow_files(16_000)
    with disposable_stack(StackOptions(folder / "data", default_partitions=1, store=store)) as stack:
        yield stack
    shutil.rmtree(folder)  # gigabytes


def check(stack, *loads):
    at_start = peaks_mib(stack)
    for load in loads:
        uvloop.run(StoredRun(stack, load, stack.mqtt).check())
        growth = {node: peak - at_start[node] for node, peak in peaks_mib(stack).items()}
        print(f"{load}: grown by {growth} MiB")  # noqa: T201
        assert restarted(stack) == []
        assert max(growth.values()) <= GROWTH_MIB


def test_an_image_reaches_700_devices(tmp_path):
    with default_stack(tmp_path) as stack:
        check(stack, Load(payload=1_000 << 10, devices=700, is_queued=True))
        files = *stack.data.glob("kafka/**/0*.log"), *stack.data.glob("valkey/*/*")
        assert sum(one.stat().st_size for one in files) < 35 * MIB  # a twentieth of a copy for each (I25)


@pytest.mark.long
def test_other_fleets_get_theirs(tmp_path):
    with default_stack(tmp_path) as stack:
        check(
            stack,
            Load(payload=MIB, devices=256, messages=4, is_queued=True),
            Load(payload=256 << 10, devices=3_000, is_queued=True),
            Load(payload=1_000 << 10, groups=800),
            Load(payload=64 << 10, devices=15_000),
        )


@pytest.mark.long
def test_a_device_reads_a_gibibyte_from_the_sql_store(tmp_path):
    with default_stack(tmp_path, f"sqlite:///{tmp_path}/store.db") as stack:
        check(stack, Load(payload=MIB, devices=1, messages=1_024, is_queued=True))
