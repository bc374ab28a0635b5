"""`sluicemq topics acls`: the minimal Kafka ACLs of an edge."""

import json
import re
import shlex
from itertools import groupby
from typing import Annotated

import typer

from admin.cli.kafka_options import TopicPrefix, topic_names
from admin.errors import UsageError, reported_as
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from sluicemq.formats.errors import ContractError
lazy from sluicemq.kafka_io.admin.acls import edge_acls


def acls(
    node: Annotated[str, typer.Option(help="The edge's node id.")],
    principal: Annotated[
        str | None, typer.Option(help="The edge's Kafka principal.", show_default="User:NODE")
    ] = None,
    application: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ID", help="Client id of an APPLICATION that connects to this edge; repeatable."
        ),
    ] = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON, one object per ACL.")] = False,
) -> None:
    """Print the minimal Kafka ACLs that an edge needs. It connects to nothing.

    Each line has the arguments of one call of Kafka's `kafka-acls.sh`. To apply them, pipe them into
    `xargs -L1 kafka-acls.sh --bootstrap-server HOST:PORT --command-config FILE`.
    """
    principal = f"User:{node}" if principal is None else principal
    if "" in (application or ()):
        raise UsageError("--application is empty: give a client id.")
    with reported_as(UsageError, ContractError):
        grants = edge_acls(topic_names(topic_prefix), node, application or ())
    if not (re.fullmatch(r"\w+:.+", principal) and principal.isprintable()):
        raise UsageError(f"Invalid principal {principal!r}: write TYPE:NAME, such as User:{node}.")
    if as_json:
        typer.echo(json.dumps([{"principal": principal} | grant._asdict() for grant in grants]))
        return
    for operation, group in groupby(grants, lambda grant: grant.operation):
        resources = [word for grant in group for word in (f"--{grant.resource_type}", grant.name)]
        typer.echo(
            shlex.join(["--add", "--allow-principal", principal, "--operation", operation, *resources])
        )
