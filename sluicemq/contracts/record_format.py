"""The versions of the Kafka records and the session store, and which of them a cluster writes.

Version 2 has a broadcast once: in a record for a list of recipients, and in a body that their stored entries share.
Version 3 has an ordinary will in its session's record, instead of a record of its own.

Older readers would miss those messages and wills, so a cluster writes a version only once it has recorded its setting.
"""

from contextlib import suppress
from typing import Annotated

import msgspec

from sluicemq.contracts.cluster_settings import RecordedSetting, RecordedSettings

NEWEST_FORMAT = 3
FORMAT = "format-2"
"""The name of version 2's recorded setting. Its value is a `Sharing` in JSON."""
_FORMAT_3 = "format-3"


class Sharing(msgspec.Struct, frozen=True, omit_defaults=True):
    """What writers of version 2 share. Readers accept any choice; tests lower these limits."""

    fewest_devices: Annotated[int, msgspec.Meta(ge=2)] = 32
    """A filter with fewer gets no lists, because the sink handles single records faster."""
    longest_list: Annotated[int, msgspec.Meta(ge=2, le=1_000)] = 1_000
    """A forwarder distributes so many in a few milliseconds."""
    smallest_body: Annotated[int, msgspec.Meta(ge=1)] = 1_024
    """In bytes. A store needs about 200 for each reference to one."""

    @property
    def text(self) -> str:
        """As JSON."""
        return msgspec.json.encode(self).decode()

    @classmethod
    def parse(cls, text: str) -> Sharing:
        """The inverse of `text`; raises `ValueError`."""
        try:
            return msgspec.json.decode(text, type=cls)
        except msgspec.DecodeError as error:
            raise ValueError(f"invalid limits for lists of recipients: {error}") from None

    def recorded_by(self, author: str) -> RecordedSetting:
        """The setting that makes a cluster write version 2."""
        return RecordedSetting(FORMAT, self.text, author)


def sharing_in(settings: RecordedSettings) -> Sharing | None:
    """None while a cluster writes version 1."""
    if (recorded := settings.get(FORMAT)) is not None:
        with suppress(ValueError):
            return Sharing.parse(recorded.value)
    return None


def format_in(settings: RecordedSettings) -> int:
    """The version that a cluster writes."""
    if sharing_in(settings) is None:
        return 1
    return 2 if settings.get(_FORMAT_3) is None else 3


def newest_format(author: str, sharing: Sharing | None = None) -> list[RecordedSetting]:
    """The settings that make a cluster write `NEWEST_FORMAT`."""
    return [(sharing or Sharing()).recorded_by(author), RecordedSetting(_FORMAT_3, "{}", author)]
