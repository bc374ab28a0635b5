"""A writer's wrong clock destroys no audit entries or tokens."""

import logging

import pytest
from sqlalchemy import func, select

from sluicemq.identity.audit import CLI, AuditTrail
from sluicemq.identity.block_list import Block, Subject
from sluicemq.identity.blocked import BlockedClients
from sluicemq.identity.changes import recording
from sluicemq.identity.logins import Logins
from sluicemq.identity.models import AuditRow, LoginRow
from sluicemq.identity.users import Users

DAY = 86_400


@pytest.fixture(params=[AuditRow, LoginRow])
def table(request, database):
    """A function that adds a row for 30 days, and one that counts the stored rows."""
    if request.param is LoginRow:
        Users(database).add("ann", "password-1")

    def add():
        if request.param is LoginRow:
            Logins(database).open("ann", 30 * DAY)
        else:
            AuditTrail(database, 30).record("ann", CLI, "host", "action", {})

    def count():
        with database.reading() as session:
            return session.scalar(select(func.count()).select_from(request.param))

    return add, count


def test_a_clock_that_is_ahead_deletes_nothing_for_a_week_and_then_little(table, clock, caplog):
    caplog.set_level(logging.INFO)
    add, count = table
    for _ in range(15):
        add()
    for days, stored in ((365, 16), (0, 17), (6, 18), (1, 9), (0, 5)):
        clock.now += days * DAY
        add()
        assert count() == stored
    assert "Deleted 10 expired rows" in caplog.text


def test_an_entry_from_a_clock_that_is_behind_is_kept(database, clock):
    trail = AuditTrail(database, 30)
    for days in (0, -365, 365):
        clock.now += days * DAY
        trail.record("ann", CLI, "host", "action", {})
    assert trail.count() == 3


def test_an_expired_token_frees_its_name(database, clock):
    Users(database).add("ann", "password-1")
    logins = Logins(database)
    logins.open("ann", 60, "script")
    clock.now += 60
    assert logins.find(logins.open("ann", 60, "script")).name == "script"


def test_tidying_names_the_blocks_that_it_deletes(database):
    block, recorded = Block(Subject.CLIENT_ID, "bad", expires_at_ms=1), {}
    BlockedClients(database).put([block])
    with recording(lambda _, details: recorded.update(details)):
        BlockedClients(database).drop_expired()
    assert recorded == {"count": 1, "blocks": [block]}
