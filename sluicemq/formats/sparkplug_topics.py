"""Where a Sparkplug-aware broker keeps births (Sparkplug 3.0, section 10.1.4)."""

from __future__ import annotations

import re

CERTIFICATES = "$sparkplug/certificates/"
"""Followed by a birth's own topic."""
NAMESPACE = "spBv1.0/"

BIRTH_PATTERN = rf"{re.escape(NAMESPACE)}[^/]+/(?:NBIRTH|DBIRTH/[^/]+)/[^/]+"
CERTIFICATE_PATTERN = r"^(?:\$tenant/((?:[^/$][^/]*/)+))?\$sparkplug/certificates/(?=[^$])"
"""Matches what a certificate's topic has before the birth's own. Its group is the mount point, with a closing slash.
Python and Java read both patterns alike."""

_BIRTH = re.compile(BIRTH_PATTERN)


def is_birth(topic: str) -> bool:
    """Whether it is the topic of an edge node's or a device's birth."""
    return _BIRTH.fullmatch(topic) is not None
