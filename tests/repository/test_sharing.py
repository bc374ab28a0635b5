"""The groups in tests/sharing.py match the tests."""

from __future__ import annotations

from tests.sharing import GROUPS, group_of


def test_every_path_exists(pytestconfig):
    assert [group for group in GROUPS if not (pytestconfig.rootpath / group).exists()] == []


def test_any_other_file_is_its_own_group():
    assert group_of("tests/contracts/test_topics.py::test_c[a::b]") == "tests/contracts/test_topics.py"
