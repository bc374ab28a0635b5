"""Tracking each client's records in flight, and notifying waiters when they are durable."""

import pytest

from edge.gateway.connections.pending_records import PendingRecords
from sluicemq.contracts.link.port import FENCED, Result


class Setting:
    """Records callbacks in order."""

    def __init__(self) -> None:
        self.under_way = PendingRecords()
        self.heard: list[str] = []

    def begin(self, client_id: str):
        return self.under_way.begin(client_id, lambda *_: self.heard.append(f"{client_id}'s record"))

    def wait(self, client_id: str, name: str = "settled") -> None:
        self.under_way.when_none(client_id, lambda: self.heard.append(name))


def finish(done, error=None):
    done(Result(error))


@pytest.mark.parametrize("error", [None, FENCED.error], ids=str)
def test_the_last_record_wakes_each_waiter_once(error) -> None:
    setting = Setting()
    records = [setting.begin("c"), setting.begin("c")]
    setting.wait("c", "first")
    setting.wait("c", "second")
    finish(records[1], error)
    assert setting.heard == ["c's record"]
    finish(records[0], error)
    assert setting.heard[1:] == ["c's record", "first", "second"]
    finish(setting.begin("c"))
    assert setting.heard[4:] == ["c's record"]


def test_clients_do_not_wait_for_one_another() -> None:
    setting = Setting()
    setting.begin("other")
    mine = setting.begin("c")
    setting.wait("c")
    finish(mine)
    assert setting.heard == ["c's record", "settled"]


def test_a_record_started_by_a_woken_waiter_needs_a_new_wait() -> None:
    setting = Setting()
    first = setting.begin("c")
    later = []

    def go_on() -> None:
        later.append(setting.begin("c"))
        setting.wait("c")

    setting.under_way.when_none("c", go_on)
    finish(first)
    assert setting.heard == ["c's record"]
    finish(later[0])
    assert setting.heard == ["c's record", "c's record", "settled"]
