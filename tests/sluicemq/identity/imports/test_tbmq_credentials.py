"""The documented query carries credentials over from TBMQ's table."""

import json
import re
from pathlib import Path

import bcrypt
import psycopg
import pytest

from sluicemq.identity.answers import Rules, Success
from sluicemq.identity.basic import BasicProvider
from sluicemq.identity.imports.credentials_file import import_credentials
from sluicemq.identity.stored_credentials import StoredCredentials
from tests.sluicemq.stores.servers import running

pytestmark = pytest.mark.integration

PAGE = Path(__file__).parents[4] / "docs/tbmq.md"
TABLE = "mqtt_client_credentials (name text, client_type text, credentials_type text, credentials_value text)"


def test_a_device_keeps_its_password_and_rules(database):
    value = {
        "clientId": None,
        "userName": "anna",
        "password": bcrypt.hashpw(b"old", bcrypt.gensalt(4, b"2a")).decode(),
        "authRules": {"pubAuthRulePatterns": ["a;b", r"s/\d+"], "subAuthRulePatterns": None},
    }
    with running("postgresql") as server, psycopg.connect(server.fresh()["url"]) as tbmq:
        tbmq.execute(f"CREATE TABLE {TABLE}")
        tbmq.execute(
            "INSERT INTO mqtt_client_credentials VALUES (%s, 'DEVICE', 'MQTT_BASIC', %s), ('x', '', 'X_509', '{}')",
            ('pump, "old"', json.dumps(value)),
        )
        with tbmq.cursor().copy(re.search("```sql\n(COPY.*?)```", PAGE.read_text(), re.DOTALL)[1]) as rows:
            text = b"".join(map(bytes, rows)).decode()
    repository = StoredCredentials(database)
    import_credentials(repository, text)
    (credentials,) = repository.list()
    assert (credentials.name, credentials.client_id, credentials.rules) == (
        'pump, "old"',
        None,
        Rules((r"a\x3bb", r"s/\d+"), ()),
    )
    assert isinstance(BasicProvider(repository).authenticate("c", "anna", b"old"), Success)
