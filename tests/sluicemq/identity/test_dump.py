"""Copying the identity database between kinds of servers."""

import json

import pytest

from sluicemq.identity.audit import CLI, AuditTrail
from sluicemq.identity.database import BATCH_ROWS
from sluicemq.identity.dump import dump_rows, is_loaded, is_unused, load_rows
from sluicemq.identity.logins import Logins
from sluicemq.identity.users import Users

PASSWORD = "a-long-password"


def saved(database):
    return json.loads(json.dumps(list(dump_rows(database))))


@pytest.mark.integration
def test_a_copy_is_whole_and_can_be_added_to(database, both):
    Users(database).add("änn", PASSWORD)
    token = Logins(database).open("änn", 3_600, "ci")
    AuditTrail(database).record("änn", CLI, "host", "users add", {"name": "100% \0 😀"})
    rows = saved(database)
    [entry] = (values for table, values in rows if table == "audit_entry")
    rows += [["audit_entry", entry | {"id": f"{number:032}"}] for number in range(BATCH_ROWS + 1)]
    assert (is_unused(database), is_unused(both)) == (False, True)

    load_rows(both, rows)
    assert is_loaded(both, rows)
    assert sorted(saved(both), key=str) == sorted(rows, key=str)
    assert Users(both).authenticate("änn", PASSWORD)
    assert Logins(both).find(token).user == "änn"
    assert [AuditTrail(both).count(text) for text in ("100% ", "1%😀")] == [BATCH_ROWS + 2, 0]
    Users(both).add("bob", PASSWORD)
    assert Users(both).count() == 2
    assert not is_loaded(both, rows)
