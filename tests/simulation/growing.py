"""`sluicemq topics grow` on the model of Kafka."""

import logging

from admin.backup.logs import Logs
from admin.errors import AdminError
from admin.growing import grow
from tests.simulation.kafka.inspector import Inspector

log = logging.getLogger(__name__)


def try_to_grow(kafka, topics, partitions, rules=None):
    """Whether the command accepts."""
    try:
        return grow(Logs(kafka, topics, Inspector()), partitions, rules, log.info, seconds=5.0)
    except AdminError as error:
        log.warning("%s", error)
        return False
