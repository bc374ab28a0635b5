"""The four SQL databases: how to open each, and a step that writes to it and reads that back."""

from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.database import open_database
from sluicemq.stores import open_store
from sluicemq.stores.historical import StatisticsStore
from sluicemq.stores.messages import ArrivedMessage, MessageStore
from tests.sluicemq.stores.rows import message, offsets, write


def _use_sessions(store, number):
    write(store, message(0), message(1), partition=number)
    assert offsets(store, partition=number) == [0, 1]


def _use_messages(store, number):
    store.write(number, None, 1, [ArrivedMessage(0, 0, f"t{number}", "c", 1, [], b"")])
    assert store.last_offset(f"t{number}") == 1


def _use_statistics(store, number):
    store.write(number, None, 1, [])
    assert store.positions([number]) == {number: 1}


def _use_identity(database, number):
    trail = AuditTrail(database)
    trail.record(f"<{number}>", "cli", "host", "login", {})
    assert len(list(trail.entries(f"<{number}>"))) == 1  # through a server-side cursor


DATABASES = {
    "sessions": (open_store, _use_sessions),
    "messages": (MessageStore, _use_messages),
    "statistics": (StatisticsStore, _use_statistics),
    "identity": (open_database, _use_identity),
}
