"""Imported password and ACL files, compared with the real `mosquitto_passwd` and `mosquitto`."""

import getpass
import shutil
import subprocess
from contextlib import contextmanager
from itertools import product
from queue import Queue

import pytest
from argon2 import PasswordHasher
from paho.mqtt.client import CallbackAPIVersion, Client, MQTTv5

from admin.stack.ports import free_ports
from identity.answers import Failure, Success
from identity.basic import BasicProvider
from identity.errors import InvalidError
from identity.mosquitto.migration import import_mosquitto
from identity.rules import Permissions
from identity.stored_credentials import StoredCredentials

needs_mosquitto = pytest.mark.skipif(not shutil.which("mosquitto"), reason="Mosquitto is not installed")

PASSWORD = "pä ss:word"
HASH = f"$7$101$c2FsdA==${'A' * 86}=="
USERS = ("admin", "anna", "bert b", "unlisted")
ACL = """# Patterns apply to all users, wherever they stand.
pattern read open/#
user admin
topic #
topic $own/#
user anna
topic write a/+
topic read  a/b/#
topic deny a/secret
topic deny open/b
topic readwrite a b/.*
topic b/%u
pattern readwrite %u/#
pattern write b/id-%c
pattern deny %u/secret/#
pattern deny a/b

user bert b
topic read +/b
user anna
topic $own/b
"""
TOPICS = [
    "".join(parts)
    for parts in product(
        ["a", "b", "a b", "open", "$own", *USERS],
        ["", "/", "/b", "/b/c", "/secret", "/secret/c", "/id-c1", "/id-c2", "/%u", "/anna", "/.*"],
    )
]


@pytest.fixture
def repository(database):
    return StoredCredentials(database)


def password_file(folder, users, algorithm="sha512-pbkdf2"):
    file = folder / "passwd"
    file.touch(0o600)
    for user in users:
        subprocess.run(
            [shutil.which("mosquitto_passwd"), "-H", algorithm, "-b", file, user, PASSWORD], check=True
        )
    return file.read_text()


def assert_password_is_kept(repository, passwords):
    import_mosquitto(repository, passwords)
    provider = BasicProvider(repository)
    assert isinstance(provider.authenticate("c", "anna", PASSWORD.encode()), Success)
    assert isinstance(provider.authenticate("c", "anna", b"wrong"), Failure)


@needs_mosquitto
@pytest.mark.parametrize(("algorithm", "prefix"), [("sha512", "anna:$6$"), ("sha512-pbkdf2", "anna:$7$")])
def test_devices_keep_their_passwords(repository, tmp_path, algorithm, prefix):
    passwords = password_file(tmp_path, ["anna"], algorithm)
    assert passwords.startswith(prefix)
    assert_password_is_kept(repository, passwords)


def test_argon2id_with_the_parameters_of_mosquitto(repository):
    hasher = PasswordHasher(time_cost=1, memory_cost=47_104, parallelism=1, hash_len=64, salt_len=64)
    assert_password_is_kept(repository, f"anna:{hasher.hash(PASSWORD)}")


@contextmanager
def running_mosquitto(folder):
    (port,) = free_ports(1)
    (folder / "acl").write_text(ACL)
    (folder / "conf").write_text(
        f"user {getpass.getuser()}\nlistener {port} 127.0.0.1\npassword_file {folder}/passwd\nacl_file {folder}/acl\n"
    )
    with subprocess.Popen(
        [shutil.which("mosquitto"), "-c", folder / "conf"], stderr=subprocess.PIPE
    ) as broker:
        try:
            assert any(b" running" in line for line in broker.stderr)
            yield port
        finally:
            broker.kill()


def allowed_by_mosquitto(port, user):
    """The topics that a user can publish to, and those whose retained message it receives."""
    replies, writable, readable = Queue(), set(), set()
    client = Client(CallbackAPIVersion.VERSION2, "c1", protocol=MQTTv5)
    client.on_connect = client.on_publish = client.on_unsubscribe = lambda *args: replies.put(args[3])
    client.on_message = lambda *args: readable.add(args[2].topic)
    client.username_pw_set(user, PASSWORD)
    client.connect("127.0.0.1", port)
    client.loop_start()
    try:
        assert not replies.get(timeout=30).is_failure
        for topic in TOPICS:
            client.publish(topic, b"x", qos=1, retain=True)
            if not replies.get(timeout=30).is_failure:
                writable.add(topic)
        client.subscribe([(topic, 0) for topic in TOPICS])
        client.unsubscribe("none")  # its UNSUBACK follows the retained messages
        replies.get(timeout=30)
    finally:
        client.disconnect()
        client.loop_stop()
    return writable, readable


@needs_mosquitto
def test_decisions_equal_those_of_mosquitto(repository, tmp_path):
    import_mosquitto(repository, password_file(tmp_path, USERS), ACL)
    with running_mosquitto(tmp_path) as port:
        for user in USERS:  # admin comes first and retains a message on every topic
            writable, readable = allowed_by_mosquitto(port, user)
            permissions = Permissions(repository.get(user).rules, "c1", user)
            assert set(filter(permissions.publish, TOPICS)) == writable != set(), user
            assert set(filter(permissions.subscribe, TOPICS)) == readable != set(), user


@pytest.mark.parametrize(
    ("entry", "acl", "cause"),
    [
        ("bert:plain-secret", None, "password file line 2: .*mosquitto_passwd -U"),
        ("bert:$5$plain-secret", None, "line 2: the password hash is damaged"),
        (f"bert:{HASH.replace('101', '2000000')}", None, "line 2: .*1,000,000 iterations"),
        (f"anna:{HASH}", None, "line 2: the name is already used in line 1"),
        (f"a/b:{HASH}", "pattern %u/#", "line 2: %u cannot"),
        ("", "\ntopic read a\nnonsense", "ACL file line 2: .*anonymous.*ACL file line 3: expected"),
        ("", "user anna\ntopic reed a", "line 2: unknown access"),
        ("", "user anna\ntopic ${username}", "line 2: a literal"),
        ("", "pattern #\npattern deny a/#\nuser anna\ntopic a/b", "line 4 makes an exception .* line 2"),
        pytest.param("", "\n".join(f"pattern {n}" for n in range(101)), "ACL file line 101", id="too many"),
    ],
)
def test_a_bad_line_is_rejected_by_number_and_nothing_is_stored(repository, entry, acl, cause):
    with pytest.raises(InvalidError, match=cause) as caught:
        import_mosquitto(repository, f"anna:{HASH}\n{entry}", acl)
    assert "plain-secret" not in str(caught.value)
    assert repository.list() == []


def test_an_empty_acl_file_allows_nothing_and_a_missing_one_keeps_the_rules(repository):
    import_mosquitto(repository, f"anna:{HASH}", "")
    import_mosquitto(repository, f"anna:{HASH}")
    assert repository.get("anna").rules.publish == ()


@pytest.mark.parametrize(
    ("acl", "client_id"),
    [
        ("pattern $d-%c/#\npattern deny $d-%c/secret\nuser anna\ntopic #", "a"),
        ("pattern $d-%c/#\npattern deny $d-a/secret", "a"),
        ("pattern %c/#\npattern deny $d-a/secret", "$d-a"),
    ],
)
def test_a_pattern_deny_holds_for_dollar_topics(repository, acl, client_id):
    import_mosquitto(repository, f"anna:{HASH}", acl)
    assert Permissions(repository.get("anna").rules, client_id, "anna").publish("$d-a/secret") is None
