"""A store's id, on every backend."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from sluicemq.stores import StoreCounts
from sluicemq.stores.store_id import IdentifiedStore, location_of


def test_concurrent_writers_agree_on_an_id_that_is_no_message_or_position(reopen):
    stores = [IdentifiedStore(reopen(), "redis://any") for _ in range(4)]
    assert stores[0].read_id() is None
    with ThreadPoolExecutor(4) as pool:
        [chosen] = set(pool.map(IdentifiedStore.identify, stores))
    later = IdentifiedStore(reopen(), "redis://other-name")
    assert later.read_id() == later.identify("00000000002a") == chosen
    assert later.is_unused(4)
    assert reopen().counts() == StoreCounts(0, 0, 0)


@pytest.mark.parametrize(
    ("url", "location"),
    [
        ("redis://:hush@cache:6379/0", "redis://cache:6379/0"),
        ("postgresql://hush:hu#s/h@sh@db/mq?password=hush", "postgresql://db/mq"),
        ("postgresql://db/mq?password=hu@sh", "postgresql://…"),
        ("redis+sentinel://a,b/main?sentinel_password=hush", "redis+sentinel://a,b/main"),
        ("sqlite:////var/store.db", "sqlite:////var/store.db"),
    ],
)
def test_a_location_has_no_secret(url, location):
    assert location_of(url) == location
