"""Each bench is listed with its question."""

import re
from pathlib import Path

import pytest

from bench import cli
from bench.benches import BENCHES

pytestmark = pytest.mark.integration


def test_the_readme_lists_exactly_the_benches():
    page = (Path(cli.__file__).parent / "README.md").read_text()
    assert sorted(re.findall(r"^\| `([a-z-]+)` \| [^|]*\?[^|]*\|$", page, re.MULTILINE)) == sorted(BENCHES)
