"""`sluicemq sessions`: hand persistent sessions over to other logins."""

from typing import Annotated

import typer

from admin.cli.console import notify
from admin.cli.kafka_options import KafkaConfig, KafkaServers, TopicPrefix, cluster_connection, topic_names
from admin.errors import AdminError, UsageError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients.commands import ROUND_TRIPS, TIMEOUT_SECONDS, Commands
lazy from admin.clients.errors import ClusterError, RejectedError
lazy from admin.clients.handover import Handover, hand_over
lazy from admin.clients.view import follow_sessions, loaded
lazy from admin.formatting import counted
lazy from sluicemq.contracts.login import ANY_LOGIN
lazy from sluicemq.kafka_config.timeouts import round_trip
lazy from sluicemq.kafka_io.writing import Writer

app = typer.Typer(help="Hand persistent sessions over to other logins.", no_args_is_help=True)


@app.command("hand-over")
def hand_sessions_over(
    holder: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="LOGIN",
            help="All sessions of these credentials (basic:sensors), of this provider (jwt), or of any.",
        ),
    ] = None,
    client: Annotated[str | None, typer.Option(metavar="ID", help="Only this client's session.")] = None,
    successor: Annotated[
        str | None, typer.Option("--to", metavar="LOGIN", help="Who may have them, written likewise.")
    ] = None,
    withdraw: Annotated[
        bool, typer.Option("--withdraw", help="Instead of --to: take a handover back that is still open.")
    ] = False,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
) -> None:
    """Let other credentials resume persistent sessions. The present ones work until the new ones connect."""
    if not holder and not client:
        raise UsageError("Give --from, --client or both, to say which sessions are meant.")
    if bool(successor) == withdraw:
        raise UsageError("Give either --to or --withdraw.")
    with reported_as(UsageError, RejectedError):
        wanted = Handover(successor or "", holder or ANY_LOGIN, client)
    topics = topic_names(topic_prefix)
    read = [topics.sessions, topics.subscriptions]
    connection = cluster_connection(kafka, kafka_config, topics, read=read, write=[topics.session_requests])
    commands = Commands(connection, topics, Writer(connection))
    with reported_as(AdminError, ClusterError), loaded(*follow_sessions(connection, topics)) as view:
        seconds = round_trip(connection).limit(TIMEOUT_SECONDS, ROUND_TRIPS)
        count = hand_over(wanted, view, commands, seconds)
    notify(f"{wanted.described(counted(count, 'session'))}.")
