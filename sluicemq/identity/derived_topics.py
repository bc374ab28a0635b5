"""The reserved topics on which the broker repeats what a deny rule protects, and which that rule therefore also denies.

Without this, a login with `.*` and a deny rule for `plant/secret/#` could read the same payloads under another name.
"""

from collections.abc import Iterator

from sluicemq.contracts.integration_session import TOPIC_PREFIX
from sluicemq.formats.mount_points import TENANT_TOPIC_PREFIX
from sluicemq.formats.sparkplug_topics import CERTIFICATES, NAMESPACE
from sluicemq.formats.topics import overlaps

_DEAD_LETTERS = f"{TOPIC_PREFIX}+/dead-letters"


def derived_filters(denied: str, *, with_dead_letters: bool) -> Iterator[str]:
    """The filters of the copies of a denied filter's messages.

    `with_dead_letters` says whether to include the dead letters, which may hold a message of any topic.
    """
    if denied.startswith("$"):
        return
    if with_dead_letters:
        yield _DEAD_LETTERS
    if overlaps(denied, f"{NAMESPACE}#"):
        yield CERTIFICATES + denied
    if denied.endswith("/#"):  # it may be a whole tenant
        yield TENANT_TOPIC_PREFIX + denied
    mount_point, found, rest = denied.partition(f"/{NAMESPACE}")
    if found:
        yield f"{TENANT_TOPIC_PREFIX}{mount_point}/{CERTIFICATES}{NAMESPACE}{rest}"


def names_integrations(rule: str) -> bool:
    """Whether an allow rule, as a filter or a pattern, is meant for the integrations' own topics."""
    return TOPIC_PREFIX in rule
