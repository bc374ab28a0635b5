"""The SUBSCRIBEs and UNSUBSCRIBEs that a connection has set aside."""

from dataclasses import dataclass, field

from edge.mqtt.protocol import PacketType


@dataclass(slots=True)
class DeferredChanges:
    """Undecoded packets, up to a size (I10)."""

    limit: int
    holds_qos2: bool = False
    """Whether the session's inbound QoS 2 state is unknown, so that neither PUBLISH nor PUBREL can be answered."""
    frames: list[tuple[int, bytes]] = field(default_factory=list)
    size: int = 0

    @property
    def has_overflowed(self) -> bool:
        """Whether packets were dropped."""
        return self.size > self.limit

    def add(self, frame: tuple[int, bytes], size: int) -> None:
        """Keep a packet if it fits."""
        self.size += size
        if not self.has_overflowed:
            self.frames.append(frame)

    def blocks(self, first: int) -> bool:
        """Whether the packet with this first byte must wait."""
        kind, qos = first >> 4, first >> 1 & 3
        return self.holds_qos2 and (kind == PacketType.PUBREL or (kind == PacketType.PUBLISH and qos == 2))
