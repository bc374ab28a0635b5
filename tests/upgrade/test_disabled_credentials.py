"""What the authentication of a running earlier release makes of disabled credentials."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from sluicemq.identity.credentials import BasicCredentials, ScramCredentials, X509Credentials
from sluicemq.identity.database import open_database
from sluicemq.identity.passwords import hash_password, scram_verifiers
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.upgrade.release import SECOND, Release

pytestmark = pytest.mark.integration

_GATEWAY = """
import sys
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.database import open_database
from sluicemq.identity.stored_credentials import StoredCredentials
stored = StoredCredentials(open_database(sys.argv[1]))
print(hasattr(stored, "set_enabled"), flush=True)
for _ in sys.stdin:
    answers = [type(BasicProvider(stored).authenticate("c", name, b"pw")).__name__ for name in ("ann", "open")]
    rules = {(one.rules.publish, one.rules.subscribe) for one in stored.list()}
    print(*answers, len(stored.scram("sam").verifiers), len(stored.x509()), *rules, flush=True)
"""


def test_it_accepts_no_password_and_grants_no_rights(tmp_path):
    old, url = tmp_path / "old", f"sqlite:///{tmp_path}/identity.db"
    Release(SECOND, old, {})
    with subprocess.Popen(
        [sys.executable, "-c", _GATEWAY, url],
        cwd=old,
        env=os.environ | {"PYTHONPATH": str(old)},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as gateway:
        assert gateway.stdout.readline() == "False\n"
        with closing(open_database(url)) as database:
            stored = StoredCredentials(database)
            stored.add(BasicCredentials(name="ann", username="ann", password_hash=hash_password(b"pw")))
            stored.add(BasicCredentials(name="open", username="open"))
            stored.add(ScramCredentials(name="sam", username="sam", verifiers=scram_verifiers("pw")))
            stored.add(X509Credentials(name="device", common_name="device"))
            for is_enabled, seen in (
                (False, "Failure Failure 0 1 ((), ())"),
                (True, "Success Success 2 1 (None, None)"),
            ):
                for credentials in stored.list():
                    stored.set_enabled(credentials.name, is_enabled)
                print(file=gateway.stdin, flush=True)
                assert gateway.stdout.readline().strip() == seen
