"""What a starting coordinator accepts before it knows how much of a quota is used."""

from sluicemq.contracts.quotas import fits

_SHARE = (
    100  # a hundredth: ordinary traffic does not wait for the load, and a flood gains little by a restart
)


class StillLoadingError(Exception):
    """The message must wait until its quota's log is loaded."""

    def __init__(self, allowance: StartupAllowance) -> None:
        super().__init__("the quota's usage is not known yet")
        self.allowance = allowance


class StartupAllowance:
    """A small part of a quota, for the clients of the edge in this process."""

    def __init__(self, max_messages: int, max_bytes: int) -> None:
        self.is_loading = False
        """Set by whoever loads the log."""
        self._max_messages = max_messages
        self._max_bytes = max_bytes
        self._messages = self._bytes = 0

    def spend(self, size: int) -> None:
        """Count a message that arrives during the load; raises `StillLoadingError` if it does not fit."""
        messages = self._messages + 1
        size = self._bytes + size
        if not (fits(messages * _SHARE, self._max_messages) and fits(size * _SHARE, self._max_bytes)):
            raise StillLoadingError(self)
        self._messages = messages
        self._bytes = size
