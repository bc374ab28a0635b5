"""Time that passes only when a test says so."""


class Clock:
    """A manually advanced clock."""

    now = 1_700_000_000.0

    def __call__(self) -> float:
        return self.now
