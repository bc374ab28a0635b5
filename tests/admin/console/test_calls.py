"""The console's in-process calls of the API."""

import asyncio

from fastapi import FastAPI

from admin.api.app import PREFIX
from admin.console.calls import Calls


def test_the_longest_client_id_reaches_the_api():
    app = FastAPI()
    app.get(f"{PREFIX}/echo")(lambda client_id: client_id)
    client_id = "/" * 65_535
    assert asyncio.run(Calls(app, "", "").get("/echo", client_id=client_id)) == client_id
