"""setup.cfg declares every import, with lower and upper bounds that the installed versions meet.

These checks run offline; `make audit` looks for known vulnerabilities.
"""

import ast
import sys
from importlib.metadata import packages_distributions, version
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from admin.stack import wheel
from tests.packaging.dependencies import declared

pytestmark = pytest.mark.integration

RUNTIME_EXTRAS = {"spark", "embedded", "postgresql", "mysql", "msk", "admin"}
RUNTIME = list(map(Requirement, sorted(declared(RUNTIME_EXTRAS))))
ALL = list(map(Requirement, sorted(declared(set(wheel.settings()["options.extras_require"])))))
_UPPER, _LOWER = {"<", "<=", "=="}, {">=", "=="}


def _imported(file: Path) -> set[str]:
    """The top-level modules that a file imports, including nested imports."""
    found: set[str] = set()
    for node in ast.walk(ast.parse(file.read_text("utf-8"))):
        if isinstance(node, ast.Import):
            found |= {alias.name.partition(".")[0] for alias in node.names}
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            found.add(node.module.partition(".")[0])
    return found


@pytest.mark.parametrize("requirement", RUNTIME, ids=lambda requirement: requirement.name)
def test_requirements_have_lower_and_upper_bounds(requirement: Requirement) -> None:
    """Older versions are untested, and newer ones may change behaviour or owner."""
    operators = {specifier.operator for specifier in requirement.specifier}
    assert operators & _LOWER
    assert operators & _UPPER


@pytest.mark.parametrize("requirement", ALL, ids=str)
def test_requirements_are_installed_and_have_no_url(requirement: Requirement) -> None:
    assert requirement.url is None
    assert version(requirement.name) in requirement.specifier


def test_every_import_is_a_declared_dependency() -> None:
    """A transitive dependency may disappear with any upgrade."""
    asked = {canonicalize_name(requirement.name) for requirement in RUNTIME}
    owners = packages_distributions()
    unasked: dict[str, str] = {}
    packages = wheel.packages()
    for package in packages:
        for file in (wheel.SOURCE / package).rglob("*.py"):
            for name in _imported(file) - set(packages) - sys.stdlib_module_names:
                if not {canonicalize_name(owner) for owner in owners.get(name, [])} & asked:
                    unasked[name] = str(file.relative_to(wheel.SOURCE))
    # The demo reports its missing extra itself; py4j comes with Spark, whose version is pinned.
    assert unasked.keys() <= {"vega_datasets", "py4j"}, unasked
