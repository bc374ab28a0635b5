"""Names as path segments: `/credentials/hall%2F1` addresses the credentials `hall/1`.

ASGI servers decode the path before routing, so an encoded slash would act as a separator and could select another
resource. `KeepEncodedSlashes` leaves each segment encoded, and a `PathName` parameter decodes it.
"""

from typing import Annotated
from urllib.parse import quote, unquote

from fastapi import Path
from pydantic import AfterValidator
from starlette.types import ASGIApp, Receive, Scope, Send


def encode_name(name: str) -> str:
    """Encode a name as one path segment. Dots are encoded because HTTP clients resolve `.` and `..`."""
    return quote(name, safe="").replace(".", "%2E")


PathName = Annotated[str, Path(description="Any name, percent-encoded."), AfterValidator(unquote)]


class KeepEncodedSlashes:
    """Middleware that routes the requests under `prefix` by the path segments that the client sent."""

    def __init__(self, app: ASGIApp, prefix: str) -> None:
        self._app = app
        self._prefix = prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Rewrite the path and pass the request on."""
        if scope["type"] == "http" and scope["path"].startswith(self._prefix):
            segments = scope["raw_path"].split(b"/")
            scope["path"] = "/".join(quote(unquote(segment), safe="") for segment in segments)
        await self._app(scope, receive, send)
