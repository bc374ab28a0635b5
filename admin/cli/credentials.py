"""`sluicemq credentials`: manage the credentials of MQTT clients."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Annotated

import typer
from rich.table import Table
from rich.text import Text

from admin.cli import credentials_files
from admin.cli.cells import both_lists, plain
from admin.cli.console import notify, out
from admin.cli.identity_database import DatabaseUrl, Repositories, identity_database, plain_errors
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.cli.secret_input import PasswordStdin, read_password
from admin.cli.tenant_options import AllTenants, MountPoint, tenant_choice
from admin.errors import UsageError
from sluicemq.identity.answers import ClientType, Rules
from sluicemq.identity.mounted_rules import RulesOnMove
lazy from sluicemq.identity.credentials import (
    BasicCredentials,
    Credentials,
    ScramCredentials,
    X509Credentials,
    check_credentials,
    public_fields,
    unproven_placeholders,
)
lazy from sluicemq.identity.filter_rules import FILTER
lazy from sluicemq.identity.limits import with_typed_limits
lazy from sluicemq.identity.mount_points import typed_mount_point
lazy from sluicemq.identity.passwords import hash_password, scram_verifiers
lazy from sluicemq.identity.patterns import CLIENT_ID
lazy from sluicemq.identity.rules import syntax_warnings
lazy from sluicemq.identity.tenant_choice import TenantChoice, first_tenant_warnings

app = typer.Typer(
    help="List, add, import, export, limit, disable and remove credentials of MQTT clients.",
    no_args_is_help=True,
)

Name = Annotated[str, typer.Argument(help="Name of the credentials.")]
Type = Annotated[
    ClientType,
    typer.Option(
        "--client-type", case_sensitive=False, help="Type of the clients that use these credentials."
    ),
]
Publish = Annotated[
    list[str] | None,
    typer.Option("--publish", help="An RE2 pattern of topics; repeatable.", show_default="everything"),
]
Subscribe = Annotated[
    list[str] | None,
    typer.Option("--subscribe", help="An RE2 pattern of filters; repeatable.", show_default="everything"),
]
PublishFilter = Annotated[
    list[str] | None, typer.Option("--publish-filter", help="An MQTT filter to publish within; repeatable.")
]
SubscribeFilter = Annotated[
    list[str] | None,
    typer.Option("--subscribe-filter", help="An MQTT filter to subscribe within; repeatable."),
]
NoPublish = Annotated[bool, typer.Option("--no-publish", help="Deny all publishes.")]
NoSubscribe = Annotated[bool, typer.Option("--no-subscribe", help="Deny all subscriptions.")]
ClientIdPrefix = Annotated[str | None, typer.Option(help="Reject client ids that do not begin with this.")]


@app.command("list")
def list_credentials(
    database: DatabaseUrl, search: Search = "", limit: Limit = None, as_json: AsJson = False
) -> None:
    """List credentials by name, without secrets."""
    listing = Listing(
        ("name", "kind", "type", "for", "publish", "subscribe"),
        _cells,
        public_fields,
        "No credentials exist yet: create some with `sluicemq credentials add NAME --username USER`.",
    )
    with identity_database(database) as stored:
        listing.print(stored.credentials.scan(), search, limit, as_json=as_json)


@app.command()
def show(name: Name, database: DatabaseUrl) -> None:
    """Show the details of the named credentials, without secrets."""
    with identity_database(database) as stored:
        credentials = stored.credentials.get(name)
    publish, subscribe = both_lists(credentials.rules)
    table = Table(show_header=False)
    table.add_row("name", plain(credentials.name))
    table.add_row("kind", credentials.kind)
    table.add_row("type", credentials.client_type)
    table.add_row("for", _identifiers(credentials))
    table.add_row("authentication", _authentication_method(credentials))
    table.add_row("publish", publish)
    table.add_row("subscribe", subscribe)
    table.add_row(
        "tenant", plain("all tenants" if credentials.all_tenants else credentials.mount_point or "not chosen")
    )
    table.add_row("state", "enabled" if credentials.is_enabled else "disabled")
    table.add_row("limits", "\n".join(credentials.limits.described()) or "none of their own")
    out.print(table)
    _warn_about_rules(credentials)


@app.command()
def add(
    name: Name,
    database: DatabaseUrl,
    client_id: Annotated[str | None, typer.Option(help="The client id to match.")] = None,
    username: Annotated[str | None, typer.Option(help="The user name to match.")] = None,
    client_type: Type = ClientType.DEVICE,
    publish_filter: PublishFilter = None,
    subscribe_filter: SubscribeFilter = None,
    publish: Publish = None,
    subscribe: Subscribe = None,
    no_publish: NoPublish = False,
    no_subscribe: NoSubscribe = False,
    no_password: Annotated[
        bool, typer.Option("--no-password", help="Accept matching clients without a password.")
    ] = False,
    password_stdin: PasswordStdin = False,
    mount_point: MountPoint = None,
    all_tenants: AllTenants = False,
    client_id_prefix: ClientIdPrefix = None,
) -> None:
    """Add credentials for a client id, a user name or both. Prompts for the password."""
    if no_password and password_stdin:
        raise UsageError("--no-password and --password-stdin are mutually exclusive: give one of them.")
    rules = Rules(
        _rules(publish, publish_filter, no_publish), _rules(subscribe, subscribe_filter, no_subscribe)
    )
    credentials = BasicCredentials(
        name=name, client_type=client_type, rules=rules, client_id=client_id, username=username
    )
    credentials = _confined(credentials, tenant_choice(mount_point, all_tenants), client_id_prefix)
    with plain_errors():
        check_credentials(credentials)  # fail before prompting for a password
        if not no_password:
            password = read_password(from_stdin=password_stdin)
            credentials = replace(credentials, password_hash=hash_password(password.encode(errors="replace")))
    _add(database, credentials)


@app.command("add-x509")
def add_x509(
    name: Name,
    database: DatabaseUrl,
    common_name: Annotated[
        str,
        typer.Option(help="Common name of a certificate in the client's chain.", show_default=False),
    ],
    pattern: Annotated[
        bool, typer.Option("--pattern", help="Treat the common name as an RE2 pattern (full match).")
    ] = False,
    client_type: Type = ClientType.DEVICE,
    publish_filter: PublishFilter = None,
    subscribe_filter: SubscribeFilter = None,
    publish: Publish = None,
    subscribe: Subscribe = None,
    no_publish: NoPublish = False,
    no_subscribe: NoSubscribe = False,
    mount_point: MountPoint = None,
    all_tenants: AllTenants = False,
    client_id_prefix: ClientIdPrefix = None,
) -> None:
    """Add credentials for clients with a certificate."""
    rules = Rules(
        _rules(publish, publish_filter, no_publish), _rules(subscribe, subscribe_filter, no_subscribe)
    )
    credentials = X509Credentials(
        name=name, client_type=client_type, rules=rules, common_name=common_name, is_pattern=pattern
    )
    _add(database, _confined(credentials, tenant_choice(mount_point, all_tenants), client_id_prefix))


@app.command("add-scram")
def add_scram(
    name: Name,
    database: DatabaseUrl,
    username: Annotated[str, typer.Option(help="The user name to match.", show_default=False)],
    client_type: Type = ClientType.DEVICE,
    publish_filter: PublishFilter = None,
    subscribe_filter: SubscribeFilter = None,
    publish: Publish = None,
    subscribe: Subscribe = None,
    no_publish: NoPublish = False,
    no_subscribe: NoSubscribe = False,
    password_stdin: PasswordStdin = False,
    mount_point: MountPoint = None,
    all_tenants: AllTenants = False,
    client_id_prefix: ClientIdPrefix = None,
) -> None:
    """Add credentials for SCRAM-SHA-256 and SCRAM-SHA-512 (MQTT 5). Prompts for the password."""
    rules = Rules(
        _rules(publish, publish_filter, no_publish), _rules(subscribe, subscribe_filter, no_subscribe)
    )
    with plain_errors():
        verifiers = scram_verifiers(read_password(from_stdin=password_stdin))
    credentials = ScramCredentials(
        name=name, client_type=client_type, rules=rules, username=username, verifiers=verifiers
    )
    _add(database, _confined(credentials, tenant_choice(mount_point, all_tenants), client_id_prefix))


@app.command()
def password(name: Name, database: DatabaseUrl, password_stdin: PasswordStdin = False) -> None:
    """Prompt for a new password. Connected clients stay connected."""
    with identity_database(database) as stored:
        credentials = stored.credentials.get(name)
        if isinstance(credentials, X509Credentials):
            raise UsageError(f"{name} has no password: its clients authenticate with a certificate.")
        stored.credentials.set_password(name, read_password(from_stdin=password_stdin))
    notify(f"Changed the password of {name}")


@app.command()
def disable(name: Name, database: DatabaseUrl) -> None:
    """Disconnect and reject the clients of these credentials. Their password, rules and sessions are kept."""
    with identity_database(database) as stored:
        stored.credentials.set_enabled(name, False)
    notify(f"Disabled {name}")


@app.command()
def enable(name: Name, database: DatabaseUrl) -> None:
    """Accept the clients of disabled credentials again."""
    with identity_database(database) as stored:
        stored.credentials.set_enabled(name, True)
    notify(f"Enabled {name}")


@app.command("limit")
def change_limits(
    name: Name,
    database: DatabaseUrl,
    connections: Annotated[
        str | None, typer.Option(metavar="N", help="Client ids that may be connected to each gateway.")
    ] = None,
    publish_rate: Annotated[
        str | None,
        typer.Option(metavar="RATE", help="Publishes of each client, as count:seconds, such as 10:1,300:60."),
    ] = None,
    subscriptions: Annotated[
        str | None, typer.Option(metavar="N", help="Subscriptions of each client.")
    ] = None,
) -> None:
    """Change the given limits, also for connected clients. The value `none` removes a limit."""
    given = (connections, publish_rate, subscriptions)
    if given == (None, None, None):
        raise UsageError("Give --connections, --publish-rate or --subscriptions.")
    with identity_database(database) as stored:
        changed = stored.credentials.change_limits(name, lambda limits: with_typed_limits(limits, *given))
    notify(f"Limits of {name}: {'; '.join(changed.limits.described()) or 'none of their own'}")


@app.command()
def confine(
    name: Name,
    database: DatabaseUrl,
    mount_point: MountPoint = None,
    all_tenants: AllTenants = False,
    client_id_prefix: ClientIdPrefix = None,
    rules: Annotated[
        RulesOnMove | None,
        typer.Option(
            help="Required if rules would change their meaning: translate them, so that they name the same topics"
            " of the cluster, or keep their text."
        ),
    ] = None,
) -> None:
    """Change the tenant, or the client id prefix, which the value '' removes.

    Clients that it concerns are disconnected. Under another mount point they get new sessions, and the old ones stay
    where they are until they expire.
    """
    if mount_point is None and client_id_prefix is None and not all_tenants:
        raise UsageError("Give --mount-point, --all-tenants or --client-id-prefix.")
    with identity_database(database) as stored, _warning_of_first_tenant(stored):
        changed = stored.credentials.confine(
            name,
            mount_point and typed_mount_point(mount_point),
            client_id_prefix,
            all_tenants=all_tenants,
            rules_on_move=rules,
        )
        tenant = "all tenants" if changed.all_tenants else f"mount point {changed.mount_point or 'none'}"
        notify(f"{name}: {tenant}; client id prefix {changed.client_id_prefix or 'none'}")


app.command("import")(credentials_files.import_csv)
app.command("import-mosquitto")(credentials_files.import_mosquitto)
app.command("export")(credentials_files.export_csv)


@app.command()
def remove(name: Name, database: DatabaseUrl) -> None:
    """Remove credentials."""
    with identity_database(database) as stored:
        stored.credentials.remove(name)
    notify(f"Removed {name}")


def _rules(patterns: list[str] | None, filters: list[str] | None, nothing: bool) -> tuple[str, ...] | None:
    rules = (*(patterns or ()), *(FILTER + filter for filter in filters or ()))
    if rules and nothing:
        raise UsageError("Give rules, or --no-publish or --no-subscribe for that action: not both.")
    return rules if rules or nothing else None


def _confined[Kind: (BasicCredentials, X509Credentials, ScramCredentials)](
    credentials: Kind, tenant: TenantChoice, client_id_prefix: str | None
) -> Kind:
    return replace(
        credentials,
        mount_point=tenant.mount_point,
        all_tenants=tenant.all_tenants,
        client_id_prefix=client_id_prefix or "",
    )


def _add(database: str, credentials: Credentials) -> None:
    with identity_database(database) as stored, _warning_of_first_tenant(stored):
        stored.credentials.check_tenant_is_named(credentials)
        stored.credentials.add(credentials)
        notify(f"Added {credentials.name}")
    _warn_about_rules(credentials)


@contextmanager
def _warning_of_first_tenant(stored: Repositories) -> Iterator[None]:
    had_tenants = bool(stored.credentials.mount_points())
    yield
    if not had_tenants and stored.credentials.mount_points():
        for warning in first_tenant_warnings(stored.credentials.scan()):
            notify(f"Warning: {warning}.")


def _warn_about_rules(credentials: Credentials) -> None:
    for warning in syntax_warnings(credentials.rules):
        notify(f"Warning: {warning}")
    for name in sorted(unproven_placeholders(credentials)):
        what = "a client can choose any value" if name == CLIENT_ID else "rules that use it allow nothing"
        notify(f"Warning: these credentials do not verify {name}, so {what}.")


def _cells(credentials: Credentials) -> tuple[Text, ...]:
    name = (
        plain(credentials.name)
        if credentials.is_enabled
        else plain(credentials.name).append(" (disabled)", "yellow")
    )
    return (
        name,
        plain(credentials.kind),
        plain(credentials.client_type),
        _identifiers(credentials),
        *both_lists(credentials.rules),
    )


def _identifiers(credentials: Credentials) -> Text:
    names: list[tuple[str, str | None]]
    match credentials:
        case BasicCredentials():
            names = [("client id", credentials.client_id), ("user name", credentials.username)]
        case X509Credentials():
            names = [
                ("common name pattern" if credentials.is_pattern else "common name", credentials.common_name)
            ]
        case ScramCredentials():
            names = [("user name", credentials.username)]
    names += (
        ("client id prefix", credentials.client_id_prefix or None),
        ("mount point", credentials.mount_point or None),
    )
    return Text("\n").join(Text(f"{what} ").append(plain(name)) for what, name in names if name is not None)


def _authentication_method(credentials: Credentials) -> str:
    match credentials:
        case BasicCredentials():
            return "none" if credentials.password_hash is None else "password"
        case X509Credentials():
            return "certificate"
        case ScramCredentials():
            return ", ".join(sorted(credentials.verifiers))
