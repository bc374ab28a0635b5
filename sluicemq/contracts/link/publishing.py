"""Link messages of the publish path: probes, end offsets and QoS 2 recovery."""

from typing import Annotated

import msgspec

from sluicemq.contracts.link.messages import Event, Query, Request
from sluicemq.contracts.link.port import Result
from sluicemq.contracts.probe_record import ProbeAnswer
from sluicemq.contracts.session_event import InboundExchange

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


class ExchangesRecovered(Event, frozen=True):
    """The exchanges whose message is in Kafka, all confirmed."""

    exchanges: tuple[InboundExchange, ...]


class RecoverExchanges(Query[ExchangesRecovered], frozen=True):
    """Determine the outcome of a resumed session's inbound QoS 2 exchanges."""

    client_id: str
    exchanges: Annotated[tuple[InboundExchange, ...], msgspec.Meta(max_length=65_535)]
