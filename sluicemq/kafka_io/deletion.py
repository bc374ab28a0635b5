"""Deletes topics by their ids, so that a late request spares a new topic of the same name. librdkafka cannot."""

import logging
from base64 import b64decode
from collections.abc import Collection
from contextlib import closing
from uuid import UUID

from confluent_kafka import KafkaError, KafkaException, TopicCollection
lazy from kafka import errors

from sluicemq.kafka_config.connection import Kafka
from sluicemq.kafka_config.errors import KafkaNotReadyError
from sluicemq.kafka_io.shared_clients import shared_clients
lazy from sluicemq.kafka_io.admin.python_admin import new_python_admin

log = logging.getLogger(__name__)


def topic_ids(kafka: Kafka, names: list[str]) -> dict[str, UUID]:
    """The ids of those topics that exist and have one. Blocks for one request, and raises `KafkaException`."""
    clients = shared_clients(kafka)
    seconds = clients.round_trip.request_seconds
    ids = {}
    for name, answer in clients.admin.describe_topics(
        TopicCollection(names), request_timeout=seconds
    ).items():
        try:
            ids[name] = UUID(bytes=b64decode(f"{answer.result().topic_id}=="))
        except KafkaException as error:
            if error.args[0].code() != KafkaError.UNKNOWN_TOPIC_OR_PART:
                raise
    return {name: id for name, id in ids.items() if id.int}


def delete_topics(kafka: Kafka, ids: Collection[UUID]) -> None:
    """Block until Kafka has deleted them or has refused for good. Raises `KafkaIOError` if the outcome is open."""
    try:
        with closing(new_python_admin(kafka, shared_clients(kafka).round_trip.request_seconds)) as client:
            results = client.delete_topics(list(ids), raise_errors=False)["topics"]
    except errors.IncompatibleBrokerVersion as error:
        log.warning("Kafka cannot delete a topic by its id, so those of ended APPLICATIONs stay: %s", error)
        return
    except (errors.KafkaError, OSError, RuntimeError) as error:  # the last during a controller's election
        raise KafkaNotReadyError(str(error)) from error
    for result in results:
        outcome = errors.for_code(result["error_code"])
        if outcome is errors.NoError:
            log.info("Deleted %s", result["name"])
        elif not issubclass(outcome, errors.RetriableError):  # That is left to an operator.
            log.warning("Cannot delete %s: %s", result["name"] or result["topic_id"], outcome.message)
        elif outcome not in (errors.UnknownTopicIdError, errors.UnknownTopicOrPartitionError):
            raise KafkaNotReadyError(outcome.message)
