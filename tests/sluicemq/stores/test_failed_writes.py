"""A Redis batch fails at each of its commands in turn, and is retried with other bounds."""

import itertools
from contextlib import closing, suppress

import pytest

from sluicemq.stores import StoreUnavailableError, open_store
from tests.sluicemq.stores.faults import RedisFaults
from tests.sluicemq.stores.rows import acked, cleared, message, offsets, received, write
from tests.sluicemq.stores.servers import REDIS_CLUSTER, running

STORED = [message(0), message(1, "c")]
FAILING = [
    message(2),
    message(3, "b"),
    message(4),
    received(5, 0),
    acked(6, 2),
    cleared(7, "c"),
    message(8, "c"),
]
LATER = [acked(9, 0), acked(10, 3, client_id="b"), received(11, 8, client_id="c")]


@pytest.mark.integration
@pytest.mark.parametrize("kind", ["redis", REDIS_CLUSTER])
def test_the_retry_ends_as_if_nothing_had_failed(kind):
    with running(kind) as server, closing(open_store(**server.fresh())) as store:
        faults, partitions = RedisFaults(store), itertools.count()
        for retries in ([FAILING + LATER], [FAILING, LATER], [FAILING[:1], FAILING[1:] + LATER]):
            for commands, partition in enumerate(partitions):
                write(store, *STORED, partition=partition)
                before = store.partition_position(partition)
                faults.commands_left = commands
                with suppress(StoreUnavailableError):
                    write(store, *FAILING, partition=partition)
                    break
                faults.commands_left = None
                assert store.partition_position(partition) == before
                for records in retries:
                    write(store, *records, partition=partition)
                assert [offsets(store, client, partition) for client in "abc"] == [[4], [], []]
                assert [store.backlog(partition, client).received for client in "abc"] == [set(), set(), {8}]
            faults.commands_left = None
            assert commands > len(FAILING)
