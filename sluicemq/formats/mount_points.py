"""Translates between the names that a tenant's client uses and those that the cluster uses (docs/tenants.md).

Under the mount point `acme`:

    the client's own                    the cluster's
    plant/7                             acme/plant/7
    $aws/things/7                       $tenant/acme/$aws/things/7
    $share/workers/jobs/#               $share/workers/acme/jobs/#
    $exclusive/jobs                     $exclusive/acme/jobs
    $delayed/10/plant/7                 $delayed/10/acme/plant/7
    the client id sensor-1              $tenant:acme:sensor-1

Topics that begin with `$` have a root of their own. Under `acme/` the client's filter `#` would match them, which MQTT
forbids [MQTT-4.7.2-1].

No mount point lies inside another, so each of the cluster's names belongs to at most one tenant (I29).
"""

from __future__ import annotations

from sluicemq.formats.errors import TopicError
from sluicemq.formats.topics import (
    DELAYED_PREFIX,
    EXCLUSIVE_PREFIX,
    MAX_TOPIC_BYTES,
    QUEUE_PREFIX,
    SHARE_PREFIX,
    parse_exclusive,
    parse_share,
)

TENANT_ID_PREFIX = "$tenant:"
"""Begins the cluster's id of each mounted client. No other client may choose such an id."""
TENANT_TOPIC_PREFIX = "$tenant/"
MAX_MOUNT_POINT_BYTES = 200
_ID_SEPARATOR = ":"
_FILTER_PREFIXES = (SHARE_PREFIX, QUEUE_PREFIX, EXCLUSIVE_PREFIX)


class MountPoint:
    """One tenant's translation."""

    __slots__ = ("_id_prefix", "_reserved_root", "_root", "name")

    def __init__(self, name: str) -> None:
        """`name` has passed `validate_mount_point`."""
        self.name = name
        self._root = f"{name}/"
        self._reserved_root = f"{TENANT_TOPIC_PREFIX}{name}/"
        self._id_prefix = f"{TENANT_ID_PREFIX}{name}{_ID_SEPARATOR}"

    def client_id(self, own_id: str) -> str:
        """The cluster's id of a client."""
        return self._id_prefix + own_id

    def has_client(self, client_id: str) -> bool:
        """Whether one of the cluster's ids is of this tenant."""
        return client_id.startswith(self._id_prefix)

    def topic(self, own_topic: str) -> str:
        """The cluster's name of a topic, or of a filter that is neither shared nor exclusive."""
        root = self._reserved_root if own_topic.startswith("$") else self._root
        return root + own_topic

    def own_topic(self, topic: str) -> str | None:
        """The inverse of `topic`; None if the tenant has no name for it."""
        is_reserved = topic.startswith("$")
        root = self._reserved_root if is_reserved else self._root
        if not topic.startswith(root):
            return None
        own_topic = topic[len(root) :]
        # Only a client outside can publish to `acme/` or `acme/$x`, which `acme/#` matches.
        if not own_topic or own_topic.startswith("$") != is_reserved:
            return None
        return own_topic

    def published_topic(self, own_topic: str) -> str:
        """Like `topic`, for that of a PUBLISH, which may have a valid `$delayed/<seconds>/`."""
        if not own_topic.startswith(DELAYED_PREFIX):
            return self.topic(own_topic)
        seconds, _, target = own_topic.removeprefix(DELAYED_PREFIX).partition("/")
        return f"{DELAYED_PREFIX}{seconds}/{self.topic(target)}"

    def filter(self, own_filter: str) -> str:
        """The cluster's name of a valid filter."""
        prefix, plain = _split_filter(own_filter)
        return prefix + self.topic(plain) if plain else own_filter

    def own_filter(self, filter: str) -> str | None:
        """The inverse of `filter`; None if it reaches outside the tenant."""
        prefix, plain = _split_filter(filter)
        if not plain:
            return filter
        own_plain = self.own_topic(plain)
        return None if own_plain is None else prefix + own_plain


def _split_filter(filter: str) -> tuple[str, str]:
    """The shared or exclusive prefix, and the rest. The rest is empty in an exclusive filter that nobody can claim."""
    if (share := parse_share(filter)) is not None:
        return filter.removesuffix(share.filter), share.filter
    claimed = parse_exclusive(filter)
    if claimed is None:
        return "", filter
    return EXCLUSIVE_PREFIX, "" if claimed.startswith(_FILTER_PREFIXES) else claimed


def split_client_id(client_id: str) -> tuple[str, str]:
    """A client's mount point, which is empty if it has none, and the id by which it knows itself."""
    if not client_id.startswith(TENANT_ID_PREFIX):
        return "", client_id
    mount_point, _, own_id = client_id.removeprefix(TENANT_ID_PREFIX).partition(_ID_SEPARATOR)
    return mount_point, own_id


def is_too_long(name: str) -> bool:
    """Whether a mounted name no longer fits into a string of MQTT."""
    # Only a name near the limit needs encoding: a character has at most four bytes.
    return len(name) * 4 > MAX_TOPIC_BYTES and len(name.encode()) > MAX_TOPIC_BYTES


def parse_mount_point(text: str) -> str:
    """A mount point as a user has written it, possibly with a closing `/`. Raises as `validate_mount_point`."""
    name = text.removesuffix("/")
    validate_mount_point(name)
    return name


def validate_mount_point(name: str) -> None:
    """Raise `TopicError` with the reason why a name cannot be a mount point."""
    shown = f"the mount point {name[:80]!r}"
    levels = name.split("/")
    if "+" in name or "#" in name:
        raise TopicError(f"{shown} has a wildcard: write it without + and #")
    if any(level.startswith("$") for level in levels):
        raise TopicError(
            f"{shown} or one of its levels begins with $, which is reserved: choose another name"
        )
    if not all(levels):
        raise TopicError(f"{shown} has an empty level: write it like acme or customers/acme")
    if _ID_SEPARATOR in name:
        raise TopicError(f"{shown} has a colon, which ends it in client ids: choose another name")
    if not name.isprintable() or name != name.strip():
        raise TopicError(f"{shown} has an invisible character, or a space at one end: retype it")
    if len(name.encode()) > MAX_MOUNT_POINT_BYTES:
        raise TopicError(f"{shown} is longer than {MAX_MOUNT_POINT_BYTES} bytes of UTF-8: shorten it")
