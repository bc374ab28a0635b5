"""Settings that several components read, and the administration's own."""

from typing import Annotated

from pydantic import Field, SecretStr

from sluicemq.configuration.model import Env, Section
from sluicemq.configuration.values import (
    OptionalAddress,
    OptionalPath,
)
from sluicemq.formats.message_topics import DEFAULT_PREFIX
from sluicemq.telemetry.addresses import ADMIN_ADDRESS
from sluicemq.telemetry.disk_reserve import RESERVE_MIB


class SharedSection(Section):
    """The top level of the file. Each key is named like the flag that overrides it."""

    kafka: Annotated[str | None, Env("TB_KAFKA_SERVERS", separator=",")] = None
    """Bootstrap servers, `HOST:PORT,HOST:PORT`; defaults to `bootstrap.servers` of `kafka_config`."""
    kafka_config: Annotated[OptionalPath, Env(security=True, clearable=True)] = None
    """A `client.properties` file with Kafka's TLS and SASL settings; without one, connections are plaintext."""
    topic_prefix: Annotated[str, Env("TB_KAFKA_TOPIC_PREFIX")] = DEFAULT_PREFIX
    """Prefix of all Kafka topic names and Redis keys."""
    topic_config: Annotated[str, Env(separator=";", clearable=True)] = ""
    """Overrides of Kafka topic settings, separated by `;`."""
    retention: Annotated[str | None, Env(clearable=True)] = None
    """How long Kafka keeps messages, such as `12h` or `30d`; 7 days if unset. Use the same everywhere."""
    fsync: bool = True
    """Whether a single Kafka broker syncs to disk before it acknowledges. `false` is faster, but a power cut then loses
    acknowledged messages. Use the same everywhere."""
    disk_folder: OptionalPath = None
    """A folder on Kafka's disk, if that is on this machine. `sluicemq up` sets it."""
    disk_reserve_mib: Annotated[int, Field(ge=0)] = RESERVE_MIB
    """Gateways reject publishes while less is free in `disk_folder`, and less than a tenth of its disk; 0 for never."""
    devices: Annotated[int, Field(ge=0)] = 0
    """How many devices to size for: sets the router's heap, and a new cluster's session and persisted partitions."""
    database: Annotated[SecretStr | None, Env(security=True)] = None
    """URL of the identity database: `sqlite:///file`, `postgresql://user:password@host/database` or `mysql://…`."""
    store: Annotated[str | None, Env(clearable=True), Field(repr=False)] = None
    """URL of the session store, for all components. Combined gateways and coordinators require it, or `none`, with
    which sessions end with their connection."""
    message_store: Annotated[str | None, Env(clearable=True), Field(repr=False)] = None
    """URL of the message store (SQLite, PostgreSQL, MySQL or MariaDB)."""
    statistics_store: Annotated[str | None, Env(clearable=True), Field(repr=False)] = None
    """URL of the statistics store (SQLite or PostgreSQL). All stores may share a database."""
    metrics_listen: Annotated[OptionalAddress, Env(key="listen_metrics")] = None
    """`HOST:PORT` for `/metrics` and `/health` (plain HTTP, unauthenticated); 9464 is the conventional port."""
    log_format: str = "text"
    """`text`, or `json` for one object per line."""
    log_level: str | None = None
    """`debug`, `info`, `warning` or `error`; defaults to `info` for Spark jobs and `warning` otherwise."""


class AdminSection(Section):
    """The web console and HTTP API."""

    table = "admin"

    listen: Annotated[str, Env("SLUICEMQ_ADMIN_LISTEN")] = ADMIN_ADDRESS
    """Listen address. Beyond loopback, put a TLS proxy in front."""
    audit_days: Annotated[float, Field(gt=0, le=36_500), Env("SLUICEMQ_AUDIT_DAYS")] = 365.0
    """Days for which the entries that this server or a command adds to the audit trail are kept."""
