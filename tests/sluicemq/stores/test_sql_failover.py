"""The address of an SQL server moves to a new primary, while the old one keeps its connections as a replica."""

import pytest
from sqlalchemy import make_url

from sluicemq.identity.audit import AuditTrail
from sluicemq.identity.errors import DatabaseUnavailableError
from sluicemq.stores import StoreUnavailableError
from tests.sluicemq.stores.databases import DATABASES
from tests.sluicemq.stores.servers import eventually, running

pytestmark = pytest.mark.integration

ADDRESS_OPTIONS = {"postgresql": "host", "mariadb": "unix_socket"}


@pytest.mark.parametrize(
    ("kind", "names"), [("postgresql", [*DATABASES]), ("mariadb", ["messages", "identity"])]
)
@pytest.mark.long_repeats
def test_writers_and_readers_follow_the_address(kind, names, tmp_path_factory, request):
    option, link = ADDRESS_OPTIONS[kind], tmp_path_factory.mktemp("sql") / "a"

    def point_at(target):
        link.unlink(missing_ok=True)
        link.symlink_to(target.query[option])

    def opened(name, options=""):
        database = DATABASES[name][0](url + options)
        request.addfinalizer(database.close)
        return database

    with running(kind) as old, running(kind) as new:
        old_url, new_url = (make_url(server.fresh("moved")["url"]) for server in (old, new))
        url = old_url.update_query_dict({option: str(link)}).render_as_string(hide_password=False)
        for target in (new_url, old_url):
            point_at(target)
            for name in names:
                opened(name).close()  # creates the tables
        old.demote()
        writers = {name: opened(name) for name in names}
        reader = AuditTrail(opened("identity", "&socket_timeout=2"))
        point_at(new_url)
        for name, database in writers.items():
            _, use = DATABASES[name]
            with pytest.raises((StoreUnavailableError, DatabaseUnavailableError), match=r"(?i)read.only"):
                use(database, 0)
            use(database, 0)
        eventually(lambda: reader.count() == 1)
