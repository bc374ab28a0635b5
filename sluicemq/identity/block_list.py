"""The in-memory block list that gateways check at each CONNECT. No I/O."""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum

from sluicemq.formats.mount_points import MountPoint, split_client_id
from sluicemq.identity.addresses import NetworkIndex, is_address, parse_address, parse_network
from sluicemq.identity.block_mistakes import check_block_pattern, name_warning, pattern_warning
from sluicemq.identity.credentials import check_name
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.mount_points import typed_mount_point
from sluicemq.identity.patterns import check_pattern, matches

_YEAR_10000_MS = 253_402_300_800_000  # no later time can be shown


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
    """A client id, user name, IP address or range, or a pattern that must match all of a name or address."""
    is_pattern: bool = False
    reason: str = ""
    """A note for operators."""
    expires_at_ms: int | None = None
    """Epoch milliseconds; None for a permanent block."""
    mount_point: str | None = None
    """The only tenant that it concerns; empty for the clients outside all tenants, and None for every client."""

    @property
    def scope(self) -> str:
        """Whom it concerns, as a phrase that follows the value; empty for every client."""
        if self.mount_point is None:
            return ""
        return f" in the tenant {self.mount_point}" if self.mount_point else " outside the tenants"

    def is_over(self, now_ms: int) -> bool:
        """Whether it has expired."""
        return self.expires_at_ms is not None and self.expires_at_ms <= now_ms

    def shortens(self, earlier: Block, now_ms: int) -> bool:
        """Whether it would let clients in sooner than the entry that it replaces."""
        if self.expires_at_ms is None:
            return False
        return not earlier.is_over(max(self.expires_at_ms, now_ms))

    def normalized(self) -> Block:
        """The entry as it is stored: an address or range has one spelling.

        Raises:
            InvalidError: The value is malformed.
        """
        check_name(self.value, "value")
        if self.mount_point and (typed := typed_mount_point(self.mount_point)) != self.mount_point:
            return replace(self, mount_point=typed).normalized()
        if self.is_pattern:
            check_pattern(self.value, placeholders=False)
        elif self.subject is Subject.ADDRESS:
            text = self.value.strip()
            value = plain_address(text) or parse_network(text)
            if not isinstance(value, str) and value.num_addresses == 1:
                return replace(self, value=str(value.network_address))
            return replace(self, value=str(value))
        return self

    def checked(self) -> Block:
        """Validate a new entry and return it normalized.

        Raises:
            InvalidError: The value is malformed, or can match no client.
        """
        block = self.normalized()
        is_for_address = self.subject is Subject.ADDRESS
        if self.reason:
            check_name(self.reason, "reason")
        if not 0 <= (self.expires_at_ms or 0) < _YEAR_10000_MS:
            raise InvalidError("the expiry is not between 1970 and 9999: leave it out for a permanent block")
        if block.subject is Subject.CLIENT_ID and block.mount_point is not None:
            tenant, own_id = split_client_id(block.value)
            if tenant and tenant != block.mount_point:
                raise InvalidError(
                    f"that is an id in the tenant {tenant!r}: give {own_id!r} to block it{block.scope}"
                )
        if block.is_pattern:
            check_block_pattern(block.value, is_for_address=is_for_address)
        elif is_for_address:
            network = parse_network(block.value)
            if network.is_unspecified or network.is_multicast:
                raise InvalidError(
                    f"no client connects from {block.value}: give its own address, or 0.0.0.0/0 and ::/0 for all"
                )
        return block

    def warnings(self, now_ms: int) -> list[str]:
        """One line for each reason why a well-formed entry probably blocks less than its author meant."""
        found = []
        if self.is_pattern:
            if warning := pattern_warning(self.value):
                found.append(f"the pattern {self.value!r} {warning}")
        elif self.subject is not Subject.ADDRESS:
            if warning := name_warning(self.value):
                found.append(f"the {self.subject} {self.value!r} {warning}")
        elif self.value.endswith((".0", "::")):
            found.append(f"{self.value} is one address: for a range, add a prefix length such as /24")
        if self.is_over(now_ms):
            found.append(f"the block of {self.value!r} has already expired")
        return found


class BlockList:
    """Blocks indexed for lookup."""

    def __init__(self, blocks: Iterable[Block]) -> None:
        """`blocks` must be validated, and may include expired entries."""
        by_scope: defaultdict[str | None, list[Block]] = defaultdict(list)
        for block in blocks:
            by_scope[block.mount_point].append(block)
        self._count = sum(map(len, by_scope.values()))
        self._indexes = {scope: _Index(of_scope) for scope, of_scope in by_scope.items()}

    def __len__(self) -> int:
        return self._count

    def find(
        self, client_id: str, username: str | None, address: str, now_ms: int, mount_point: str | None = None
    ) -> Block | None:
        """The active entry that blocks a client, if any.

        `client_id` is the client's own, and `address` has no port. `mount_point` is empty outside all tenants, and
        None while it is unknown. A block may name a tenant's client by its own id or by the cluster's.
        """
        client_ids = [client_id, MountPoint(mount_point).client_id(client_id)] if mount_point else [client_id]
        indexes = filter(None, map(self._indexes.get, dict.fromkeys((None, mount_point))))
        found = (index.find(name, username, address, now_ms) for index in indexes for name in client_ids)
        return next(filter(None, found), None)


class _Index:
    """The blocks of one scope."""

    def __init__(self, blocks: Iterable[Block]) -> None:
        self._exact: dict[tuple[Subject, str], Block] = {}
        self._patterns: list[Block] = []
        self._ranges: NetworkIndex[Block] = NetworkIndex()
        for block in blocks:
            if block.is_pattern:
                self._patterns.append(block)
            elif block.subject is Subject.ADDRESS and "/" in block.value:
                self._ranges.add(parse_network(block.value), block)
            else:
                self._exact[block.subject, block.value] = block

    def find(self, client_id: str, username: str | None, address: str, now_ms: int) -> Block | None:
        parsed = parse_address(address)
        names = {
            Subject.CLIENT_ID: client_id,
            Subject.USERNAME: username,
            Subject.ADDRESS: str(parsed or address),
        }
        # A link-local address ends in the name of an interface, which a block need not have.
        for subject, name in (*names.items(), (Subject.ADDRESS, str(parsed).partition("%")[0])):
            if name is None:
                continue
            block = self._exact.get((subject, name))
            if block is not None and not block.is_over(now_ms):
                return block
        for block in self._ranges.containing(parsed) if parsed else ():
            if not block.is_over(now_ms):
                return block
        for block in self._patterns:
            name = names[block.subject]
            if name is not None and not block.is_over(now_ms) and matches(block.value, name):
                return block
        return None


def plain_address(text: str) -> str | None:
    """Normalize an IP address, unwrapping IPv4-mapped IPv6; None if it is invalid."""
    address = parse_address(text)
    return None if address is None else str(address)


def default_subject(value: str, remedy: str) -> Subject:
    """The subject of an entry that names none.

    Raises:
        InvalidError: The value looks like an address. Some client ids do too, so either guess could block nobody.
    """
    if is_address(value.strip()):
        raise InvalidError(f"{value!r} looks like an address, but the default is a client id: {remedy}")
    return Subject.CLIENT_ID
