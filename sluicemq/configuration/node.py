"""The validated settings that gateways and coordinators have in common."""

from pathlib import Path

from pydantic import field_validator

from sluicemq.configuration.sections.node import CoordinatorSection, NodeSection
from sluicemq.configuration.sections.shared import SharedSection
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.contracts.kafka_topics import KafkaTopics, parse_topic_properties, validate_node
from sluicemq.contracts.share_strategies import Strategies, parse_strategies, parse_strategy


class NodeSettings(SharedSection, NodeSection, CoordinatorSection):
    """A node's identity and its cluster."""

    kafka: str

    @field_validator("node")
    @classmethod
    def _check_node(cls, node: str) -> str:
        validate_node(node)
        return node

    @field_validator("store")
    @classmethod
    def _read_store(cls, setting: str | None) -> str | None:
        return store_url(setting)

    @field_validator("application_topic_properties")
    @classmethod
    def _check_topic_properties(cls, text: str) -> str:
        parse_topic_properties(text)
        return text

    @field_validator("disk_folder")
    @classmethod
    def _check_disk_folder(cls, folder: Path | None) -> Path | None:
        if folder is not None and not folder.is_dir():
            raise ValueError(f"{folder} is not a folder")
        return folder

    @field_validator("share_strategy")
    @classmethod
    def _check_share_strategy(cls, name: str) -> str:
        return parse_strategy(name).value

    @field_validator("share_strategies")
    @classmethod
    def _check_share_strategies(cls, text: str) -> str:
        parse_strategies(text)
        return text

    @property
    def strategies(self) -> Strategies:
        """How members of share groups are chosen."""
        return Strategies(parse_strategy(self.share_strategy), parse_strategies(self.share_strategies))

    @property
    def topics(self) -> KafkaTopics:
        """The Kafka topics under the prefix."""
        return KafkaTopics(self.topic_prefix)
