"""Firmware for a fleet, and long queues, with the defaults of `sluicemq up` (I24)."""

import shutil
from contextlib import contextmanager

import pytest

from admin.stack.embedded import StackOptions
from bench.load.connections import allow_files
from tests.sizes.load import Load, check_memory
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.long, pytest.mark.timeout(1_200)]

MIB = (1 << 20) - 100  # leaves room for the rest of the packet


@contextmanager
def default_stack(folder, store=None):
    allow_files(16_000)
    with disposable_stack(StackOptions(folder / "data", default_partitions=1, store=store)) as stack:
        yield stack
    shutil.rmtree(folder)  # gigabytes


def test_other_fleets_get_theirs(tmp_path):
    with default_stack(tmp_path) as stack:
        check_memory(
            stack,
            Load(payload=MIB, devices=256, messages=4, is_queued=True),
            Load(payload=256 << 10, devices=3_000, is_queued=True),
            Load(payload=1_000 << 10, groups=800),
            Load(payload=64 << 10, devices=15_000),
        )


def test_a_device_reads_a_gibibyte_from_the_sql_store(tmp_path):
    with default_stack(tmp_path, f"sqlite:///{tmp_path}/store.db") as stack:
        check_memory(stack, Load(payload=MIB, devices=1, messages=1_024, is_queued=True))
