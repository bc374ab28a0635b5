"""The settings of every node, and those of coordinators."""

from typing import Annotated

from pydantic import Field

from sluicemq.configuration.model import Env, Section
from sluicemq.formats.message_topics import LARGEST_PACKET_BYTES, MAX_PACKET_BYTES


class NodeSection(Section):
    """Read in every role."""

    table = "gateway"

    node: Annotated[str, Env("TB_SERVICE_ID")]
    """The node's id, unique and stable across restarts: 1 to 100 letters, digits, `_` or `-`."""
    max_packet_size: Annotated[int, Field(ge=256, le=LARGEST_PACKET_BYTES), Env("NETTY_MAX_PAYLOAD_SIZE")] = (
        MAX_PACKET_BYTES
    )
    """Largest accepted packet in bytes, announced to MQTT 5 clients. Up to 16 MiB; above 1 MiB the Kafka topics
    must allow it."""
    delivery_buffer_bytes: Annotated[int, Field(ge=1 << 20)] = 128 << 20
    """Memory for messages on their way to persistent sessions. What does not fit waits in Kafka or the store."""
    batch_delay: Annotated[float, Field(ge=0, le=0.1), Env("SLUICEMQ_BATCH_DELAY_SEC")] = 0.012
    """Seconds that a message may wait to share Kafka requests with others, while many clients are sending; three times
    that at persistent QoS 2. 0 gives the lowest latency, and costs more CPU."""
    sys_interval: Annotated[float, Field(ge=0), Env("SLUICEMQ_SYS_INTERVAL_SEC")] = 60.0
    """Seconds between updates of the `$SYS` topics; 0 disables them."""
    historical_interval: Annotated[float, Field(ge=0), Env("SLUICEMQ_HISTORICAL_INTERVAL_SEC")] = 60.0
    """Seconds between counter records in `tbmq.sys.historical.data`; 0 disables them."""
    state_interval: Annotated[float, Field(ge=0, le=3600), Env("SLUICEMQ_STATE_INTERVAL_SEC")] = 5.0
    """Seconds between status records in `tbmq.sys.state`, which the administration reads; 0 disables them."""


class CoordinatorSection(Section):
    """Read by coordinators and combined gateways. An edge warns about each one that is set."""

    table = "gateway"

    session_timeout: Annotated[float, Field(ge=1, le=300), Env("SLUICEMQ_SESSION_TIMEOUT_SEC")] = 6.0
    """Seconds without a heartbeat before this node counts as lost; at least Kafka's `group.min.session.timeout.ms`."""
    probe_interval: Annotated[float, Field(gt=0), Env("SLUICEMQ_PROBE_INTERVAL_SEC")] = 1.0
    """Seconds between router probes while routes are pending; ten times as long otherwise."""
    skip_lost_offsets: bool = False
    """Pad `tbmq.msg.all` at start-up if its offsets went back, instead of exiting."""
    application_topic_properties: Annotated[
        str, Env("TB_KAFKA_APP_PERSISTED_MSG_TOPIC_PROPERTIES", separator=";")
    ] = ""
    """Settings of APPLICATION topics, `name:value;name:value`. Retention defaults to 7 days; `max.message.bytes` is
    never below what the router writes."""
    app_removal_delay: Annotated[float, Field(ge=0), Env("SLUICEMQ_APP_REMOVAL_DELAY_SEC")] = 600.0
    """Seconds that an APPLICATION's topic outlives its session, and after which an ended DEVICE session's queue is
    cleared again. Keep it well above the router's `--batch-seconds`."""
    share_strategy: str = "round_robin"
    """How a shared subscription chooses a member. Use the same on all coordinators."""
    share_strategies: Annotated[str, Env(separator=";")] = ""
    """Strategies by group, `group=strategy;group=strategy`. The group of `$queue/<filter>` is `$queue`."""
    retained_max: Annotated[int, Field(ge=0)] = 2_000_000
    """Retained messages in the cluster; those on further topics are rejected with 0x97. 0 for no limit."""
    retained_max_bytes: Annotated[int, Field(ge=0)] = 256 << 20
    """Bytes of retained messages, which every coordinator holds in memory; 0 for no limit."""
    delayed_max: Annotated[int, Field(ge=0)] = 1_000_000
    """Pending `$delayed/<seconds>/<topic>` messages in the cluster; more are rejected with 0x97. 0 for no limit."""
    delayed_max_bytes: Annotated[int, Field(ge=0)] = 1 << 30
    """Bytes of pending delayed messages, as Kafka records; 0 for no limit."""
    wills_max_bytes: Annotated[int, Field(ge=0)] = 256 << 20
    """Bytes of stored wills in the cluster, without the first KiB of each; 0 for no limit. Above it, a CONNECT with a
    larger will gets 0x97 (MQTT 3: code 3). Use the same on all coordinators."""
    presence: bool = False
    """Publish each change of a client's state on `$SYS/clients/<client>/state`, at QoS 1 and in order. Use the same on
    all coordinators."""
    sessions_limit: Annotated[int, Field(ge=0), Env("MQTT_SESSIONS_LIMIT")] = 5_000_000
    """Sessions in the cluster, online or offline; 0 for no limit. New ones above it get CONNACK 0x97 (MQTT 3: code 3).
    Simultaneous connects may exceed it slightly. Use the same on all coordinators."""
    applications_limit: Annotated[int, Field(ge=0), Env("MQTT_APPLICATION_CLIENTS_LIMIT")] = 50_000
    """Persistent APPLICATION sessions in the cluster, each with a Kafka topic; 0 for no limit."""
