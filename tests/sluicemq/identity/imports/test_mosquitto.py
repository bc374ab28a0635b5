"""Imported password and ACL files, compared with the real `mosquitto_passwd` and `mosquitto`."""

import getpass
import random
import shutil
import subprocess
from contextlib import contextmanager
from itertools import product
from queue import Queue

import pytest
from argon2 import PasswordHasher
from paho.mqtt.client import CallbackAPIVersion, Client, MQTTv5

from admin.stack.ports import free_ports
from sluicemq.identity.answers import Failure, Success
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.credentials import ANONYMOUS, ScramCredentials, X509Credentials
from sluicemq.identity.errors import EntryExistsError, InvalidError
from sluicemq.identity.imports.mosquitto.migration import import_mosquitto
from sluicemq.identity.passwords import hash_password, scram_verifiers
from sluicemq.identity.rules import Permissions
from sluicemq.identity.stored_credentials import StoredCredentials
from sluicemq.identity.tenant_choice import TenantChoice

needs_mosquitto = pytest.mark.skipif(not shutil.which("mosquitto"), reason="Mosquitto is not installed")

PASSWORD = "pä ss:word"
HASH = f"$7$101$c2FsdA==${'A' * 86}=="
USERS = ("admin", "anna", "bert b", "unlisted")
ACL = """# Patterns apply to all users, wherever they stand.
pattern read open/#
topic read $own/#
topic write b/+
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
FILTERS = ("#", "$own/#", "a/secret", "+/b")
TOPICS = [
    "".join(parts)
    for parts in product(
        ["a", "b", "a b", "open", "$own", *USERS],
        ["", "/", "/b", "/b/c", "/secret", "/secret/c", "/id-c1", "/id-c2", "/%u", "/anna", "/.*"],
    )
]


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


@pytest.mark.integration
@needs_mosquitto
@pytest.mark.parametrize(("algorithm", "prefix"), [("sha512", "anna:$6$"), ("sha512-pbkdf2", "anna:$7$")])
def test_devices_keep_their_passwords(repository, tmp_path, algorithm, prefix):
    passwords = password_file(tmp_path, ["anna"], algorithm)
    assert passwords.startswith(prefix)
    assert_password_is_kept(repository, passwords)


@pytest.mark.integration
def test_argon2id_with_the_parameters_of_mosquitto(repository):
    hasher = PasswordHasher(time_cost=1, memory_cost=47_104, parallelism=1, hash_len=64, salt_len=64)
    assert_password_is_kept(repository, f"anna:{hasher.hash(PASSWORD)}")


@contextmanager
def running_mosquitto(folder, acl, mount_point=""):
    """It accepts any user name, as if a certificate had proven it."""
    (port,) = free_ports(1)
    (folder / "acl").write_text(acl)
    (folder / "conf").write_text(
        f"user {getpass.getuser()}\nlistener {port} 127.0.0.1\nallow_anonymous true\nacl_file {folder}/acl\n"
        + (f"mount_point {mount_point}/\n" if mount_point else "")
    )
    with subprocess.Popen(
        [shutil.which("mosquitto"), "-c", folder / "conf"], stderr=subprocess.PIPE
    ) as broker:
        try:
            assert any(b" running" in line for line in broker.stderr)
            yield port
        finally:
            broker.kill()


def allowed_by_mosquitto(port, user, topics):
    """The topics that a user can publish to, and those whose retained message `FILTERS` deliver to it."""
    replies, writable, readable = Queue(), set(), set()
    client = Client(CallbackAPIVersion.VERSION2, "c1", protocol=MQTTv5)
    client.on_connect = client.on_publish = lambda *args: replies.put(args[3])
    client.on_subscribe = client.on_unsubscribe = client.on_connect
    client.on_message = lambda *args: readable.add(args[2].payload.decode())  # the topic may be mounted
    client.username_pw_set(user)
    client.connect("127.0.0.1", port)
    client.loop_start()
    try:
        assert not replies.get(timeout=30).is_failure
        for topic in topics:
            client.publish(topic, topic, qos=1, retain=True)
            if not replies.get(timeout=30).is_failure:
                writable.add(topic)
        client.subscribe([(filter, 0) for filter in FILTERS])
        assert not any(reason.is_failure for reason in replies.get(timeout=30))
        client.unsubscribe("none")  # its UNSUBACK follows the retained messages
        replies.get(timeout=30)
    finally:
        client.disconnect()
        client.loop_stop()
    return writable, readable


def assert_decisions_equal(repository, folder, acl, users, topics, mount_point=""):
    """The first user retains a message on every topic. Returns how many topics the others may read."""
    stored = {credentials.name: credentials.rules for credentials in repository.list()}
    count = 0
    with running_mosquitto(folder, acl, mount_point) as port:
        for user in users:
            writable, readable = allowed_by_mosquitto(port, user, topics)
            count += len(readable) * (user != users[0])
            if user is None and ANONYMOUS not in stored:
                assert not writable | readable, acl
                continue
            permissions = Permissions(stored[user or ANONYMOUS], "c1", user)
            assert all(map(permissions.accepts, FILTERS))
            assert set(filter(permissions.publish, topics)) == writable, (user, acl)
            assert set(filter(permissions.may_receive, topics)) == readable, (user, acl)
    return count


@pytest.mark.integration
@needs_mosquitto
def test_decisions_equal_those_of_mosquitto(repository, tmp_path):
    import_mosquitto(repository, password_file(tmp_path, ["admin", "anna", "unlisted"]), ACL)
    assert assert_decisions_equal(repository, tmp_path, ACL, [*USERS, None], TOPICS)


@pytest.mark.integration
@needs_mosquitto
@pytest.mark.parametrize("mount_point", ["a", "anna"])
def test_under_a_mount_point_decisions_equal_those_of_its_listener(repository, tmp_path, mount_point):
    acl = f"{ACL}topic deny +/+/secret/#\npattern write a/%u/%c/#\n"
    topics = [topic for topic in (*TOPICS, "secret", "anna/c1", "anna/c2") if not topic.startswith("$")]
    import_mosquitto(repository, f"anna:{HASH}", acl, tenant=TenantChoice(mount_point))
    assert assert_decisions_equal(repository, tmp_path, acl, [*USERS[:3], None], topics, mount_point)


def random_acl(rng):
    def lines(keyword, *names):
        for _ in range(rng.randrange(5)):
            levels = rng.choices(["a", "b", "+", *names], k=rng.randrange(3))
            filter = "/".join([*rng.choice([[], [], ["$own"]]), *levels, rng.choice(["#", "#", "+", "a"])])
            yield f"{keyword} {rng.choice(['', 'read', 'write', 'readwrite', 'deny'])} {filter}"

    sections = (line for user in ("anna", "bert") for line in (f"user {user}", *lines("topic")))
    everything = ("user admin", "topic #", "topic $own/#")
    return "\n".join([*lines("topic"), *sections, *lines("pattern", "%u", "%c"), *everything, ""])


@pytest.mark.integration
@needs_mosquitto
def test_random_files_mean_what_they_mean_to_mosquitto(repository, tmp_path):
    """Each import replaces the previous one. Only anna has a password."""
    rng, counts = random.Random(28), []
    names = ["a", "b", "anna", "c1"]
    topics = [
        "/".join(levels) for depth in range(3) for levels in product([*names, "$own"], *[names] * depth)
    ]
    while len(counts) < 8:
        acl = random_acl(rng)
        try:
            import_mosquitto(repository, f"anna:{HASH}", acl)
        except InvalidError as error:
            if "makes an exception" not in str(error):
                raise
            continue
        counts.append(
            assert_decisions_equal(repository, tmp_path, acl, ["admin", "anna", "bert", None], topics)
        )
    assert any(counts)


def test_a_user_without_a_password_gets_its_rules_by_certificate(repository):
    report = import_mosquitto(repository, "", "user hub\ntopic write home/#")
    [hub] = repository.x509()
    assert (hub.common_name, hub.rules.publish) == ("hub", ("(?filter)home/#",))
    assert "line 1: 'hub' is not in the password file" in report.warnings[0]


def test_stored_credentials_of_a_user_without_a_password_get_its_rules(repository):
    repository.add(X509Credentials(name="Hall hub", common_name="hub"))
    repository.add(ScramCredentials(name="sue", username="sue", verifiers=scram_verifiers("x")))
    import_mosquitto(repository, "", "user hub\nuser sue\npattern write %u")
    assert [credentials.rules.publish for credentials in repository.list()] == [("(?filter)${username}",)] * 2
    with pytest.raises(EntryExistsError, match=r"ACL file line 1: .*another kind or user"):
        import_mosquitto(repository, "", "user Hall hub")


@pytest.mark.parametrize(
    ("entry", "acl", "cause"),
    [
        ("bert:plain-secret", None, "password file line 2: .*mosquitto_passwd -U"),
        ("bert:$5$plain-secret", None, "line 2: the password hash is damaged"),
        (f"bert:{HASH.replace('101', '2000000')}", None, "line 2: .*1,000,000 iterations"),
        (f"anna:{HASH}", None, "line 2: the name is already used in line 1"),
        (f"a/b:{HASH}", "pattern %u/#", "line 2: %u cannot"),
        ("", "\ntopic a/#/b\nnonsense", "ACL file line 2: .*ACL file line 3: expected"),
        ("", "user CN=hub,O=Acme", "ACL file line 1: .*only its common name"),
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


def test_warnings_name_the_acl_line_and_the_users_without_rights(database):
    password_hash = hash_password(b"pw")
    passwords = "".join(f"u{number}:{password_hash}\n" for number in range(12))
    acl = "user u0\ntopic home/#\ntopic deny home/secret room/#\ntopic read to/%u\nuser u1\ntopic deny a"
    listed, placeholder, rights = import_mosquitto(StoredCredentials(database), passwords, acl).warnings
    assert listed.startswith("ACL file line 3: ")
    assert listed.endswith("its own line")
    assert placeholder.startswith("ACL file line 4: ")
    assert placeholder.endswith("in a `pattern` line")
    assert "leaves 'u1', " in rights
    [everybody] = import_mosquitto(StoredCredentials(database), passwords, "").warnings
    assert "'u9' and 2 more without rights" in everybody
