"""Records of `tbmq.sys.hook.trials`: an administrator has the active router try its hooks, and gets the result.

Only the router can run them, because it alone has their lookups and functions. A trial delivers nothing, and its result
holds no payload. A request has the key `request`, and an answer the request's id.
"""

from dataclasses import dataclass

from sluicemq.contracts import typed_json

REQUEST_KEY = b"request"
SECONDS = 30.0
"""After this long, nobody waits for the answer."""


@dataclass(frozen=True, slots=True)
class TrialWanted:
    """One message to try, or else the cluster's most recent messages."""

    topic: str | None = None
    payload: str | None = None
    """If null, the topic's latest message is tried; without one, an empty payload."""
    qos: int = 1
    publisher: str = ""
    id: str = ""
    at_ms: int = 0


@dataclass(frozen=True, slots=True)
class HookCounts:
    """What one hook did to the messages that reached it."""

    name: str
    """As in `HookState`."""
    messages: int = 0
    changed: int = 0
    dropped: int = 0
    """On purpose, or because the hook failed."""
    derived: int = 0
    failed: int = 0
    error: str | None = None
    """That of its last failure."""


@dataclass(frozen=True, slots=True)
class TrialResult:
    """The answer."""

    hooks: tuple[HookCounts, ...] = ()
    """In the order in which they apply."""
    routed_topic: str | None = None
    """The topic of the one message after the transformations; null if it was dropped."""
    is_recent: bool = False
    """Whether the trial used messages that were really published."""
    failure: str | None = None
    """Why the trial could not run."""


def decode_request(value: bytes | None) -> TrialWanted:
    """Read a request; raises `RecordError`. An answer reads as a request that is too old."""
    return typed_json.load(TrialWanted, value, "a request to try the hooks")


def decode_result(value: bytes | None) -> TrialResult:
    """Read an answer; raises `RecordError`."""
    return typed_json.load(TrialResult, value, "the result of trying the hooks")
