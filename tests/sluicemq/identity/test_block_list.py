"""Block list matching and validation."""

import random
from ipaddress import IPv4Network, IPv6Network

import pytest

from sluicemq.identity.block_list import Block, BlockList, Subject, plain_address
from sluicemq.identity.errors import InvalidError

ID, USER, ADDRESS = Subject.CLIENT_ID, Subject.USERNAME, Subject.ADDRESS


def found(block: Block, client_id: str = "c", username: str | None = "u", address: str = "192.0.2.7") -> bool:
    """Whether a single entry blocks a client."""
    blocks = BlockList([block.checked()])
    assert len(blocks) == 1
    return blocks.find(client_id, username, address, 1_000) is not None


@pytest.mark.parametrize(
    ("block", "kept_out"),
    [
        (Block(ID, "c"), True),
        (Block(ID, "u"), False),
        (Block(USER, "u"), True),
        (Block(ADDRESS, "192.0.2.7"), True),
        (Block(ADDRESS, "::ffff:192.0.2.7"), True),
        (Block(ADDRESS, "192.0.2.8"), False),
        (Block(ID, "."), False),
        (Block(ID, ".", is_pattern=True), True),
        (Block(ID, "", is_pattern=False, reason="x"), None),
        (Block(USER, "[a-u]", is_pattern=True), True),
        (Block(ADDRESS, r"192\.0\..*", is_pattern=True), True),
        (Block(ADDRESS, r"92\.0\..*", is_pattern=True), False),
        (Block(ID, "c", expires_at_ms=1_001), True),
        (Block(ID, "c", expires_at_ms=1_000), False),
        (Block(ID, "c", is_pattern=True, expires_at_ms=1_000), False),
    ],
)
def test_block_matching(block: Block, kept_out: bool | None) -> None:
    if kept_out is None:
        with pytest.raises(InvalidError, match="empty"):
            block.checked()
    else:
        assert found(block) is kept_out


def test_without_user_name() -> None:
    assert not found(Block(USER, ".*", is_pattern=True), username=None)
    assert not found(Block(USER, "None"), username=None)


def test_addresses_are_normalized() -> None:
    assert found(Block(ADDRESS, "2001:DB8:0::1"), address="2001:db8::1")
    assert found(Block(ADDRESS, "192.0.2.7"), address="::ffff:192.0.2.7")
    assert plain_address("localhost") is None
    assert not found(Block(ADDRESS, "::1"), address="a unix socket")


@pytest.mark.parametrize(
    ("block", "said"),
    [
        (Block(ADDRESS, "192.0.2"), "not an IP address"),
        (Block(ADDRESS, "192.0.2.0/33"), "not an IP address"),
        (Block(ADDRESS, "192.0.2.1-192.0.2.9"), "192.0.2.0/24"),
        (Block(ADDRESS, "10.1.2.3/8"), "write 10.0.0.0/8 for the range, or 10.1.2.3"),
        (Block(ADDRESS, "::"), "0.0.0.0/0"),
        (Block(ADDRESS, "ff02::/16"), "no client connects"),
        (Block(ADDRESS, "10.0.0.0/8", is_pattern=True), "cannot match an address"),
        (Block(ADDRESS, "10.0.0.x", is_pattern=True), "cannot match an address"),
        (Block(ADDRESS, "2001:DB8:.*", is_pattern=True), "cannot match an address"),
        (Block(ADDRESS, r"::ffff:10\..*", is_pattern=True), "cannot match an address"),
        (Block(ID, "$bridge.*", is_pattern=True), "nothing can follow"),
        (Block(ID, "(", is_pattern=True), "is invalid"),
        (Block(ID, "${clientid}", is_pattern=True), "not supported here"),
        (Block(ID, "a\0"), r"U\+0000"),
        (Block(ID, "a\ud800"), "UTF-8"),
    ],
)
def test_invalid_input_is_rejected(block: Block, said: str) -> None:
    with pytest.raises(InvalidError, match=said):
        block.checked()


def test_an_exact_entry_takes_precedence_over_a_pattern() -> None:
    blocks = BlockList([Block(ID, ".*", is_pattern=True, reason="all"), Block(USER, "u", reason="this one")])
    kept_out = blocks.find("c", "u", "a", 0)
    assert kept_out is not None
    assert kept_out.reason == "this one"


@pytest.mark.parametrize(
    ("value", "inside", "outside"),
    [
        ("10.0.0.0/8", "::ffff:10.255.255.255", "11.0.0.0"),
        ("10.0.0.0/255.0.0.0", "10.0.0.0", "9.255.255.255"),
        ("::ffff:10.0.0.0/104", "10.1.2.3", "::a01:203"),
        ("10.1.2.3/32", "10.1.2.3", "10.1.2.2"),
        ("2001:DB8::/32", "2001:db8:ffff::1", "2001:db9::"),
        ("0.0.0.0/0", "192.0.2.7", "::1"),
        ("::/0", "::1", "192.0.2.7"),
        ("fe80::/10", "fe80::1%eth0", ""),
        ("fe80::1", "fe80::1%eth0", "fe80::2%eth0"),
        ("fe80::1%eth0", "fe80::1%eth0", "fe80::1%eth1"),
    ],
)
def test_a_range_blocks_its_addresses(value, inside, outside):
    assert found(Block(ADDRESS, value), address=inside)
    assert not found(Block(ADDRESS, value), address=outside)


@pytest.mark.parametrize(("kind", "bits"), [(IPv4Network, 32), (IPv6Network, 128)])
def test_nested_and_expired_ranges_agree_with_a_scan(kind, bits):
    rng = random.Random(1)

    def network(host_bits):
        return kind(((1 << bits - 3) + rng.getrandbits(14), bits - host_bits), strict=False)

    ends = {network(rng.randrange(8)): rng.choice([None, 1, 2]) for _ in range(600)}
    blocks = BlockList(Block(ADDRESS, str(block), expires_at_ms=end).checked() for block, end in ends.items())
    addresses = [network(0).network_address for _ in range(300)]
    expected = [any(address in block and end != 1 for block, end in ends.items()) for address in addresses]
    assert [blocks.find("c", None, str(address), 1) is not None for address in addresses] == expected
    assert set(expected) == {True, False}


@pytest.mark.parametrize(
    ("block", "cause"),
    [
        (Block(ID, "10.1.2.3"), "looks like an address"),
        (Block(USER, "2001:db8::/32"), "looks like an address"),
        (Block(ID, "sensor-*"), "RE2"),
        (Block(ID, "a,b"), "list"),
        (Block(ID, "a "), "space"),
        (Block(ID, "# stolen"), "comment"),
        (Block(ID, "sensor-*", is_pattern=True), "'sensor-.*'"),
        (Block(ID, "/a.*/", is_pattern=True), "delimiters"),
        (Block(ADDRESS, "10.0.0.0"), "prefix length"),
        (Block(ID, "a", expires_at_ms=1), "expired"),
    ],
)
def test_a_doubtful_block_is_named(block, cause):
    [warning] = block.checked().warnings(1)
    assert cause in warning


@pytest.mark.parametrize(
    "block",
    [
        Block(ID, "00:11:22:33:44:55:66:77"),
        Block(ID, "Pump 7/a.b"),
        Block(ID, r"^s-\d*", is_pattern=True),
        Block(ADDRESS, r"(?:10|11)\.\d{1,3}\..*", is_pattern=True),
        Block(ADDRESS, "(?i)2001:DB8:.*", is_pattern=True),
        Block(ADDRESS, "10.0.0.0/8"),
    ],
)
def test_an_ordinary_block_is_not(block):
    assert block.checked().warnings(1) == []
