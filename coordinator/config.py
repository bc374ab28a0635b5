"""A coordinator's validated settings. `sluicemq.configuration.sections` declares them."""

from functools import cached_property
from typing import Self

from sluicemq.configuration.node import NodeSettings
from sluicemq.kafka_io import KafkaConnection


class CoordinatorConfig(NodeSettings):
    """The settings of a coordinator, alone or inside a combined gateway."""

    @classmethod
    def of(cls, gateway: NodeSettings) -> Self:
        """The coordinator's part of a combined gateway's settings."""
        return cls.from_values({name: value for name, value in gateway if name in cls.model_fields})

    @cached_property
    def connection(self) -> KafkaConnection:
        """How to reach Kafka; raises KafkaConfigError if `kafka_config` cannot be used."""
        return KafkaConnection.load(self.kafka, self.kafka_config)
