"""List records reach their clients' partitions, and mean the same as the records that they replace."""

from operator import attrgetter
from random import Random

import pytest

from coordinator.subscriptions.pending_routes import PendingRoutes
from sluicemq.contracts.partitioner import partition_of
from sluicemq.contracts.persisted_record import ACKNOWLEDGEMENTS, clients_of, decode, decode_all, encode_event
from sluicemq.contracts.publish_record import decode_routes
from sluicemq.contracts.sharing import Sharing
from sluicemq.kafka_io.recipient_lists import NO_LISTS, Acknowledgement, RecipientLists


@pytest.mark.integration
@pytest.mark.parametrize(("count", "length", "partitions"), [(5_000, 5, 3), (200, 900, 1), (32, 20_000, 2)])
def test_each_client_is_in_one_bounded_list_of_its_partition(count, length, partitions):
    clients = [f"é{number}".ljust(length) for number in range(count)]
    lists = RecipientLists(partitions, Sharing())
    targets = list(lists.targets(clients))
    assert sorted(client_id for target in targets for client_id in clients_of(target)) == sorted(clients)
    for target in targets:
        assert len({partition_of(name.encode(), partitions) for name in (target, *clients_of(target))}) == 1
        assert len(clients_of(target)) <= 1_000
        assert len(target.encode()) < 33_000
    assert list(lists.targets(clients[::-1])) == targets
    assert list(lists.targets(clients[:31])) == clients[:31]
    assert list(NO_LISTS.targets(clients)) == clients


def test_the_records_of_format_2():
    lists = RecipientLists(1, Sharing(2))
    assert list(lists.targets(["b", "a"])) == ["\0a\0b\x000"]
    records = [Acknowledgement(key, value, ()) for key, value in ((b"a", b"[1,2]"), (b"b", b"[2]"))]
    assert list(lists.merge(records)) == [((b"\0a\0b\x000", b"[[1,2],[2]]", ()), [0, 1])]
    assert [merged for merged, _ in NO_LISTS.merge(records)] == records


def test_merging_keeps_each_clients_acknowledgements_in_order():
    chance, by_client = Random(0), attrgetter("client_id")
    records = [
        Acknowledgement(
            b"%d" % chance.randrange(20), *encode_event(ACKNOWLEDGEMENTS[at // 50 % 2], range(at % 4))
        )
        for at in range(500)
    ]
    events, merged = [], list(RecipientLists(3, Sharing(2, 7)).merge(records))
    for record, indexes in merged:
        events += (found := decode_all(0, *record))
        assert list(found) == [decode(0, *records[at]) for at in indexes]
        assert {partition_of(records[at].key, 3) for at in indexes} == {partition_of(record.key, 3)}
    assert sorted(events, key=by_client) == sorted((decode(0, *record) for record in records), key=by_client)
    assert len(merged) < 100


def test_new_subscribers_travel_in_band_as_lists():
    pending = PendingRoutes(RecipientLists(4, Sharing()))
    for number in range(2_000):
        pending.add(0, number, "all", f"device-{number}", "device")
    for leaving in ("device-1", "device-2"):
        pending.end(leaving, "all")
        _, header = pending.header("all", 1)
        assert header.count(b'"node"') == 4
        assert set(decode_routes(header)) == set(pending.match("all", 1))
