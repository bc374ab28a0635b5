"""Commands that are given a mistyped or unrelated database."""

import sqlite3
from contextlib import closing

from sluicemq.stores.schemas import IDENTITY
from tests.admin.upgrade.old_databases import old_database


def test_a_new_database_is_announced_and_a_dry_run_creates_none(sluicemq, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    line = f"blocked import {sluicemq.file('b.csv', 'value', 'pump-7')} --database sqlite:///identiy.db"
    assert "Would create" in sluicemq.works(f"{line} --dry-run").err
    assert [file.name for file in tmp_path.iterdir()] == ["b.csv"]
    assert f"Created a new identity database at {tmp_path}/identiy.db" in sluicemq.works(line).err
    assert "Created" not in sluicemq.works(line).err


def test_a_backup_leaves_an_unrelated_database_untouched(sluicemq, tmp_path):
    other = tmp_path / "other.db"
    with closing(sqlite3.connect(other)) as connection:
        connection.execute("CREATE TABLE orders (id)")
    before = other.read_bytes(), other.stat().st_mode
    sluicemq.without_database()
    for flag in ("--database", "--store"):
        for path in (other, tmp_path / "missing.db"):
            assert f"correct {flag}" in sluicemq.fails(
                f"backup {tmp_path}/b {flag} sqlite:///{path}", status=2
            )
    assert (other.read_bytes(), other.stat().st_mode) == before
    assert list(tmp_path.iterdir()) == [other]


def test_no_command_migrates_an_older_database(sluicemq, tmp_path):
    old = tmp_path / "old.db"
    with old_database(f"sqlite:///{old}", IDENTITY, "0004"):
        pass
    before = old.read_bytes()
    line = f"blocked import {sluicemq.file('b.csv', 'value', 'pump-7')} --database sqlite:///{old}"
    for attempt in (line, f"{line} --dry-run"):
        assert "cluster upgrade --stores-only --database" in sluicemq.fails(attempt, status=1)
    assert old.read_bytes() == before
