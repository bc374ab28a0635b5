"""Hook files as Windows editors save them."""

import pytest

from routing.hooks.configuration import read_configuration


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_toml_and_sql_read_alike_in_any_encoding(tmp_path, encoding):
    def read(encoding):
        (tmp_path / "a.sql").write_text("SELECT * FROM messages", encoding)
        (tmp_path / "hooks.toml").write_text('[[transformations]]\nfile = "a.sql"', encoding)
        return read_configuration(tmp_path / "hooks.toml")

    assert read(encoding) == read("utf-8")
