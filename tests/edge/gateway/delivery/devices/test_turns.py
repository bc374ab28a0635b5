"""A broadcast's connections are served in turn."""

import asyncio

from edge.gateway.delivery.devices.turns import Turns


async def test_an_error_in_one_turn_does_not_end_the_others():
    served, errors = asyncio.Queue(), []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context["exception"]))
    turns = Turns(lambda number: served.put_nowait(1 / number))
    turns.add(0)
    turns.add(1)
    assert await asyncio.wait_for(served.get(), 5) == 1
    assert [type(error) for error in errors] == [ZeroDivisionError]
