"""Keeps the console's overview open in a browser, in a separate process that can be paused.

Arguments: the console's URL and a user name. The first line on standard input is the password. Every line is answered
with the number of chart redraws so far, and the process exits at the end of the input.
"""

from __future__ import annotations

import json
import sys

from playwright.sync_api import Page

from bench.browser import TIMEOUT_MS, chromium, log_in, running_chromium

_WIDE = {"width": 1280, "height": 860}
# One observer per chart, so that a refresh counts once for each.
_COUNT = """() => {
  window.drawn = 0;
  for (const chart of document.querySelectorAll(".chart"))
    new MutationObserver(() => window.drawn++).observe(chart, {subtree: true, childList: true, attributes: true});
}"""


def main(url: str, name: str) -> None:
    """Open the overview, and leave it open."""
    program = chromium()
    if program is None:
        sys.exit("Chromium not found: install the Debian package chromium.")
    password = sys.stdin.readline().rstrip("\n")
    with running_chromium(program) as browser:
        context = browser.new_context(viewport=_WIDE)  # type: ignore[arg-type]  # its type is not public
        context.set_default_timeout(TIMEOUT_MS)
        page = context.new_page()
        log_in(page, url, name, password)
        page.locator(".chart svg").first.wait_for()
        page.evaluate(_COUNT)
        page.wait_for_function("window.drawn > 0")  # the charts are updating
        _report(page)
        for _ in sys.stdin:
            _report(page)


def _report(page: Page) -> None:
    print(json.dumps({"drawn": page.evaluate("window.drawn")}), flush=True)  # noqa: T201 - read by the parent


if __name__ == "__main__":
    main(*sys.argv[1:])
