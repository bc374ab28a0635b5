"""Which jars are fetched for the installed PySpark."""

import pytest

from admin.stack import jars


@pytest.mark.parametrize(
    ("installed", "connector"), [("4.3.1", "4.3.1"), ("3.5.7", "4.3.0"), ("4.30.0", "4.3.0")]
)
def test_the_connector_follows_only_a_patch_release(installed, connector, monkeypatch, tmp_path):
    """The broker is fetched with it, and must not depend on a connector that Maven lacks."""
    fetched = []
    monkeypatch.setenv("SLUICEMQ_HOME", str(tmp_path))
    monkeypatch.setattr(jars, "version", lambda _: installed)
    monkeypatch.setattr(jars, "_connector_version", jars._connector_version.__wrapped__)
    monkeypatch.setattr(jars, "_fetch", lambda description, *_: fetched.append(description))
    jars.ensure_jars()
    assert f'name="spark-sql-kafka-0-10_2.13" rev="{connector}"' in fetched[0]
