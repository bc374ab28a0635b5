"""Errors of the contracts.

ContractError (a ValueError)
├── TopicError    a topic, filter or share name breaks the grammar
├── PositionError   a log position is malformed or out of range
├── ArchiveError  an archive cannot be read as asked
└── RecordError   a Kafka record is not of the documented form
"""


class ContractError(ValueError):
    """A value violates a contract. The message says what to change."""


class TopicError(ContractError):
    """A topic name or filter breaks the grammar of MQTT 5.0, section 4.7."""


class PositionError(ContractError):
    """A log position is malformed or out of range."""


class ArchiveError(ContractError):
    """An archive cannot be read as asked."""


class RecordError(ContractError):
    """A record read from Kafka is not of the documented form (docs/development/kafka-format.md)."""
