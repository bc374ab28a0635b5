"""Where a Sparkplug-aware broker keeps births (Sparkplug 3.0, section 10.1.4)."""

from __future__ import annotations

import re

CERTIFICATES = "$sparkplug/certificates/"
"""Followed by a birth's own topic."""
NAMESPACE = "spBv1.0/"

_BIRTH = re.compile(rf"{re.escape(NAMESPACE)}[^/]+/(?:NBIRTH|DBIRTH/[^/]+)/[^/]+")


def is_birth(topic: str) -> bool:
    """Whether it is the topic of an edge node's or a device's birth."""
    return _BIRTH.fullmatch(topic) is not None
