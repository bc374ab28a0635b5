"""Link messages of the publish path: probes and end offsets."""

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.probe_record import ProbeAnswer

DELAYED_QUOTA_EXCEEDED = Result("the cluster holds its maximum number of delayed messages")
RETAINED_QUOTA_EXCEEDED = Result("the cluster's quota of retained messages is used up")


class ProbeSent(Event, frozen=True):
    """The probe is durable. The router will answer it on the edge's downlink."""


class SendProbe(Query[ProbeSent], frozen=True):
    """Append a probe for this edge to every partition of `tbmq.msg.all`."""


class ProbeAnswered(Request, frozen=True):
    """From the downlink that an edge shares with the coordinator in its process. Ignored from a remote edge."""

    answer: ProbeAnswer


class RouterAnswered(Event, frozen=True):
    """The router has answered one of the coordinator's probes."""


class AwaitRouter(Query[RouterAnswered], frozen=True):
    """Wait until messages are being routed."""


class PublishEnds(Event, frozen=True):
    """The high watermarks (exclusive) of `tbmq.msg.all`, by partition."""

    ends: tuple[int, ...]


class GetPublishEnds(Query[PublishEnds], frozen=True):
    """Get offsets above those of all publishes that this edge has settled."""
