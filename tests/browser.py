"""Drives the console with headless Chromium and Playwright."""

from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from tools.browser import TIMEOUT_MS, log_in, wait_ready

if TYPE_CHECKING:
    from playwright.sync_api import Browser, BrowserContext, Locator, Page

WIDE, NARROW = {"width": 1280, "height": 860}, {"width": 390, "height": 844}


class Visitor:
    """A console user with a separate browser context."""

    def __init__(self, browser: Browser, url: str, *, narrow: bool = False, dark: bool = False) -> None:
        """`url` is the admin server's address."""
        self.url = url
        self.context: BrowserContext = browser.new_context(
            viewport=NARROW if narrow else WIDE,  # type: ignore[arg-type]  # its type is not public
            color_scheme="dark" if dark else "light",
            reduced_motion="reduce",
        )
        self.context.set_default_timeout(TIMEOUT_MS)
        self.page: Page = self.context.new_page()
        self.faults: list[str] = []
        self.strangers: set[str] = set()
        self.page.on("pageerror", lambda error: self.faults.append(str(error)))
        self.page.on("request", lambda request: self._note(request.url))

    def _note(self, url: str) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("data", "blob") and parts.netloc != urlsplit(self.url).netloc:
            self.strangers.add(url)

    def log_in(self, name: str, password: str, place: str = "/") -> None:
        """Log in and open a console path."""
        log_in(self.page, self.url, name, password, place)

    def go(self, place: str) -> None:
        """Open a console path."""
        self.page.goto(f"{self.url}/console{place}")
        self.wait_ready()

    def wait_ready(self) -> None:
        """Wait until the page is rendered and interactive."""
        wait_ready(self.page)

    def button(self, name: str) -> Locator:
        """The button of this name."""
        return self.page.get_by_role("button", name=name, exact=True)

    def row(self, text: str) -> Locator:
        """The row of a list that holds a text."""
        return self.page.get_by_role("row").filter(has_text=text)

    def dialog(self) -> Locator:
        """The dialog that is open."""
        return self.page.get_by_role("dialog")

    def leave(self) -> None:
        """Close the window and report any page errors."""
        self.context.close()
        assert not self.faults
        assert not self.strangers
