"""Connection rates per address."""

import pytest

from edge.gateway.limits.address_rates import AddressRates, origin_of
from sluicemq.configuration.rates import Window


@pytest.mark.parametrize(
    ("host", "origin"),
    [
        ("192.0.2.7", "192.0.2.7"),
        ("::ffff:192.0.2.7", "192.0.2.7"),
        ("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::/64"),
        ("fe80::1%eth0", "fe80::/64"),
        ("::1", "::/64"),
        ("", ""),
        ("proxy.example", "proxy.example"),
    ],
)
def test_addresses_map_to_rate_keys(host: str, origin: str) -> None:
    assert origin_of(host) == origin


def test_each_address_has_its_own_rate() -> None:
    rates = AddressRates([Window(2, 60)])
    assert [rates.admit("2001:db8::1", 0.0), rates.admit("2001:db8::ffff", 0.0)] == [True, True]
    assert not rates.admit("2001:db8::2", 0.0)
    assert rates.admit("2001:db8:0:1::2", 0.0)
    assert not rates.admit("2001:db8::2", 29.0)  # rejected attempts do not count …
    assert rates.admit("2001:db8::2", 30.1)  # … so they do not extend the wait
