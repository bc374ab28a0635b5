"""Which networks a client is in, and its address behind HTTP proxies. Pure."""

import re
from collections.abc import Sequence

from sluicemq.identity.addresses import Network, parse_address

Networks = tuple[Network, ...]

_WITH_PORT = re.compile(r"\[(.*)\](?::[0-9]+)?|([^:]*):[0-9]+")


def is_in(networks: Networks, address: object) -> bool:
    """Whether a socket's address is in one of the networks."""
    if not networks or not isinstance(address, tuple):
        return False
    host = parse_address(address[0])
    return host is not None and any(host in network for network in networks)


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
        if (address := parse_address(host.partition("%")[0])) is None:
            break
        peer = str(address), 0
    return peer
