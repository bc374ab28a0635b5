"""What a gateway and the integration worker agree on, beyond MQTT 5."""

CONNECT_PROPERTY = ("sluicemq-client", "integration")
"""A CONNECT with this user property is rejected with 0x83 unless it can have an APPLICATION's queue. Without
authentication, it makes the client an APPLICATION."""
POSITION_PROPERTY = "sluicemq-position"
"""The last user property of each QoS 1 or 2 delivery from that queue."""
TOPIC_PREFIX = "$integrations/"
"""Such a client may always make exclusive subscriptions under it, by which workers elect the active one."""
KEEP_CODE = 0x83
"""A PUBACK with it frees the window, but leaves the message in the queue for the next connection."""
CONNACK_PROPERTY = ("sluicemq-keeps", "true")
"""The user property by which a gateway says that it knows `KEEP_CODE`. Any other would drop the message."""
IN_FLIGHT_BYTES = 8 << 20
"""A gateway sends an APPLICATION no further message while so much is unacknowledged."""
CLIENT_ID_PREFIX = "sluicemq-integration-"


def client_id(name: str) -> str:
    """That of an integration's persistent session."""
    return CLIENT_ID_PREFIX + name


def dead_letters_client_id(name: str) -> str:
    """That of the session whose Kafka topic keeps an integration's dead letters. A name has no dot."""
    return f"{client_id(name)}.dead-letters"


def resent_topic(name: str) -> str:
    """Resent dead letters arrive on it. Both sessions subscribe to it, which marks them as an integration's."""
    return f"{TOPIC_PREFIX}{name}/resent"


def marking_filter(client_id: str) -> str:
    """The `resent_topic` of either session. The id is no proof, because another cluster's bridge can have it."""
    return resent_topic(client_id.removeprefix(CLIENT_ID_PREFIX).partition(".")[0])


def position(source_partition: int, source_offset: int, queued_at_ms: int, queue_offset: int) -> str:
    """The value of `POSITION_PROPERTY`: the `id` header, and the record's time and offset in the client's topic."""
    return f"{source_partition}:{source_offset}:{queued_at_ms}:{queue_offset}"


def id_and_time(position: str) -> tuple[str, int]:
    """The id includes the time, because offsets begin again in a restored cluster."""
    id = position.rpartition(":")[0]
    return id, int(id.rpartition(":")[2])


def queue_offset(position: str) -> int:
    """The message's offset in the client's Kafka topic."""
    return int(position.rpartition(":")[2])
