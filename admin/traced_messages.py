"""Groups the steps of a trace by message, and describes them."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from admin.formatting import mqtt_version

_CLIENT_STEPS = ("connect", "connack", "subscribe", "unsubscribe", "ended")
_NO_SUBSCRIPTION = 0x11


@dataclass(eq=False)
class TracedMessage:
    """The steps of one message."""

    steps: list[dict[str, Any]] = field(default_factory=list)

    @property
    def position(self) -> str | None:
        """Its position in `tbmq.msg.all`, once that is known."""
        return next((step["message"] for step in self.steps if step.get("message")), None)

    @property
    def is_of_client(self) -> bool:
        """Whether this is no message, but one step in a client's life, such as its CONNECT."""
        return self.steps[0]["step"] in _CLIENT_STEPS

    @property
    def label(self) -> str:
        """Its position, or else its publish id: a remote edge's publish has no known position until it is routed."""
        return self.position or str(self.steps[0].get("publish") or "")

    def ordered(self) -> Iterator[tuple[float, dict[str, Any]]]:
        """Yield (ms since the first step, step) in time order, subject to clock skew between machines."""
        ordered = sorted(self.steps, key=step_time_ms)
        begins = step_time_ms(ordered[0]) if ordered else 0.0
        for step in ordered:
            yield step_time_ms(step) - begins, step


class TracedMessages:
    """Groups trace steps by message."""

    def __init__(self, limit: int) -> None:
        """Keep `limit` messages. A late step of an evicted one counts as a new message."""
        self._limit = limit
        self.messages: list[TracedMessage] = []
        self.left_out = 0
        """Steps that gateways omitted because of their rate limit."""
        self.evicted = 0
        self._by_publish: dict[str, TracedMessage] = {}
        self._by_position: dict[str, TracedMessage] = {}

    def take(self, step: dict[str, Any]) -> TracedMessage:
        """Add a step; return the message that it belongs to."""
        self.left_out += int(step.get("left_out", 0))
        publish = step.get("publish")
        position = step.get("message")
        message = self._by_position.get(position or "") or self._by_publish.get(publish or "")
        if message is None:
            message = TracedMessage()
            self.messages.append(message)
        elif (
            publish and (other := self._by_publish.get(publish)) not in (None, message) and other is not None
        ):
            # A delivery was reported before the publish was known to be the same message.
            message.steps += other.steps
            self.messages.remove(other)
        if publish:
            self._by_publish[publish] = message
        if position:
            self._by_position[position] = message
        message.steps.append(step)
        if len(self.messages) > self._limit:
            self._unindex(self.messages.pop(0))
            self.evicted += 1
        return message

    def _unindex(self, message: TracedMessage) -> None:
        for step in message.steps:
            self._by_publish.pop(step.get("publish", ""), None)
            self._by_position.pop(step.get("message", ""), None)


def step_time_ms(step: dict[str, Any]) -> float:
    """A step's time: the Kafka timestamp for a routed record, otherwise the gateway's clock."""
    if step["step"] == "routed" and "kafka" in step:
        return float(step["kafka"]["at_ms"])
    return float(step["at_ms"])


def describe_step(step: dict[str, Any]) -> str:
    """Describe a step."""
    node = step["node"]
    client = step.get("client")
    qos = "" if step.get("qos") is None else f", QoS {step['qos']}"
    packet = f", packet {step['packet_id']}" if step.get("packet_id") else ""
    kafka = step.get("kafka")
    record = f"{kafka['topic']} {kafka['partition']}:{kafka['offset']}" if kafka else ""
    match step["step"]:
        case "received":
            return f"{node}: PUBLISH from {client}{qos}{packet}, {step.get('bytes', 0)} bytes"
        case "appended":
            where = record or ("in the edge's uplink" if step.get("uplink") else "not routed yet")
            return f"{node}: written to Kafka, {where}"
        case "refused":
            return f"{node}: PUBLISH from {client} rejected: {step.get('reason')}"
        case "routed":
            return f"router: {record}, for {step.get('filter')}" + (f" of {client}" if client else "")
        case "sent":
            return f"{node}: PUBLISH to {client}{qos}" + (", DUP" if step.get("dup") else "")
        case "queued":
            return f"{node}: waiting for the in-flight window of {client}{qos}"
        case "acknowledged":
            rejection = step.get("reason")
            return (
                f"{node}: {client} "
                + (f"rejected it, {rejection}" if rejection else "acknowledged it")
                + packet
            )
        case "dropped":
            return f"{node}: not delivered to {client}: {step.get('reason')}"
        case other:
            return f"{node}: {_describe_client_step(step) if other in _CLIENT_STEPS else other}"


def is_failure(step: dict[str, Any]) -> bool:
    """Whether something was rejected, dropped or ended for an error."""
    return "reason" in step


def _describe_client_step(step: dict[str, Any]) -> str:
    client = step.get("client")
    filter = step.get("filter")
    code = step.get("code")
    match step["step"]:
        case "connect":
            return f"CONNECT of {client} from {step.get('address')}: {_connect_options(step)}"
        case "connack" if is_failure(step):
            return f"CONNECT of {client} rejected: {_reason(step)}"
        case "connack":
            return (
                f"{client} accepted, with {'its earlier' if step.get('session_present') else 'a new'} session"
            )
        case "subscribe":
            outcome = f"rejected, {_reason(step)}" if is_failure(step) else f"granted QoS {code}"
            return f"SUBSCRIBE of {client} to {filter}: {outcome}"
        case "unsubscribe" if is_failure(step):
            return f"UNSUBSCRIBE of {client} from {filter}: failed, {_reason(step)}"
        case "unsubscribe":
            outcome = "it had no such subscription" if code == _NO_SUBSCRIPTION else "done"
            return f"UNSUBSCRIBE of {client} from {filter}: {outcome}"
        case _ if code is None:
            return f"the connection of {client} closed without a DISCONNECT"
        case _:
            return f"the connection of {client} ended: {_reason(step)}"


def _connect_options(step: dict[str, Any]) -> str:
    options = [
        f"MQTT {mqtt_version(step.get('protocol', 0))}",
        f"user {step['user_name']}" if "user_name" in step else "no user name",
        "clean start" if step.get("clean_start") else "no clean start",
        f"keep alive {step.get('keep_alive')} s",
    ]
    if "will_topic" in step:
        options.append(f"will on {step['will_topic']}")
    return ", ".join(options)


def _reason(step: dict[str, Any]) -> str:
    named = f"{step['reason']} (0x{step.get('code', 0):02x})" if is_failure(step) else None
    return ", ".join(str(part) for part in (named, step.get("detail")) if part)
