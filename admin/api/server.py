"""The HTTP server's configuration, with the limits that apply before the application sees a request."""

import uvicorn
from starlette.types import ASGIApp

MAX_HEAD_BYTES = 512 << 10
"""Request line and headers: fits a client id and a filter of 65,535 bytes each, percent-encoded."""
MAX_WEBSOCKET_MESSAGE_BYTES = 1 << 20


def server_config(app: ASGIApp, host: str, port: int) -> uvicorn.Config:
    """Configure uvicorn to serve `app` and to log through the process's own handlers."""
    return uvicorn.Config(
        app,
        host=host,
        port=port,
        http="h11",  # With httptools, uvicorn buffers headers of any size.
        h11_max_incomplete_event_size=MAX_HEAD_BYTES,
        ws_max_size=MAX_WEBSOCKET_MESSAGE_BYTES,
        log_config=None,
        access_log=False,
        server_header=False,
    )
