"""Disabled and limited credentials in the providers, the database, its copies and CSV."""

import json
from dataclasses import replace

import pytest

from sluicemq.identity.answers import Failure, Rules
from sluicemq.identity.attempt import ConnectAttempt
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.changes import recording
from sluicemq.identity.credentials import ANONYMOUS, BasicCredentials, ScramCredentials, X509Credentials
from sluicemq.identity.dump import dump_rows, load_rows
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.imports.credentials_export import export_credentials
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.limits import Limits, with_typed_limits
from sluicemq.identity.passwords import hash_password, scram_verifiers
from sluicemq.identity.providers.anonymous import AnonymousProvider
from sluicemq.identity.providers.scram import ScramProvider
from sluicemq.identity.providers.x509 import X509Provider
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.edge.gateway.listeners.guarded.authority import Authority
from tests.sluicemq.identity.providers.test_scram import SECRET, ForeignClient, played

pytestmark = pytest.mark.integration

ANN = BasicCredentials(
    name="ann", client_id="c", username="ann", password_hash=hash_password(b"pw"), rules=Rules(("ä",), ())
)
DISABLED = [
    replace(credentials, is_enabled=False, limits=Limits(2, "10:1,300:60", 5))
    for credentials in (
        ANN,
        BasicCredentials(name=ANONYMOUS),
        X509Credentials(name="device", common_name="device"),
        ScramCredentials(name="sam", username="sam", verifiers=scram_verifiers("pw")),
    )
]


@pytest.fixture
def stored(database):
    stored = StoredCredentials(database)
    for credentials in DISABLED:
        stored.add(credentials)
    return stored


def content(database):
    return [replace(credentials, id=None, revision=0) for credentials in StoredCredentials(database).list()]


async def test_no_provider_passes_a_disabled_client_on(stored, tmp_path):
    stored.add(BasicCredentials(name="wider", username="ann"))
    stored.add(X509Credentials(name="fleet", common_name="root"))
    root = Authority(tmp_path)
    attempt = ConnectAttempt("c", certificates=(root.issue("device").der, root.own.der))

    async def answers():
        conversation = ScramProvider(stored, SECRET).new_conversation("SCRAM-SHA-256", attempt)
        scram = await played(conversation, ForeignClient("sam", "pw", "SCRAM-SHA-256"))
        return [
            BasicProvider(stored).authenticate("c", "ann", b"pw"),
            await AnonymousProvider(stored).authenticate(attempt),
            await X509Provider(stored).authenticate(attempt),
            getattr(scram, "success", scram),
        ]

    for credentials, answer in zip(DISABLED, await answers(), strict=True):
        assert isinstance(answer, Failure)
        assert f"{credentials.name!r} are disabled" in answer.reason
        stored.set_enabled(credentials.name, True)
    assert [(answer.rules, answer.limits) for answer in await answers()] == [
        (credentials.rules, credentials.limits) for credentials in DISABLED
    ]


@pytest.mark.usefixtures("stored")
def test_a_backup_keeps_them(database, both):
    load_rows(both, json.loads(json.dumps(list(dump_rows(database)))))
    assert content(both) == DISABLED


def test_an_export_keeps_them(stored, both):
    copy = StoredCredentials(both)
    import_credentials(copy, export_credentials(stored.scan(), with_hashes=True), allow_no_password=True)
    for unchanged in (export_credentials(copy.scan()), "Name,Enabled\nann,"):
        assert import_credentials(copy, unchanged).widened == []
        assert content(both) == DISABLED
    import_credentials(copy, "Name,Enabled,Max connections,Publish rate,Max subscriptions\nann,yes,,,")
    assert content(both)[0] == ANN


def test_an_import_reports_and_audits_what_it_widens(stored):
    text = "Name,Enabled,Max connections,Publish rate,Max subscriptions\nann,TRUE,3,10:1,\nsam,no,1,5:1,5"
    entries = []
    with recording(lambda _, details: entries.append(details)):
        for dry_run in (True, False):
            import_credentials(stored, text, dry_run=dry_run)
    [entry] = entries
    assert (entry["added"], entry["replaced"], entry["names"]) == (0, 2, ["ann", "sam"])
    assert entry["widened"] == [
        "line 2: 'ann' is enabled again; raises its limit on connections from 2 to 3; "
        "raises its limit on publish rate from 10:1,300:60 to 10:1; loses its limit on subscriptions"
    ]


def test_an_invalid_limit_changes_nothing(stored, database):
    for column in ("connections", "subscriptions", "publish rate"):
        for cell in ("0", "-1", "1.5", "9" * 30, "1:0", ",", "s3cret"):
            header = column if " " in column else f"max {column}"
            with pytest.raises(InvalidError, match=f"line 2: .*{column} is invalid") as caught:
                import_credentials(stored, f'name,{header}\nann,"{cell}"')
            assert "s3cret" not in str(caught.value)
    assert content(database) == DISABLED


def test_credentials_can_be_changed_while_their_new_password_is_hashed(stored, monkeypatch):
    new = hash_password(b"new")

    def hash_slowly(_password):
        stored.set_enabled("ann", True)
        return new

    monkeypatch.setattr("sluicemq.identity.passwords.hash_password", hash_slowly)
    stored.set_password("ann", "new")
    assert (stored.get("ann").password_hash, stored.get("ann").is_enabled) == (new, True)


def test_a_limit_may_have_the_decimals_of_a_spreadsheet():
    assert with_typed_limits(Limits(), "2.0", None, "30,00") == Limits(2, None, 30)
    for text in ("2.5", "2.000", ".0"):
        with pytest.raises(InvalidError, match="whole number"):
            with_typed_limits(Limits(), text, None, None)
