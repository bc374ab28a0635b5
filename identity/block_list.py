"""The in-memory block list that gateways check at each CONNECT. No I/O."""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

from identity.credentials import check_name
from identity.errors import InvalidError
from identity.patterns import check_pattern, matches


class Subject(StrEnum):
    """The client attribute that a block matches."""

    CLIENT_ID = "client-id"
    USERNAME = "username"
    ADDRESS = "address"


@dataclass(frozen=True, slots=True)
class Block:
    """One entry of the list."""

    subject: Subject
    value: str
    """A client id, user name or IP address, or a pattern that must match all of one."""
    is_pattern: bool = False
    reason: str = ""
    """A note for operators."""
    expires_at_ms: int | None = None
    """Epoch milliseconds; None for a permanent block."""

    def is_over(self, now_ms: int) -> bool:
        """Whether it has expired."""
        return self.expires_at_ms is not None and self.expires_at_ms <= now_ms

    def checked(self) -> Block:
        """Validate the entry and return it with its address normalized.

        Raises:
            InvalidError: The value is invalid.
        """
        check_name(self.value, "value")
        if self.is_pattern:
            check_pattern(self.value, placeholders=False)
        elif self.subject is Subject.ADDRESS:
            address = plain_address(self.value)
            if address is None:
                raise InvalidError(
                    f"{self.value!r} is not an IP address: use the form 192.0.2.7, or a pattern"
                )
            return Block(self.subject, address, False, self.reason, self.expires_at_ms)
        return self


class BlockList:
    """Blocks indexed for lookup."""

    def __init__(self, blocks: Iterable[Block]) -> None:
        """`blocks` must be validated, and may include expired entries."""
        self._exact: dict[tuple[Subject, str], Block] = {}
        self._patterns: list[Block] = []
        for block in blocks:
            if block.is_pattern:
                self._patterns.append(block)
            else:
                self._exact[block.subject, block.value] = block

    def __len__(self) -> int:
        return len(self._exact) + len(self._patterns)

    def find(self, client_id: str, username: str | None, address: str, now_ms: int) -> Block | None:
        """The active entry that blocks a client, if any. `address` has no port."""
        names = {
            Subject.CLIENT_ID: client_id,
            Subject.USERNAME: username,
            Subject.ADDRESS: plain_address(address) or address,
        }
        for subject, name in names.items():
            if name is None:
                continue
            block = self._exact.get((subject, name))
            if block is not None and not block.is_over(now_ms):
                return block
        for block in self._patterns:
            name = names[block.subject]
            if name is not None and not block.is_over(now_ms) and matches(block.value, name):
                return block
        return None


def plain_address(text: str) -> str | None:
    """Normalize an IP address, unwrapping IPv4-mapped IPv6; None if it is invalid."""
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        return None
    mapped = address.ipv4_mapped if isinstance(address, ipaddress.IPv6Address) else None
    return str(mapped or address)
