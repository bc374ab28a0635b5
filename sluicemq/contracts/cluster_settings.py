"""The settings that a cluster records in `tbmq.sys.state`, because a node with another value would destroy sessions.

Key = `setting/<unique id>`, so compaction replaces none; value = JSON. Of a setting's records, the first with the
highest revision counts. Concurrent writers therefore agree. A record never holds a secret.
"""

import json
import uuid
import zlib
from contextlib import suppress
from dataclasses import dataclass, replace

from sluicemq.contracts import typed_json
from sluicemq.contracts.wall_clock import epoch_ms
from sluicemq.formats.errors import RecordError

KEY_PREFIX = b"setting/"
STORE = "SLUICEMQ_STORE"
"""Its value is the id that the store holds; empty for a cluster without a store."""
NO_STORE = "none"
"""What an operator writes in place of a store's URL, to run without one."""
APPLICATION_CLIENTS = "SLUICEMQ_APPLICATION_CLIENTS"
ID_VALIDATION = "TB_APP_PERSISTED_MSG_CLIENT_ID_VALIDATION"
BINDING = (STORE, APPLICATION_CLIENTS, ID_VALIDATION)
"""The settings with which a node must agree to start."""
RESTORE = "restore"
"""Not a setting: the id of the backup that is being restored, and empty afterwards. Until then, no node starts.

Afterwards, `location` has the id.
"""
MAY_DIFFER, SAME = "may-differ", "same"
"""The values of any other recorded setting: whether a difference between nodes is intended."""

_LONGEST = 120  # characters of a value in a status report or a message


def store_url(setting: str | None) -> str | None:
    """The URL in a value of `SLUICEMQ_STORE`, if it has one."""
    return None if setting in ("", NO_STORE) else setting


@dataclass(frozen=True, slots=True)
class RecordedSetting:
    """One record."""

    name: str
    """The environment variable."""
    value: str
    author: str = ""
    """Who chose the value, such as `gw1`."""
    revision: int = 1
    location: str = ""
    """A store's URL without login and options. Several locations can name one store."""
    emptied_at_ms: int = 0
    """When the sink last found the store empty; 0 if it never has."""

    def encode(self) -> tuple[bytes, bytes]:
        """Key and value."""
        return KEY_PREFIX + uuid.uuid4().hex.encode(), typed_json.dump(self)

    def after(self, earlier: RecordedSetting | None) -> RecordedSetting:
        """This record with the revision that replaces `earlier`."""
        return replace(self, revision=earlier.revision + 1 if earlier else 1)

    def emptied(self) -> RecordedSetting:
        """This record with the note that the store has just been found empty."""
        return replace(self, emptied_at_ms=epoch_ms())

    def __str__(self) -> str:
        if self.name != STORE or not self.value:
            return quoted(self.value)
        return f"{self.location} (id {self.value})"


class RecordedSettings:
    """The settings that count, given the topic's records in order."""

    def __init__(self) -> None:
        self._records: dict[bytes, RecordedSetting] = {}

    def take(self, key: bytes, value: bytes | None) -> None:
        """Apply a record under `KEY_PREFIX`. A malformed one counts as a tombstone."""
        self._records.pop(key, None)
        with suppress(RecordError):
            self._records[key] = typed_json.load(RecordedSetting, value, "a recorded setting")

    def get(self, name: str) -> RecordedSetting | None:
        """The record that counts; None if there is none."""
        records = [record for record in list(self._records.values()) if record.name == name]
        return max(records, key=lambda record: record.revision, default=None)  # the first of equals


def shortened(value: str) -> str:
    """A value of bounded length. Different values stay different."""
    if len(value) <= _LONGEST:
        return value
    return f"{value[: _LONGEST - 11]}…({zlib.crc32(value.encode(errors='replace')):08x})"


def quoted(value: str) -> str:
    """A value for a message."""
    text = shortened(value)
    if not text:
        return "unset"
    return f"'{text}'" if text.isprintable() else json.dumps(text)
