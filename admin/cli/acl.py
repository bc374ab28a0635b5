"""`sluicemq acl`: the publish and subscribe rules of credentials."""

from collections.abc import Callable
from typing import Annotated

import typer

from admin.cli.cells import both_lists, plain, rules_fields
from admin.cli.console import notify, out
from admin.cli.identity_database import DatabaseUrl, identity_database
from admin.cli.imports import CsvFile, DryRun, IgnoredColumns, import_lines, print_report
from admin.cli.listing import AsJson, Limit, Listing, Search
from admin.errors import AdminError, UsageError
from sluicemq.identity.rules import (
    Action,
    Permissions,
    patterns_of,
    placeholders,
    syntax_warnings,
    with_pattern,
    with_patterns,
)
lazy from sluicemq.formats.system_topics import is_about_clients
lazy from sluicemq.identity.answers import Rules
lazy from sluicemq.identity.credentials import BasicCredentials, Credentials, ScramCredentials
lazy from sluicemq.identity.filter_rules import DENY, FILTER, WITHHOLD, split_rule
lazy from sluicemq.identity.imports import rules_file
lazy from sluicemq.identity.patterns import CLIENT_ID, USERNAME

app = typer.Typer(help="List, add, import, remove and check rules of credentials.", no_args_is_help=True)

Name = Annotated[str, typer.Argument(help="Name of the credentials.", show_default=False)]
RuleAction = Annotated[
    Action, typer.Argument(help="The action that the rule applies to.", show_default=False)
]
Pattern = Annotated[
    str, typer.Argument(help="An RE2 pattern, or an MQTT filter with --filter or --deny.", show_default=False)
]
IsFilter = Annotated[bool, typer.Option("--filter", help="The rule is an MQTT filter, such as sensors/#.")]
IsDeny = Annotated[
    bool, typer.Option("--deny", help="The rule is an MQTT filter to deny; it overrides all others.")
]


@app.command("list")
def list_rules(
    database: DatabaseUrl,
    name: Annotated[str | None, typer.Argument(help="Show only these credentials.")] = None,
    search: Search = "",
    limit: Limit = None,
    as_json: AsJson = False,
) -> None:
    """List the rules of all credentials, or of one."""
    listing: Listing[Credentials] = Listing(
        ("credentials", "publish", "subscribe"),
        lambda credentials: (plain(credentials.name), *both_lists(credentials.rules)),
        lambda credentials: {"name": credentials.name, "rules": rules_fields(credentials.rules)},
        warnings=lambda credentials: (
            f"{credentials.name}: {warning}" for warning in syntax_warnings(credentials.rules)
        ),
    )
    with identity_database(database) as stored:
        listed = stored.credentials.scan() if name is None else [stored.credentials.get(name)]
        listing.print(listed, search, limit, as_json=as_json)


@app.command()
def add(
    name: Name,
    action: RuleAction,
    pattern: Pattern,
    database: DatabaseUrl,
    is_filter: IsFilter = False,
    deny: IsDeny = False,
) -> None:
    """Add a rule. Unrestricted credentials become limited to their first allow rule."""
    rule = _rule(pattern, is_filter, deny)
    with identity_database(database) as stored:
        before = patterns_of(stored.credentials.get(name).rules, action)
        stored.credentials.change_rules({name: lambda rules: with_pattern(rules, action, rule)})
    marker, text = split_rule(rule)
    if rule == WITHHOLD:
        notify(f"{name} may subscribe to any filter, and receives only the topics that its rules allow")
    elif marker == DENY:
        notify(f"{name} may not {action} to {text}")
    else:
        notify(f"{name} may {action} to {text}{', and nothing else' if not before else ''}")
    for warning in syntax_warnings(with_pattern(Rules(), action, rule)):
        notify(f"Warning: {warning}")


@app.command()
def remove(
    name: Name,
    action: RuleAction,
    pattern: Pattern,
    database: DatabaseUrl,
    is_filter: IsFilter = False,
    deny: IsDeny = False,
) -> None:
    """Remove a rule. After the last one, nothing is allowed."""
    rule = _rule(pattern, is_filter, deny)

    def without(rules: Rules) -> Rules:
        listed = patterns_of(rules, action) or ()
        if rule not in listed:
            raise AdminError(f"{name} has no such pattern: `sluicemq acl list {name}` shows its rules.")
        return with_patterns(rules, action, tuple(kept for kept in listed if kept != rule))

    left = patterns_of(_change(database, name, without).rules, action)
    marker, text = split_rule(rule)
    if rule == WITHHOLD:
        notify(f"{name} may subscribe only to filters that its rules allow as a whole")
    elif marker == DENY:
        notify(f"Removed the {action} deny rule {text} from {name}")
    else:
        notify(f"{name} may no longer {action} to {text}{'' if left else ', nor to anything else'}")


@app.command()
def everything(name: Name, action: RuleAction, database: DatabaseUrl) -> None:
    """Allow the action on all topics."""
    _change(database, name, lambda rules: with_patterns(rules, action, None))
    notify(f"{name} may {action} to everything")


@app.command()
def nothing(name: Name, action: RuleAction, database: DatabaseUrl) -> None:
    """Deny the action on all topics."""
    _change(database, name, lambda rules: with_patterns(rules, action, ()))
    notify(f"{name} may {action} to nothing")


@app.command("import")
def import_rules(
    file: CsvFile, database: DatabaseUrl, ignored_columns: IgnoredColumns = None, dry_run: DryRun = False
) -> None:
    """Add rules from a CSV file (credentials, action, and filter, deny or pattern), all or nothing."""
    with identity_database(database) as stored:
        report = rules_file.import_rules(
            stored.credentials, import_lines(file), dry_run=dry_run, ignored_columns=ignored_columns or ()
        )
    print_report(report, f"added to the rules of {report.replaced}", dry_run=dry_run)


@app.command()
def check(
    name: Name,
    action: RuleAction,
    topic: Annotated[
        str, typer.Argument(help="The topic to publish or filter to subscribe to.", show_default=False)
    ],
    database: DatabaseUrl,
    client_id: Annotated[
        str | None, typer.Option(help="The client id.", show_default="from the credentials")
    ] = None,
    username: Annotated[
        str | None,
        typer.Option(
            help="The user name, or the common name of a client certificate.",
            show_default="from the credentials",
        ),
    ] = None,
) -> None:
    """Check whether an action is allowed, and show the matching rule; exit status 1 if it is denied."""
    with identity_database(database) as stored:
        credentials = stored.credentials.get(name)
    if not credentials.is_enabled:
        notify(f"Warning: {name} is disabled, so its clients cannot connect.")
    if client_id is None and isinstance(credentials, BasicCredentials):
        client_id = credentials.client_id
    if isinstance(credentials, BasicCredentials) and credentials.username is None:
        username = ""  # these credentials do not verify the user name, so rules ignore it
    elif username is None and isinstance(credentials, BasicCredentials | ScramCredentials):
        username = credentials.username
    used = placeholders(credentials.rules)
    for placeholder, value, option in (
        (CLIENT_ID, client_id, "--client-id"),
        (USERNAME, username, "--username"),
    ):
        if placeholder in used and value is None:
            raise UsageError(f"The rules of {name} use {placeholder}: give {option}.")
    permissions = Permissions(credentials.rules, client_id or "", username)
    by = permissions.publish(topic) if action is Action.PUBLISH else permissions.subscribe(topic)
    if by == WITHHOLD:
        out.print("allowed, but the messages of topics that the rules do not allow are withheld")
        return
    if by is None and action is Action.SUBSCRIBE and permissions.accepts(topic):
        out.print("denied: the subscription is accepted, but all its messages are withheld")
        raise typer.Exit(1)
    if by is None and action is Action.SUBSCRIBE and is_about_clients(topic):
        out.print("denied: presence and client events need a rule that names them, and no deny rule")
        raise typer.Exit(1)
    if by is None:
        has_deny = any(rule.startswith(DENY) for rule in patterns_of(credentials.rules, action) or ())
        out.print(
            f"denied: no pattern allows it{', or a deny rule overlaps it' if has_deny else ''}", markup=False
        )
        raise typer.Exit(1)
    out.print(f"allowed by {plain(by)}", markup=False)


def _rule(text: str, is_filter: bool, deny: bool) -> str:
    if deny:
        return DENY + text
    return FILTER + text if is_filter else text


def _change(database: str, name: str, change: Callable[[Rules], Rules]) -> Credentials:
    with identity_database(database) as stored:
        return stored.credentials.change_rules({name: change})[name]
