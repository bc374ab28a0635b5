"""Other users of the machine cannot read an SQLite store."""

import pytest

from sluicemq.stores.sql_engine import create


@pytest.mark.parametrize(("before", "after"), [(None, 0o600), (0o644, 0o600), (0o640, 0o640)])
def test_a_store_is_closed_to_others_and_keeps_a_group_that_somebody_chose(tmp_path, before, after):
    path = tmp_path / "messages.db"
    if before is not None:
        path.touch()
        path.chmod(before)
    url = f"sqlite:///{path}"
    engine = create(url, url)
    try:
        assert {
            file.stat().st_mode & 0o777 for file in tmp_path.glob("messages.db*") if "lock" not in file.name
        } == {after}
    finally:
        engine.dispose()
