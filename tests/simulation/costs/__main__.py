"""`python -m tests.simulation.costs --help`."""

import sys

from tests.simulation.installation import install
from tests.simulation.machine.system import real_exit

install()

from tests.simulation.costs.cli import main  # noqa: E402 - it imports the product

status = main()
sys.stdout.flush()
real_exit(status)
