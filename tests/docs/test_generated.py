"""The generated references match the code."""

import pytest

from tools.reference.markdown import literal, table
from tools.reference.pages import PAGES, fill, updated


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_page_is_current(page):
    assert page.read_text("utf-8").splitlines() == updated(page).splitlines(), "Run `make docs`."


def test_a_section_without_a_block_is_rejected():
    with pytest.raises(ValueError, match="NewSection"):
        fill("<!-- make docs: Old --><!-- end -->", {"Old": "", "NewSection": ""})


def test_cells_are_escaped():
    row = table(["a", "b"], [[literal("on|off"), "<node>\n  `<id>`"]]).splitlines()[-1]
    assert row == r"| `on\|off` | &lt;node> `<id>` |"
