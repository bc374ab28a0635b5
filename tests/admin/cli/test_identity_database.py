"""Commands that are given a mistyped or unrelated database."""

import sqlite3
from contextlib import closing

from alembic import command

from sluicemq.identity.database import open_database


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


def test_a_dry_run_migrates_no_database(sluicemq, tmp_path, monkeypatch):
    old, upgrade = tmp_path / "old.db", command.upgrade
    with monkeypatch.context() as patched:
        patched.setattr(command, "upgrade", lambda config, _head: upgrade(config, "0004"))
        open_database(f"sqlite:///{old}").close()
    before = old.read_bytes()
    line = f"blocked import {sluicemq.file('b.csv', 'value', 'pump-7')} --database sqlite:///{old} --dry-run"
    assert "migrat" in sluicemq.fails(line, status=2)
    assert old.read_bytes() == before
    sluicemq.works(f"blocked list --database sqlite:///{old}")
    sluicemq.works(line)
