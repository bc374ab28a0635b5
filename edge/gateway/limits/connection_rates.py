"""Limits the rate of new connections, for the node and for each address. Pure."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence

from configuration.rates import Window
from edge.gateway.limits.keyed_rates import KeyedRates
from edge.gateway.limits.rate import Rate

_NETWORK = 64  # bits of an IPv6 address that identify a subscriber; a host can choose the rest


class ConnectionRates:
    """Shared by all listeners of a node."""

    def __init__(self, all_together: Sequence[Window], of_address: Sequence[Window]) -> None:
        """No windows means no limit."""
        self._all = Rate(all_together)
        self._of_address = KeyedRates(of_address) if of_address else None

    def wait(self, now: float) -> float:
        """Seconds until one more may be accepted; 0 if it may now."""
        return self._all.wait(now)

    def accepted(self, now: float) -> None:
        """Count a connection."""
        self._all.spend(now)

    def admit(self, host: str, now: float) -> bool:
        """Count a connection from an address, unless that exceeds its limit."""
        if self._of_address is None:
            return True
        rate = self._of_address.of(origin_of(host), now)
        is_allowed = rate.allows(now)
        if is_allowed:
            rate.spend(now)
        return is_allowed


def origin_of(host: str) -> str:
    """The key that a host is limited by: its address, or its network for IPv6."""
    try:
        address = ipaddress.ip_address(host.partition("%")[0])
    except ValueError:
        return host
    if isinstance(address, ipaddress.IPv4Address):
        return host
    if address.ipv4_mapped is not None:
        return str(address.ipv4_mapped)
    return str(ipaddress.ip_network((int(address), _NETWORK), strict=False))
