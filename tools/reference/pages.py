"""The pages that have generated blocks. Text outside the blocks is edited directly."""

import re
from collections.abc import Mapping
from pathlib import Path

from tools.reference import commands, settings, spark, topics

_DOCS = Path(__file__).parents[2] / "docs"
_BLOCK = re.compile(r"<!-- make docs: (\w+) -->.*?<!-- end -->", re.DOTALL)

PAGES = {
    _DOCS / "cli.md": commands.blocks,
    _DOCS / "configuration.md": settings.blocks,
    _DOCS / "kafka.md": topics.blocks,
    _DOCS / "spark-reference.md": spark.blocks,
}


def updated(page: Path) -> str:
    """The text of one of `PAGES`, with current blocks."""
    return fill(page.read_text("utf-8"), PAGES[page]())


def fill(text: str, blocks: Mapping[str, str]) -> str:
    """Replace the content of each block; raises `ValueError` unless the text has exactly these blocks."""
    if unmatched := blocks.keys() ^ set(_BLOCK.findall(text)):
        raise ValueError(
            f"Missing or unknown blocks: {', '.join(sorted(unmatched))}. "
            "Add or remove `<!-- make docs: NAME --><!-- end -->` in the page."
        )
    return _BLOCK.sub(
        lambda found: f"<!-- make docs: {found[1]} -->\n\n{blocks[found[1]]}\n\n<!-- end -->", text
    )
