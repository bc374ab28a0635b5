"""The `--kafka` and `--kafka-config` options of the Spark jobs."""

import argparse

from sluicemq.kafka_config.connection import CONFIG_VARIABLE, KafkaConnection
from sluicemq.kafka_config.errors import KafkaConfigError


def add_kafka_options(parser: argparse.ArgumentParser) -> None:
    """Add both options; `parsed_kafka` reads them."""
    parser.add_argument(
        "--kafka",
        metavar="HOST:PORT",
        help="bootstrap servers (default: TB_KAFKA_SERVERS, then bootstrap.servers of --kafka-config)",
    )
    parser.add_argument(
        "--kafka-config",
        metavar="FILE",
        help=f"client.properties with TLS and SASL settings (default: {CONFIG_VARIABLE})",
    )


def parsed_kafka(parser: argparse.ArgumentParser, given: argparse.Namespace) -> KafkaConnection:
    """The connection that the options name; exits with a usage error if it cannot be loaded."""
    try:
        return KafkaConnection.load(given.kafka, given.kafka_config)
    except KafkaConfigError as error:
        parser.error(str(error))
