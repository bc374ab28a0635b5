"""A presence message: one change of a client's state, on `$SYS/clients/<client>/state` (docs/presence.md)."""

import hashlib
import re
from dataclasses import dataclass, replace
from urllib.parse import quote

import msgspec

from sluicemq.formats.mount_points import MountPoint, split_client_id
from sluicemq.formats.system_topics import PRESENCE
from sluicemq.formats.topics import MAX_TOPIC_BYTES

ONLINE, OFFLINE, ENDED = "online", "offline", "ended"
"""The states. Only a persistent session has the last."""
NEW_SESSION, RESUMED = "new_session", "resumed"
"""The reasons for `online`."""
NODE_LOST, ABANDONED, UNKNOWN = "node_lost", "abandoned", "unknown"
"""The reasons for `offline` that have no MQTT reason code."""
EXPIRED, DELETED, CLEAN_START, TYPE_CHANGED = "expired", "deleted", "clean_start", "client_type_changed"
"""The reasons for `ended`."""

_HEAD, _TAIL = PRESENCE.split("+")
_MAX_LEVEL_BYTES = MAX_TOPIC_BYTES - len(_HEAD + _TAIL)
_PLANE_ENDS = "".join(chr(plane << 16 | end) for plane in range(17) for end in (0xFFFE, 0xFFFF))
# A subscriber may treat control characters and noncharacters as a malformed packet (§1.5.4), again at each redelivery.
_UNSAFE = re.compile(f"[%/+#\0-\x1f\x7f-\x9f\ufdd0-\ufdef{_PLANE_ENDS}]+")


@dataclass(frozen=True, slots=True)
class PresenceChange:
    """The message's JSON fields."""

    client_id: str
    state: str
    reason: str
    time: int
    """When the owner decided it, ms since 1970."""
    node: str
    user: str | None
    connection: str
    sequence: int
    """Rises with each change of a client id."""

    @property
    def size(self) -> int:
        """The length of its texts that a client chooses, in topic and payload."""
        return 2 * len(self.client_id) + len(self.user or "")


def messages_of(change: PresenceChange) -> list[tuple[str, bytes]]:
    """Topics and payloads: one for the whole cluster, and one for the client's tenant if it has any."""
    messages = [(topic_of(change.client_id), encode(change))]
    tenant, own_id = split_client_id(change.client_id)
    if tenant:
        mount = MountPoint(tenant)
        added_bytes = len(mount.topic(PRESENCE).encode()) - len(PRESENCE)
        topic = mount.topic(topic_of(own_id, _MAX_LEVEL_BYTES - added_bytes))
        messages.append((topic, encode(replace(change, client_id=own_id))))
    return messages


def topic_of(client_id: str, max_level_bytes: int = _MAX_LEVEL_BYTES) -> str:
    """A client's topic, which is valid for any id and differs from that of all others."""
    level = _UNSAFE.sub(lambda found: quote(found[0], safe=""), client_id)
    if len(level.encode()) > max_level_bytes:
        level = "%sha256-" + hashlib.sha256(client_id.encode()).hexdigest()
    return _HEAD + level + _TAIL


def encode(change: PresenceChange) -> bytes:
    """The payload."""
    return msgspec.json.encode(change)
