"""A search that begins anywhere in the log agrees with a reader that has followed all of it."""

from hypothesis import given
from hypothesis import strategies as st

from sluicemq.contracts.duplicates import ALL_CLIENTS, UnflaggedDuplicates
from sluicemq.contracts.persisted_log import PartitionFold, UnfinishedMessages
from sluicemq.contracts.persisted_record import Message, decode_all

CLIENTS = "abc"
MESSAGES = st.tuples(
    st.integers(0, 1), st.integers(0, 3), st.lists(st.sampled_from(CLIENTS), min_size=1, max_size=3)
)
"""A source partition, a source offset and the recipients."""
STEPS = st.lists(st.one_of(MESSAGES, MESSAGES, st.sampled_from(["write", "arrive", "lose"])), max_size=30)


def folded(log, start=None):
    fold = PartitionFold(start)
    for record in log:
        fold.take_all(record)
    return fold.batch()


def log_of(steps):
    """A forwarder's events can arrive late, twice or never."""
    log, in_transit = [], []
    for step in steps:
        if step == "write":
            in_transit += UnflaggedDuplicates(folded(log).position.duplicates).events()
        elif step == "arrive":
            log += [decode_all(offset, *event) for offset, event in enumerate(in_transit, len(log))]
            in_transit.clear()
        elif step == "lose":
            del in_transit[:1]
        else:
            *source, recipients = step
            log.append([Message(len(log), name, *source, "t", "f", b"", ()) for name in recipients])
    return log


@given(STEPS, st.integers(0, 30))
def test_a_search_finds_exactly_the_originals(steps, stored):
    log = log_of(steps)
    batch = folded(log[:stored])
    unflagged = UnflaggedDuplicates(batch.position.duplicates)
    for client_id in CLIENTS:
        originals = batch.clients[client_id].added if client_id in batch.clients else ()
        for start in range(stored):
            search = UnfinishedMessages(range(start, stored), lambda _: True)
            records = (record for some in log[start:] for record in some)
            any(search.take(record) for record in records if record.client_id in (client_id, ALL_CLIENTS))
            assert list(search.offsets - unflagged.of(client_id)) == [at for at in originals if at >= start]


@given(STEPS, st.integers(0, 30))
def test_the_store_keeps_no_flagged_duplicate(steps, cut):
    log = log_of([*steps, "write", "arrive"])
    first = folded(log[:cut]).position
    assert folded(log[cut:], first).position.duplicates == ""


def test_many_duplicates_take_several_events():
    duplicates = UnflaggedDuplicates()
    duplicates.add(range(1 << 60, (1 << 60) + 100_000, 2))
    for key, value, headers in list(duplicates.events()):
        assert len(value) < 1 << 19
        [event] = decode_all(0, key, value, headers)
        duplicates.flagged([event.client_id], event)
    assert duplicates.oldest is None
