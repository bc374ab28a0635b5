"""`python -m tests.simulation.mutation --help`."""

import sys

from tests.simulation.installation import install
from tests.simulation.machine.system import real_exit

install()

from tests.simulation.mutation.cli import main  # noqa: E402 - it imports the product

try:
    status = main()
except KeyboardInterrupt:
    status = 130
sys.stdout.flush()
real_exit(status)
