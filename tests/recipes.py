"""The code blocks of the manual, for tests that run them as they are written."""

import re
from pathlib import Path

DOCS = Path(__file__).parents[1] / "docs"


def block_with(page, text):
    """The only fenced block of a page that contains a text."""
    blocks = re.findall(r"```\w+\n(.*?)```", (DOCS / page).read_text("utf-8"), re.DOTALL)
    [block] = [block for block in blocks if text in block]
    return block
