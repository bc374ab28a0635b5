"""A backup reads the session store later than its position, and must notice if the store has gone back meanwhile."""

import sqlite3
from contextlib import closing
from unittest.mock import Mock

import pytest

from admin.backup.persisted import PersistedQueues
from admin.errors import AdminError
from sluicemq.contracts.persisted_log import PartitionFold
from sluicemq.stores import open_store


def test_a_store_that_goes_back_fails_the_backup(tmp_path, monkeypatch):
    logs = Mock(ends=lambda _: {0: 5}, queue_records=lambda *_: [])
    fold = PartitionFold(None)
    fold.skip_to(5)
    with (
        closing(open_store(f"sqlite:///{tmp_path}/store.db")) as store,
        closing(open_store(f"sqlite:///{tmp_path}/replica.db")) as replica,
        closing(sqlite3.connect(":memory:")) as scratch,
    ):
        store.write(0, fold.batch())
        queues = PersistedQueues(logs, store, scratch)
        assert list(queues.take("lamp")[0]) == []
        monkeypatch.setattr(store, "backlog", replica.backlog)
        with pytest.raises(AdminError, match="older copy"):
            queues.take("lamp")
