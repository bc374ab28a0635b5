"""Start-up checks in a process of their own."""

import os
import subprocess
import sys
from contextlib import closing

import pytest

from admin.errors import AdminError
from admin.stack.administration import administration_at
from admin.stack.child_call import call_in_child
from sluicemq.identity.database import open_database
from sluicemq.identity.users import Users

pytestmark = pytest.mark.integration


def test_the_supervisor_does_not_load_the_sql_libraries(tmp_path) -> None:
    script = f"""
import sys, admin.cli.up
from admin.stack.administration import administration_at
print(administration_at("127.0.0.1", 0, "sqlite:///{tmp_path}/identity.db").has_users, "sqlalchemy" in sys.modules)
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True) == "False False\n"


def test_existing_users_are_noticed(tmp_path) -> None:
    url = f"sqlite:///{tmp_path}/identity.db"
    with closing(open_database(url)) as database:
        Users(database).add("admin", "a long enough password")
    assert administration_at("127.0.0.1", 0, url).has_users


def test_a_crash_is_reported() -> None:
    with pytest.raises(AdminError, match="ended with status 3"):
        call_in_child(os._exit, 3)
