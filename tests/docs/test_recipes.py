"""The blocks of docs/recipes.md work as printed and in their order, on other ports."""

import re
from contextlib import ExitStack

import pytest

from tests.docs.test_tutorial import Terminal
from tests.recipes import DOCS

pytestmark = [pytest.mark.long, pytest.mark.timeout(1_200)]

_RESTART = re.compile(r"^(.*\bsluicemq up .*)\n", re.MULTILINE)


def test_the_recipes(tmp_path):
    exports, *recipes = re.findall(r"```sh\n(.*?)```", (DOCS / "recipes.md").read_text(), re.DOTALL)
    terminal = Terminal(tmp_path)
    with ExitStack() as running:
        running.enter_context(terminal.broker("sluicemq up --kafka-port 9092"))
        for recipe in recipes:
            *before, last = _RESTART.split(recipe)
            if before:
                preparation, restart = before
                terminal.run(["bash", "-ec"], exports + preparation)
                running.close()
                running.enter_context(terminal.broker(restart))
            # `explain` exits with 1 for a no.
            output = terminal.run(["bash", "-c"], f"exec 2>&1\n{exports}{last}true")
            [promised] = re.findall(r"# prints: (.*)", last)
            assert promised in output.splitlines(), output
