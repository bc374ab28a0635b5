"""The heaps of the Spark jobs. They are limits: a JVM takes the memory only when large messages arrive."""

from sluicemq.contracts.sizing import DEFAULT_HEAP_MIB, heap_for_devices
from sluicemq.formats.message_topics import LARGEST_PACKET_BYTES, MAX_PACKET_BYTES
lazy from sluicemq.configuration.startup import configured_text

PACKET_VARIABLE = "NETTY_MAX_PAYLOAD_SIZE"

_DEFAULT_PARTITIONS = 4
_PACKETS_PER_TASK = 24
"""A task has up to a dozen row buffers, each of which grows to twice the largest row."""


def packet_limit(given: str | None = None) -> int:
    """The gateways' packet limit, by default the configured one. They report an invalid value themselves."""
    given = given or configured_text(PACKET_VARIABLE) or ""
    return int(given) if given.isdecimal() and int(given) <= LARGEST_PACKET_BYTES else MAX_PACKET_BYTES


def router_heap(devices: int | None, packet_bytes: int, partitions: int = _DEFAULT_PARTITIONS) -> int | None:
    """MiB for a router's driver and each executor; None if the defaults are enough."""
    beyond_defaults = max(0, partitions * packet_bytes - _DEFAULT_PARTITIONS * MAX_PACKET_BYTES)
    buffers = 2 * _PACKETS_PER_TASK * beyond_defaults >> 20  # two generations overlap
    heap = (heap_for_devices(devices) or DEFAULT_HEAP_MIB) + buffers
    return heap if heap > DEFAULT_HEAP_MIB else None


def extra_heap(packet_bytes: int, slots: int) -> int:
    """The MiB that a raised packet limit adds to the heap of another job."""
    return _PACKETS_PER_TASK * slots * max(0, packet_bytes - MAX_PACKET_BYTES) >> 20
