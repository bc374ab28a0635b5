"""`sluicemq cluster`: the version and the settings on which all nodes must agree."""

import json
import sys
from contextlib import closing
from typing import Annotated

import typer
from rich.table import Column, Table

from admin.cli.console import notify, out
from admin.cli.kafka_options import (
    KafkaConfig,
    KafkaServers,
    TopicPrefix,
    checked_connection,
    cluster_connection,
    topic_names,
)
from admin.cli.upgrade import upgrade
from admin.errors import AdminError, UsageError
from sluicemq.contracts.cluster_settings import BINDING, MAY_DIFFER, SAME, STORE, RecordedSetting, store_url
from sluicemq.formats.message_topics import DEFAULT_PREFIX
lazy from admin.clients import outcomes
lazy from admin.cluster.differences import listed, running_values
lazy from admin.cluster.states import StateView
lazy from admin.formatting import counted
lazy from admin.kafka_errors import admin_errors
lazy from sluicemq.configuration.catalog import SETTINGS
lazy from sluicemq.configuration.cluster_settings import COMPARED, parse_client_type
lazy from sluicemq.configuration.model import upper_case_environment
lazy from sluicemq.configuration.sources import Source
lazy from sluicemq.kafka_config.errors import KafkaIOError
lazy from sluicemq.kafka_io.agreement import Agreement
lazy from sluicemq.kafka_io.settings_evidence import Evidence
lazy from sluicemq.kafka_io.settings_log import SettingsLog
lazy from sluicemq.stores import StoreError, open_store
lazy from sluicemq.stores.store_id import IdentifiedStore

app = typer.Typer(
    help="Upgrade a cluster, and show and change the settings on which all nodes must agree.",
    no_args_is_help=True,
)
app.command()(upgrade)

_AUTHOR = "`sluicemq cluster set`"


@app.command()
def show(
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    as_json: Annotated[bool, typer.Option("--json", help="Print JSON.")] = False,
) -> None:
    """Print the cluster's recorded settings, and the values that its running components report."""
    topics = topic_names(topic_prefix)
    connection = checked_connection(kafka, kafka_config, read=[topics.states])
    with admin_errors():
        log = SettingsLog(connection, topics).read()
    view = StateView.of(log.reports())
    rows = [(name, log.settings.get(name), running_values(view, name)) for name in (*BINDING, *COMPARED)]
    if as_json:
        shown = {
            name: {"recorded": recorded and recorded.value, "running": running}
            for name, recorded, running in rows
        }
        typer.echo(json.dumps(shown))
        return
    headers = ("Setting", "Recorded", "Running")
    table = Table(*(Column(header, overflow="fold") for header in headers), box=None, pad_edge=False)
    for name, recorded, running in rows:
        table.add_row(name, str(recorded or "-"), listed(running) or "-")
    out.print(table)


@app.command("set")
def set_setting(
    name: Annotated[str, typer.Argument(help="The setting's environment variable, or its key in the file.")],
    value: Annotated[
        str | None,
        typer.Argument(
            help=f"The new value; '' for none. For a setting that is only compared, `{MAY_DIFFER}` or `{SAME}`.",
            show_default="the value in the environment or `--config`",
        ),
    ] = None,
    kafka: KafkaServers = None,
    kafka_config: KafkaConfig = None,
    topic_prefix: TopicPrefix = DEFAULT_PREFIX,
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask before a change that ends sessions.")
    ] = False,
) -> None:
    """Change a setting of the cluster. From then on, only nodes with this value start.

    Running nodes keep their value, and `sluicemq status` lists them until they are restarted. A client whose type
    changes loses its session. So do all clients if the store is set to none. The command counts them, and on a
    terminal it asks first.
    """
    topics = topic_names(topic_prefix)
    wanted = _wanted(_variable(name), value, topics.prefix)
    connection = cluster_connection(kafka, kafka_config, topics, read=[topics.states], write=[topics.states])
    with admin_errors():
        log = SettingsLog(connection, topics).read()
        earlier = log.settings.get(wanted.name)
    needs_restart = wanted.name in BINDING and (earlier is None or earlier.value != wanted.value)
    if needs_restart and (loss := _loss(log, wanted)):
        notify(f"Warning: {loss}.")
        if not yes and sys.stdin.isatty() and not typer.confirm("Change it?", err=True):
            raise AdminError("Nothing was changed.")
    details = {
        "name": wanted.name,
        "value": wanted.location or wanted.value,
        "earlier": earlier and (earlier.location or earlier.value),
    }
    with outcomes.recorded(f"Changed the cluster's {wanted.name}", **details), admin_errors():
        earlier = Agreement(log.read()).change(wanted)
    out.print(f"{wanted.name} is now {wanted}; it was {earlier or 'not recorded'}.")
    if needs_restart:
        notify("Restart the components that have another value; `sluicemq status` lists them.")


def _loss(log: SettingsLog, wanted: RecordedSetting) -> str | None:
    try:
        count = sum(1 for _ in Evidence(log).lost_sessions(wanted))
    except KafkaIOError as error:  # the change itself needs no access to the sessions
        return f"this may end persistent sessions. {error}"
    if not count:
        return None
    return f"this ends {counted(count, 'persistent session')}, with all queued messages, as clients reconnect"


def _variable(name: str) -> str:
    known = (*BINDING, *COMPARED)
    key = SETTINGS[name.upper()].key if name.upper() in SETTINGS else name.lower()
    for variable in known:
        if SETTINGS[variable].key in (key, f"gateway.{key}"):
            return variable
    raise UsageError(f"{name!r} is not a setting of the whole cluster: use one of {', '.join(known)}.")


def _wanted(name: str, value: str | None, prefix: str) -> RecordedSetting:
    if name in COMPARED:
        if value not in (MAY_DIFFER, SAME):
            raise UsageError(
                f"{name} is set on each node, and only compared: give {MAY_DIFFER} to allow differences, or {SAME}."
            )
        return RecordedSetting(name, value or "", _AUTHOR)
    if value is None:
        value, source = SETTINGS[name].lookup(upper_case_environment())
        if source is Source.DEFAULT or value == "":
            raise UsageError(f"{name} is not configured here: give its new value, or '' for none.")
    if name != STORE:
        return RecordedSetting(name, parse_client_type(name, value), _AUTHOR)
    if store_url(str(value)) is None:
        return RecordedSetting(name, "", _AUTHOR)
    try:
        with closing(open_store(str(value), prefix=prefix)) as opened:
            store = IdentifiedStore(opened, str(value))
            return RecordedSetting(name, store.identify(), _AUTHOR, location=store.location)
    except StoreError as error:
        raise AdminError(f"Nothing was changed: {error}.") from error
