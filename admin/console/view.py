"""A page's context: API client, user and error display."""

from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import quote

from fastapi import Request
from nicegui import ui

from admin.api.caller import COOKIE
from admin.console.calls import ApiError, Calls, Session
from sluicemq.identity.roles import UserRole

HOME = "/console"
LOGIN = f"{HOME}/login"


class View:
    """The context of one page in one browser."""

    def __init__(self, calls: Calls, session: Session, query: dict[str, str], theme: str | None) -> None:
        """`query` holds the URL's parameters and `theme` the theme cookie's value."""
        self.calls = calls
        self.session = session
        self.query = query
        self.theme = theme

    @classmethod
    async def open(cls, request: Request) -> View:
        """Create the context for a page request.

        Raises:
            ApiError: The user is not logged in, or the session cannot be checked.
        """
        address = request.client.host if request.client else ""
        api = request.app.state.api
        proxy_headers = {}
        if (single_sign_on := api.state.services.single_sign_on) is not None:
            proxy_headers[single_sign_on.header] = request.headers.get(single_sign_on.header, "")
        calls = Calls(api, request.cookies.get(COOKIE, ""), address, proxy_headers)
        session = await calls.open()
        return cls(calls, session, dict(request.query_params), request.cookies.get("sluicemq_theme"))

    def may(self, role: UserRole) -> bool:
        """Whether the user has this role or a higher one."""
        return UserRole(self.session.role).includes(role)

    @property
    def may_change(self) -> bool:
        """Whether the user is at least an operator."""
        return self.may(UserRole.OPERATOR)

    @contextmanager
    def showing_errors(self) -> Iterator[None]:
        """Catch API errors in the block and show them."""
        try:
            yield
        except ApiError as problem:
            self.show_error(problem)

    def show_error(self, problem: ApiError) -> None:
        """Show an API error, or go to the login page if the session has ended."""
        if problem.is_logged_out:
            ui.navigate.reload()  # redirects to the login page and back
        else:
            ui.notify(sentence(problem.detail), type="negative", timeout=8000, close_button="Close")


def login_address(next_place: str) -> str:
    """The login URL that continues to a console page."""
    return f"{LOGIN}?next={quote(next_place, safe='')}"


def sentence(text: str) -> str:
    """Capitalize a text and end it with a full stop."""
    end = "" if text.endswith((".", "!", "?")) else "."
    return text[:1].upper() + text[1:] + end
