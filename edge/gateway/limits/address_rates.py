"""Limits the rate of new connections, from each address. Pure."""

import ipaddress
from collections.abc import Sequence

from edge.gateway.limits.keyed_rates import KeyedRates
from sluicemq.configuration.rates import Window
from sluicemq.identity.addresses import parse_address

_NETWORK = 64  # bits of an IPv6 address that identify a subscriber; a host can choose the rest


class AddressRates:
    """Shared by all listeners of a node."""

    def __init__(self, windows: Sequence[Window]) -> None:
        self._of_address = KeyedRates(windows)

    def admit(self, host: str, now: float) -> bool:
        """Count a connection from an address, unless that exceeds its limit."""
        rate = self._of_address.of(origin_of(host), now)
        is_allowed = rate.allows(now)
        if is_allowed:
            rate.spend(now)
        return is_allowed


def origin_of(host: str) -> str:
    """The key that a host is limited by: its address, or its network for IPv6."""
    address = parse_address(host)
    if isinstance(address, ipaddress.IPv6Address):
        return str(ipaddress.ip_network((int(address), _NETWORK), strict=False))
    return str(address or host)
