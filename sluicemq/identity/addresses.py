"""IP addresses and ranges. An IPv4-mapped IPv6 address or range counts as IPv4."""

import ipaddress
import re
from collections.abc import Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network

from sluicemq.identity.errors import InvalidError

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

_MAPPED_PREFIX = 96  # bits of ::ffff:0:0
_EUI_64 = re.compile(r"(?:[0-9a-f]{2}:){7}[0-9a-f]{2}", re.IGNORECASE)  # a common client id, and valid IPv6
_IPV4_LIKE = re.compile(r"\d{1,3}(?:\.\d{1,3}){3}(?:[/:]\d+|\s*-\s*[\d.]+)?")


def parse_address(text: str) -> Address | None:
    """Parse an address; None if it is invalid."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    return (address.ipv4_mapped if isinstance(address, IPv6Address) else None) or address


def parse_network(text: str) -> Network:
    """Parse a range in CIDR notation, or an address as the range of only itself.

    Raises:
        InvalidError: It is malformed, or has bits beyond its prefix.
    """
    try:
        given = ipaddress.ip_interface(text)
    except ValueError:
        raise InvalidError(
            f"{text!r} is not an IP address or range: use the form 192.0.2.7, 192.0.2.0/24 or 2001:db8::/32"
        ) from None
    network = given.network
    if int(given.ip) != int(network.network_address):
        raise InvalidError(
            f"{text!r} is not the start of its range: write {network} for the range, or {given.ip} for the address"
        )
    if isinstance(network, IPv6Network) and (mapped := network.network_address.ipv4_mapped) is not None:
        return IPv4Network((mapped, network.prefixlen - _MAPPED_PREFIX))
    return network


def is_address(text: str) -> bool:
    """Whether text looks like an address or a range, valid or not, rather than a name."""
    if _IPV4_LIKE.fullmatch(text):
        return True
    return ":" in text and not _EUI_64.fullmatch(text) and parse_address(text.partition("/")[0]) is not None


class NetworkIndex[Value]:
    """Values by range. A search takes one lookup for each prefix length in use, whatever the number of ranges."""

    def __init__(self) -> None:
        # IP version → host bits → prefix → values
        self._tables: dict[int, dict[int, dict[int, list[Value]]]] = {4: {}, 6: {}}

    def add(self, network: Network, value: Value) -> None:
        """Add a range."""
        host_bits = network.max_prefixlen - network.prefixlen
        table = self._tables[network.version].setdefault(host_bits, {})
        table.setdefault(int(network.network_address) >> host_bits, []).append(value)

    def containing(self, address: Address) -> Iterator[Value]:
        """The values of the ranges that contain an address."""
        number = int(address)
        for host_bits, table in self._tables[address.version].items():
            yield from table.get(number >> host_bits, ())
