"""`sluicemq messages`: query the message store, which sinks/messages writes."""

from typing import Annotated

import typer
from rich.table import Column, Table
from rich.text import Text

from admin.cli.cells import plain, point_in_time
from admin.cli.console import out
from admin.cli.times import parse_time
from admin.errors import AdminError, UsageError
lazy from sluicemq.formats.errors import TopicError
lazy from sluicemq.stores import StoreError, StoreUrlError
lazy from sluicemq.stores.messages import FoundMessage, MessageRange, MessageStore

_PREVIEW_CHARS = 80
"""Payload characters shown in the table."""


def messages(
    filter: Annotated[
        str, typer.Argument(help="A topic, or a filter with + and #.", metavar="FILTER", show_default=False)
    ],
    database: Annotated[
        str,
        typer.Option(
            envvar="SLUICEMQ_MESSAGE_STORE",
            help="URL of the message store. Use the environment variable if it has a password.",
            show_default=False,
        ),
    ],
    from_offset: Annotated[
        int | None, typer.Option(min=1, help="Start offset in each topic, inclusive.", show_default=False)
    ] = None,
    to_offset: Annotated[
        int | None, typer.Option(min=1, help="End offset in each topic, exclusive.", show_default=False)
    ] = None,
    since: Annotated[
        str | None,
        typer.Option(
            "--from", help="Start time (ISO 8601, UTC), or an age: 90s, 30m, 12h, 7d.", show_default=False
        ),
    ] = None,
    until: Annotated[
        str | None, typer.Option("--to", help="End time or age, exclusive.", show_default=False)
    ] = None,
    limit: Annotated[int, typer.Option(min=1, max=100_000, help="Maximum number of messages.")] = 100,
    newest: Annotated[
        bool, typer.Option("--newest", help="Show the newest matches instead of the oldest.")
    ] = False,
) -> None:
    """List stored messages, ordered by offset for a topic and by time for a wildcard filter."""
    wanted = MessageRange(
        filter,
        from_offset,
        to_offset,
        parse_time(since, "--from"),
        parse_time(until, "--to"),
        limit,
        newest,
    )
    table = Table(
        Column("topic", overflow="fold"), Column("offset", justify="right"), "time", Column("QoS", justify="right"),
        "publisher", Column("payload", overflow="fold"),
    )  # fmt: skip
    for message in _query(database, wanted):
        table.add_row(
            plain(message.topic), str(message.offset), point_in_time(message.at_ms), str(message.qos),
            plain(message.client_id), _payload(message.payload),
        )  # fmt: skip
    out.print(table)


def _query(url: str, wanted: MessageRange) -> list[FoundMessage]:
    try:
        store = MessageStore(url)
        try:
            return store.find(wanted)
        finally:
            store.close()
    except (StoreUrlError, TopicError) as error:
        raise UsageError(f"{error}.") from error
    except StoreError as error:
        raise AdminError(f"{error}.") from error


def _payload(payload: bytes) -> Text:
    """The payload as text, or as hex if it is not UTF-8; truncated if long."""
    try:
        text = payload.decode()
    except UnicodeDecodeError:
        shown = payload[: _PREVIEW_CHARS // 3].hex(" ")
        is_whole = len(payload) <= _PREVIEW_CHARS // 3
    else:
        shown = text[:_PREVIEW_CHARS]
        is_whole = len(text) <= _PREVIEW_CHARS
    return plain(shown) if is_whole else plain(shown).append(f" … ({len(payload)} bytes)", style="dim")
