"""`sluicemq users`: the first one, the others, and their passwords."""

import pytest

from sluicemq.identity.users import Users
from tests.admin.cli.identity_command import Command

SECRET = "s3cret-pw"


def test_a_fresh_install_has_no_users_and_explains_setup(sluicemq: Command) -> None:
    assert "sluicemq users add NAME" in sluicemq.works("users", "list").err
    assert (
        "will be the first user"
        in sluicemq.works("users", "add", "ann", "--password-stdin", stdin=SECRET).err
    )
    second = sluicemq.works("users", "add", "bob", "--password-stdin", stdin=SECRET).err
    assert second == "Added bob\n"
    listed = sluicemq.works("users", "list")
    assert listed.err == ""
    assert "ann" in listed.out
    assert SECRET not in listed.out


@pytest.mark.integration
def test_lifecycle(sluicemq: Command, database) -> None:
    sluicemq.works("users", "add", "ann", "--password-stdin", stdin=f"{SECRET}\n")
    assert Users(database).authenticate("ann", SECRET)
    sluicemq.works("users", "password", "ann", "--password-stdin", stdin="another-password")
    assert not Users(database).authenticate("ann", SECRET)
    assert Users(database).authenticate("ann", "another-password")
    assert "nobody can log in" in sluicemq.works("users", "remove", "ann").err
    assert not Users(database).authenticate("ann", "another-password")


@pytest.mark.integration
@pytest.mark.parametrize(
    ("words", "stdin", "status", "said"),
    [
        ("add ann --password-stdin", SECRET, 1, "the user 'ann' already exists"),
        ("add bob", "", 2, "There is no terminal"),
        ("add bob --password-stdin", "s3c", 2, "at least 8 characters"),
        ("password bob --password-stdin", SECRET, 1, "there is no user 'bob'"),
        ("remove bob", "", 1, "there is no user 'bob'"),
    ],
)
def test_invalid_arguments_are_rejected(
    sluicemq: Command, words: str, stdin: str, status: int, said: str
) -> None:
    sluicemq.works("users", "add", "ann", "--password-stdin", stdin=SECRET)
    error = sluicemq.fails("users", *words.split(), status=status, stdin=stdin)
    assert said in error
    assert "s3c" not in error


@pytest.mark.integration
def test_roles(sluicemq: Command) -> None:
    refused = sluicemq("users add ann --role viewer --password-stdin", stdin=SECRET)
    assert refused.status == 1
    assert "no administrator" in refused.err
    sluicemq.works("users", "add", "ann", "--password-stdin", stdin=SECRET)
    sluicemq.works("users", "add", "bob", "--role", "viewer", "--password-stdin", stdin=SECRET)
    assert "role of bob to operator" in sluicemq.works("users", "role", "bob", "operator").err
    assert "operator" in sluicemq.works("users", "list").out
    assert "no administrator" in sluicemq.fails("users role ann viewer", status=1)
