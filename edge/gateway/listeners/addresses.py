"""Which networks a client is in, and its address behind HTTP proxies. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address

Networks = tuple[IPv4Network | IPv6Network, ...]

_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]+)?|([^:]*):[0-9]+")


def is_in(networks: Networks, address: object) -> bool:
    """Whether a socket's address is in one of the networks."""
    if not networks or not isinstance(address, tuple):
        return False
    host = _unmapped(address[0])
    return any(host in network for network in networks)


def forwarded_origin(proxies: Networks, peer: tuple[str, int], headers: Sequence[str]) -> tuple[str, int]:
    """The nearest address that is no trusted proxy's, given the values of `X-Forwarded-For`. Its port is unknown: 0.

    Each proxy appends its own peer, so a client can have written everything before that address. At an invalid
    entry, the proxy that has passed it on counts as the client.
    """
    for entry in reversed(",".join(headers).split(",")):
        if not is_in(proxies, peer):
            break
        host = entry.strip()
        if found := _WITH_PORT.fullmatch(host):
            host = found[1] or found[2] or ""
        try:
            peer = str(_unmapped(host)), 0
        except ValueError:
            break
    return peer


def _unmapped(host: str) -> IPv4Address | IPv6Address:
    address = ip_address(host.partition("%")[0])
    return getattr(address, "ipv4_mapped", None) or address
