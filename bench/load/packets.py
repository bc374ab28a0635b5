"""The few MQTT 3.1.1 packets of the loads, built and split by hand: a generator shares its cores with the broker."""

CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK, PINGRESP = 2, 3, 4, 5, 6, 7, 9, 13
"""Packet types."""
PINGREQ = b"\xc0\x00"
DISCONNECT = b"\xe0\x00"
SUBSCRIPTION_REFUSED = 0x80
CONNACK_BYTES = PUBACK_BYTES = 4
KEEP_ALIVE = 1_200
"""Seconds; longer than any load, so no generator has to ping."""
Login = tuple[str, str]
"""A user name and its password."""


def connect(
    client_id: str,
    keep_alive: int = KEEP_ALIVE,
    *,
    clean: bool = True,
    will: tuple[str, bytes] | None = None,
    login: Login | None = None,
) -> bytes:
    """A CONNECT. `will` is the topic and payload of a retained will at QoS 1."""
    flags, fields = 0x02 if clean else 0, [client_id.encode()]
    if will:
        flags |= 0x2C
        fields += [will[0].encode(), will[1]]
    if login:
        flags |= 0xC0
        fields += [text.encode() for text in login]
    header = b"\x00\x04MQTT\x04" + bytes([flags]) + keep_alive.to_bytes(2, "big")
    return _packet(0x10, header + b"".join(map(_field, fields)))


def is_accepted(connack: bytes) -> bool:
    """Whether a CONNACK accepts the client, regardless of Session Present."""
    return len(connack) >= CONNACK_BYTES and connack[:2] == b"\x20\x02" and connack[3] == 0


def subscribe(*filters: str, qos: int = 1, packet_id: int = 1) -> bytes:
    """A SUBSCRIBE."""
    return _packet(
        0x82, packet_id.to_bytes(2) + b"".join(_field(filter.encode()) + bytes([qos]) for filter in filters)
    )


def unsubscribe(filter: str, packet_id: int) -> bytes:
    """An UNSUBSCRIBE."""
    return _packet(0xA2, packet_id.to_bytes(2) + _field(filter.encode()))


def publish(topic: str, payload: bytes, packet_id: int = 1, *, qos: int = 1, retain: bool = False) -> bytes:
    """A PUBLISH."""
    identifier = packet_id.to_bytes(2) if qos else b""
    return _packet(0x30 | qos << 1 | retain, _field(topic.encode()) + identifier + payload)


def read_publish(first_byte: int, body: bytes) -> tuple[bytes, bytes, bytes]:
    """The topic and payload of a PUBLISH, and the PUBACK or PUBREC that answers it."""
    end = 2 + (body[0] << 8 | body[1])
    if first_byte & 0x06:
        answer = b"\x40\x02" if first_byte & 0x02 else b"\x50\x02"
        return body[2:end], body[end + 2 :], answer + body[end : end + 2]
    return body[2:end], body[end:], b""


def split(data: bytes) -> tuple[list[tuple[int, bytes]], bytes]:
    """The first byte and the body of each whole packet, and the bytes after the last."""
    found: list[tuple[int, bytes]] = []
    start, size = 0, len(data)
    while True:
        at, length, shift = start + 1, 0, 0
        while at < size and data[at] & 0x80:
            length |= (data[at] & 0x7F) << shift
            at, shift = at + 1, shift + 7
        if at >= size or (end := at + 1 + (length | data[at] << shift)) > size:
            return found, data[start:]
        found.append((data[start], data[at + 1 : end]))
        start = end


def _field(value: bytes) -> bytes:
    return len(value).to_bytes(2, "big") + value


def _packet(first_byte: int, body: bytes) -> bytes:
    header, length = [first_byte], len(body)
    while length > 0x7F:
        header.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*header, length]) + body
