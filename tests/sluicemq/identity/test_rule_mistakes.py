"""A rule that does not match what its author meant is rejected or named, and one that is stored keeps working."""

from dataclasses import replace

import pytest
from sqlalchemy import update

from sluicemq.identity.answers import NO_RULES, Rules
from sluicemq.identity.credentials import X509Credentials
from sluicemq.identity.database import Group
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.credentials_export import export_credentials
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.imports.rules_file import import_rules
from sluicemq.identity.models import CredentialsRow
from sluicemq.identity.providers.statements import stated_rules
from sluicemq.identity.rules import Action, Permissions, syntax_warnings, with_pattern
from sluicemq.identity.settings import settings_of
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.stored_providers import StoredProviders

PUMP = X509Credentials(name="pump", common_name="pump")


@pytest.fixture
def repository(database):
    stored = StoredCredentials(database)
    stored.add(PUMP)
    return stored


@pytest.mark.integration
@pytest.mark.parametrize("marker", ["(?deny)", "(?filter)", ""])
@pytest.mark.parametrize(
    ("written", "right"),
    [
        ("%u", "username"),
        ("id-%c", "clientid"),
        ("${cn}", "username"),
        ("${clientId}", "clientid"),
        ("{username}", "username"),
        ("%{client_id}", "clientid"),
        ("$username", "username"),
    ],
)
def test_a_foreign_placeholder_is_rejected_with_the_right_spelling(repository, marker, written, right):
    rules = Rules(subscribe=(f"{marker}private/{written}/a",))
    for store in (
        lambda: repository.add(X509Credentials(name="new", common_name="new", rules=rules)),
        lambda: repository.save("pump", lambda _: replace(PUMP, rules=rules)),
        lambda: repository.change_rules({"pump": lambda _: rules}),
        lambda: import_rules(repository, f"Credentials,Action,Pattern\npump,publish,{rules.subscribe[0]}"),
        lambda: import_credentials(repository, f"Name,Sub auth rule patterns\npump,{rules.subscribe[0]}"),
    ):
        with pytest.raises(InvalidError, match=rf"write \$\{{{right}\}}"):
            store()
    assert [credentials.rules for credentials in repository.list()] == [NO_RULES]


@pytest.mark.integration
@pytest.mark.parametrize(
    "rule",
    [
        "(?deny)caf%c3%a9/#",
        "(?filter)%u00e9",
        "(?filter)$SYS/#",
        "(?deny)a b/${username}",
        r"\$SYS/.*",
        "^a/.{1,3}$",
        "a[,;]",
    ],
)
def test_similar_text_is_no_mistake(repository, rule):
    assert syntax_warnings(repository.change_rules({"pump": lambda _: Rules((rule,))})["pump"].rules) == []


@pytest.mark.parametrize(
    ("rule", "cause"),
    [
        ("(?deny)a/x;b/y", "one filter"),
        ("(?filter)a/x,b/y", "one filter"),
        ("(?deny)a/x b/y", "one filter"),
        ("(?deny) secret/#", "surrounding space"),
        ("(?deny)secret\u200b/#", "invisible"),
        ("(?deny)'secret'", "quotes"),
        ("(?deny)secret/", "'secret/#'"),
        ("(?deny)^secret/.+", "literally"),
        ("(?deny)$sys/#", "capitals"),
        ("(?filter)deny secret/#", "keyword"),
        ("(?filter)!secret/#", "keyword"),
        ("$SYS/.*", "nothing can follow"),
        ("a/.*,b/.*", "one pattern"),
    ],
)
def test_a_doubtful_rule_is_named(rule, cause):
    [warning] = syntax_warnings(Rules((rule,)))
    assert cause in warning


def test_a_semicolon_separates_the_filters_of_a_cell(repository):
    text = "Credentials,Action,Deny\npump,publish,a/x; b/#;\npump,publish,'c%3Bd"
    import_rules(repository, text)
    allowed = Permissions(repository.get("pump").rules, "c", "pump").publish
    assert list(filter(allowed, ["a/x", "b/y", "c;d", "a/y", "c"])) == ["a/y", "c"]


def test_a_comma_in_a_cell_is_named_with_its_line(repository):
    [warning] = import_credentials(repository, 'Name,Publish filters\npump,"a/x,b/y"').warnings
    assert warning.startswith("line 2: 'a/x,b/y'")


def test_a_stored_mistake_is_named_but_prevents_nothing(repository, database):
    with database.changing(Group.CREDENTIALS) as (session, _):
        session.execute(update(CredentialsRow).values(publish_rules='["(?filter)a/%u", "b/%c"]'))
    repository.save("pump", lambda stored: stored)
    repository.change_rules({"pump": lambda rules: with_pattern(rules, Action.PUBLISH, "c")})
    exported = export_credentials(repository.list())
    repository.remove("pump")
    assert sum("not a placeholder" in line for line in import_credentials(repository, exported).warnings) == 2
    assert repository.get("pump").rules.publish == ("(?filter)a/%u", "b/%c", "c")


def test_a_token_with_a_misspelled_deny_rule_is_rejected():
    assert stated_rules({"p": ["(?filter)a/%u"]}, "p", "s", NO_RULES).publish == ("(?filter)a/%u",)
    with pytest.raises(InvalidError, match="not a placeholder"):
        stated_rules({"p": [".*", "(?deny)a/%u"]}, "p", "s", NO_RULES)


def test_new_provider_settings_are_rejected_and_stored_ones_logged(database, caplog):
    values = {"url": "https://auth.example/", "publish": [".*", "(?deny)a/%u"]}
    assert settings_of(["http"], {"http": values}).http.publish == (".*", "(?deny)a/%u")
    assert "not a placeholder" in caplog.text
    with pytest.raises(InvalidError, match="not a placeholder"):
        StoredProviders(database).put_settings("http", values)
