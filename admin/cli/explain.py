"""`sluicemq explain`: would this client get this message, and if not, why?"""

import json
from contextlib import closing
from dataclasses import asdict
from functools import partial
from typing import Annotated

import typer

from admin.cli.cells import plain
from admin.cli.console import out
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.contracts.cluster_settings import store_url
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients.errors import ClusterError
lazy from admin.clients.queued import QueuedMessages
lazy from admin.clients.view import follow_sessions, loaded
lazy from admin.cluster.cluster import ClusterSettings, open_cluster
lazy from admin.diagnosis.causes import Question
lazy from admin.diagnosis.inquiry import inquire
lazy from sluicemq.formats.errors import TopicError
lazy from sluicemq.formats.topics import validate_topic
lazy from sluicemq.stores.errors import StoreUrlError
lazy from sluicemq.stores.open import open_store, require_known_scheme


def explain(
    client: Annotated[
        str, typer.Argument(help="The id of the client that should get the message.", show_default=False)
    ],
    topic: Annotated[str, typer.Argument(help="The message's topic.", show_default=False)],
    qos: Annotated[int, typer.Option(min=0, max=2, help="The message's QoS.")] = 1,
    publisher: Annotated[
        str | None, typer.Option(metavar="CLIENT", help="The publisher's client id.", show_default=False)
    ] = None,
    payload: Annotated[
        str | None,
        typer.Option(help="The payload, for the router's hooks.", show_default="the topic's latest message"),
    ] = None,
    store: Annotated[
        str | None,
        typer.Option(
            envvar="SLUICEMQ_STORE",
            callback=store_url,
            help="URL of the session store, to count the client's queue.",
            show_default="none: a full queue is recognized by its drops",
        ),
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Say whether a client would get a message on a topic, and if not, why. Nothing is published.

    Exit status 1 if it would not.
    """
    topics = topic_names(topic_prefix)
    with reported_as(UsageError, TopicError, StoreUrlError):
        validate_topic(topic)
        if store is not None:
            require_known_scheme(store)
    read = [topics.sessions, topics.subscriptions, topics.states, topics.command_answers]
    connection = cluster_connection(kafka, kafka_config, topics, read=read)
    opener = None if store is None else partial(open_store, store, prefix=topics.prefix)
    with (
        reported_as(AdminError, ClusterError),
        open_cluster(ClusterSettings(connection, topics.prefix)) as cluster,
        loaded(*follow_sessions(connection, topics)) as view,
        closing(QueuedMessages(connection, topics, opener)) as queues,
    ):
        explanation = inquire(Question(client, topic, qos, publisher, payload), view, cluster, queues)
    if as_json:
        typer.echo(json.dumps(asdict(explanation)))
    else:
        for line in (explanation.sentence, *explanation.notes):
            out.print(plain(line), soft_wrap=True)
    if explanation.outcome == "no":
        raise typer.Exit(1)
