"""Nodes on a real Kafka, and the command line."""

from tests.admin.cli.conftest import log_of_all_tests, sluicemq
from tests.nodes import cluster, start

__all__ = ["cluster", "log_of_all_tests", "sluicemq", "start"]
