"""What a remote edge checks before and after it joins the cluster."""

from edge.gateway.errors import DuplicateNodeError, GatewayError
from edge.gateway.link.downlinks import Downlinks, open_downlinks
from edge.gateway.link.replies import ask
from edge.gateway.link.tuning import consumer_settings
from edge.gateway.settings.config import GatewayConfig
from sluicemq.configuration.cluster_settings import client_type_settings
from sluicemq.contracts.link.leases import CheckSettings, ClusterInfo
from sluicemq.contracts.link.port import Link
from sluicemq.kafka_io.preflight import check_access


def edge_downlinks(config: GatewayConfig) -> tuple[Downlinks, Downlinks]:
    """The readers for messages and for answers."""
    kafka = config.connection
    return open_downlinks(kafka, config.topics, config.node, _read_topics(config), consumer_settings(kafka))


def check_edge_access(config: GatewayConfig) -> bool:
    """Whether Kafka is reachable. Blocks; raises `KafkaAccessError` if the login fails or an ACL is missing."""
    return check_access(
        config.connection, read=_read_topics(config), write=[config.topics.uplink(config.node)]
    )


async def check_cluster(config: GatewayConfig, cluster: ClusterInfo, link: Link) -> None:
    """Raises `GatewayError` if the edge cannot be part of this cluster."""
    if cluster.is_node_id_taken:
        raise duplicate_node(config, "a gateway or coordinator")
    if (size := config.max_packet_size) > cluster.max_packet_size:
        raise GatewayError(
            f"NETTY_MAX_PAYLOAD_SIZE={size} exceeds the cluster's limit of {cluster.max_packet_size}. Lower it, "
            f"or run `sluicemq topics repair --max-packet-size {size}` and restart the coordinators."
        )
    checked = await ask(link, CheckSettings(client_type_settings(config), config.database is not None))
    if checked.conflict is not None:
        raise GatewayError(checked.conflict)


def duplicate_node(config: GatewayConfig, other: str) -> DuplicateNodeError:
    """The error for a node id that `other` uses too."""
    return DuplicateNodeError(
        f"Node id {config.node} is in use by {other}. Give each node its own id with --node or TB_SERVICE_ID."
    )


def _read_topics(config: GatewayConfig) -> list[str]:
    topics = config.topics
    node = config.node
    return [topic.name for topic in topics.of_edge(node) if topic.name != topics.uplink(node)]
