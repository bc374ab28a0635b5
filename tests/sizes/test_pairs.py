"""Takes two limits at a time to their ends: every process survives within its memory, and all messages arrive (I24)."""

import shutil
from itertools import combinations
from math import isqrt

import pytest
import uvloop

from admin.stack.embedded import StackOptions
from bench.load.connections import allow_files
from tests.sizes.load import GROWTH_MIB, HOOKS, KINDS, Load, Run, peaks_mib, restarted
from tests.stacks import disposable_stack

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

SIZES = {"payload": 1_000 << 10, "properties": 1_000 << 10, "topic": 65_000}
WILL_SIZES = SIZES | {"payload": 65_535, "properties": 300_000}
COUNTS = {
    "devices": 2_000,
    "applications": 400,
    "groups": 2_000,
    "clean": 2_000,
    "filters": 256,
    "queue": 10_000,
    "slow": 64,
}
VOLUME, RECORDS = 400 << 20, 60_000
"""A count is lowered until the product is at most this. The volume exceeds what any process may hold."""

CASES = [
    *(("live", *pair) for pair in combinations([*SIZES, *COUNTS], 2)),
    *(("retained", "payload", count) for count in ("devices", "clean", "filters")),
    ("retained", "properties", "clean"),
    *(
        (source, *pair)
        for source in ("delayed", "will", "inbox", "hook")
        for pair in [("payload", "devices"), ("properties", "queue")]
    ),
]
CASES.sort(key=lambda case: "filters" in case)  # their shapes outlast them in the router, and slow it down


def load_of(source, *pair):
    sizes = {name: (WILL_SIZES if source == "will" else SIZES)[name] for name in pair if name in SIZES}
    counts = {name: COUNTS[name] for name in pair if name in COUNTS}
    if len(sizes) == 2:  # they share a packet
        sizes[pair[1]] = min(sizes[pair[1]], 500 << 10)
        sizes[pair[0]] -= sizes[pair[1]]
    elif sizes:
        counts = {name: min(count, VOLUME // sum(sizes.values())) for name, count in counts.items()}
    else:
        smaller, larger = sorted(counts, key=counts.get)
        counts[smaller] = min(counts[smaller], max(isqrt(RECORDS), COUNTS["filters"]))
        counts[larger] = min(counts[larger], RECORDS // counts[smaller])
    subscribers = {name: counts[name] for name in KINDS if name in counts}
    if slow := counts.get("slow"):
        subscribers = {"devices": slow // 2, "applications": slow // 4, "clean": slow // 4} | subscribers
    if not subscribers:
        subscribers = {"devices": 1, "applications": 1, "groups" if "queue" in counts else "clean": 1}
    return Load(
        source,
        **sizes,
        **subscribers,
        filters=counts.get("filters", 1),
        messages=counts.get("queue", 10 if slow else 1),
        is_queued="queue" in counts,
        is_slow=bool(slow),
    )


@pytest.fixture(scope="module")
def small_stack(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pairs")
    (folder / "hooks.toml").write_text(HOOKS)
    allow_files(10_000)
    options = StackOptions(
        folder / "data",
        gateways=1,
        edges=1,
        default_partitions=1,
        batch_seconds=15,
        router_heap=480,
        router_options=("--hooks", str(folder / "hooks.toml")),
        gateway_settings={
            "SLUICEMQ_APPLICATION_CLIENTS": "applications.*",
            "SLUICEMQ_APP_REMOVAL_DELAY_SEC": "60",
        },
    )
    with disposable_stack(options) as stack:
        yield stack, peaks_mib(stack)
    shutil.rmtree(folder)  # tens of gigabytes


@pytest.mark.parametrize("case", CASES, ids="-".join)
def test_a_pair_of_limits(small_stack, case):
    stack, at_start = small_stack
    run = Run(stack, load_of(*case), [stack.mqtt[CASES.index(case) % 2]])
    uvloop.run(run.check())
    growth = {node: peak - at_start[node] for node, peak in peaks_mib(stack).items()}
    print(f"{'-'.join(case)}: grown by {growth} MiB; the bystander waited up to {run.longest_wait:.1f} s")  # noqa: T201
    assert restarted(stack) == []
    assert max(growth.values()) <= GROWTH_MIB
