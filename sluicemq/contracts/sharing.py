"""When a broadcast is kept once: in a record for a list of recipients, and in a body that stored entries share."""

from contextlib import suppress
from typing import Annotated

import msgspec

from sluicemq.contracts.cluster_settings import RecordedSetting, RecordedSettings

SMALLEST_BODY = 1_024
"""In bytes. A store needs about 200 for each reference to one."""
_SETTING = "sharing"
"""The name of a recorded setting that replaces the defaults. Its value is a `Sharing` in JSON."""


class Sharing(msgspec.Struct, frozen=True, omit_defaults=True):
    """What writers share. Readers accept any choice; tests lower these limits."""

    fewest_devices: Annotated[int, msgspec.Meta(ge=2)] = 32
    """A filter with fewer gets no lists, because the sink handles single records faster."""
    longest_list: Annotated[int, msgspec.Meta(ge=2, le=1_000)] = 1_000
    """A forwarder distributes so many in a few milliseconds."""
    smallest_body: Annotated[int, msgspec.Meta(ge=1)] = SMALLEST_BODY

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
        """The setting that gives a cluster these limits."""
        return RecordedSetting(_SETTING, self.text, author)


def sharing_in(settings: RecordedSettings) -> Sharing:
    """The limits of a cluster's writers, which read them at their start."""
    if (recorded := settings.get(_SETTING)) is not None:
        with suppress(ValueError):
            return Sharing.parse(recorded.value)
    return Sharing()
