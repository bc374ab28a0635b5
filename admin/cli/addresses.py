"""HOST:PORT as an option's value."""

from admin.errors import UsageError
lazy from sluicemq.telemetry.addresses import parse_listen


def parse_address(text: str) -> tuple[str, int]:
    """Split HOST:PORT, with an IPv6 address in brackets; raises UsageError if it is invalid."""
    try:
        return parse_listen(text)
    except ValueError as error:
        raise UsageError(str(error)) from None
