"""Filters that nobody may subscribe to."""

from collections.abc import Iterable, Mapping

from edge.mqtt.reason_codes import ReasonCode
from sluicemq.formats.topics import EXCLUSIVE_PREFIX, parse_share, validate_filter


class DeniedFilters:
    """Rejects exactly these filters, also in their shared and exclusive forms. Wildcards are compared literally.

    Args:
        text: The filters, with commas between them.
        reason: The reason code for SUBACK; MQTT 3.x has only one.

    Raises:
        TopicError: One of them is invalid.
    """

    def __init__(self, text: str, reason: int = ReasonCode.NOT_AUTHORIZED) -> None:
        self._reason = reason
        self._filters = frozenset(filter for part in text.split(",") if (filter := part.strip()))
        for filter in self._filters:
            validate_filter(filter)

    def among(self, filters: Iterable[str]) -> Mapping[str, int]:
        """Those that are rejected, with the reason code for SUBACK."""
        if not self._filters:
            return {}
        return {filter: self._reason for filter in filters if self._is_denied(filter)}

    def _is_denied(self, filter: str) -> bool:
        if filter in self._filters:
            return True
        share = parse_share(filter)
        inner = filter.removeprefix(EXCLUSIVE_PREFIX) if share is None else share.filter
        return inner in self._filters
