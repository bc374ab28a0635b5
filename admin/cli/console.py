"""Where the command prints: results on stdout, progress and errors on stderr.

Strings, table cells included, are printed literally, with control characters escaped. A rich `Text` is printed as it
is: build it with `cells.plain` if it holds untrusted text.
"""

import sys
from typing import Any

from rich.console import Console
from rich.text import Text

lazy from sluicemq.telemetry.escaping import printable


class _LiteralConsole(Console):
    def render_str(self, text: str, **options: Any) -> Text:
        # Emoji codes would turn the `:ab:` of a MAC address into a picture.
        options.update(markup=False, emoji=False, highlight=False)
        return super().render_str("\n".join(map(printable, text.split("\n"))), **options)


# A pipe has no width; rich's default of 80 would split Kafka topic names.
out = _LiteralConsole(highlight=False, width=None if sys.stdout.isatty() else 200)
"""Results: what a script may read."""
err = _LiteralConsole(stderr=True, highlight=False)
"""Progress and errors: what a person reads."""


def notify(*lines: str) -> None:
    """Print progress or an error. Each argument is one line: line breaks within it are escaped."""
    for line in lines:
        err.print(printable(line), soft_wrap=True)
