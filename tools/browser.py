"""Drives the console with headless Chromium and Playwright, for tests and benchmarks."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

TIMEOUT_MS = 120_000
"""The browser timeout, sized for a busy machine."""


def chromium() -> str | None:
    """The browser's executable; None if it is not installed."""
    # The headless shell has no user interface, which the others build for each new context.
    names = ("chromium-headless-shell", "chromium", "chromium-browser", "google-chrome")
    return next((program for name in names if (program := shutil.which(name))), None)


@contextmanager
def running_chromium(program: str) -> Iterator[Browser]:
    """Run the browser. Playwright's event loop occupies this thread meanwhile, so no other loop can run in it."""
    from playwright.sync_api import sync_playwright  # `make test` imports this module without it

    # The sandbox does not work as root in a container, and the browser loads only the console.
    arguments = ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"]
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=program, args=arguments, env={**os.environ, "TZ": "UTC"}, timeout=TIMEOUT_MS
        )
        try:
            yield browser
        finally:
            browser.close()


def log_in(page: Page, url: str, name: str, password: str, place: str = "/") -> None:
    """Log in to the console at `url` and open the path `place`."""
    page.goto(f"{url}/console{place}")
    page.get_by_label("Name").fill(name)
    page.get_by_label("Password").fill(password)
    page.get_by_role("button", name="Log in").click()
    wait_ready(page)


def wait_ready(page: Page) -> None:
    """Wait until a console page is rendered and interactive."""
    page.locator("main.page h1").wait_for()
    page.wait_for_function("window.socket?.connected && window.did_handshake")
