"""deploy/constraints.txt pins what setup.cfg declares, and every make target installs those versions."""

import os
import subprocess

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from admin.stack import wheel
from admin.stack.jars import SPARK_VERSION
from tests.packaging.dependencies import declared, dependencies

CONSTRAINTS = "deploy/constraints.txt"
LINES = [line for line in (wheel.SOURCE / CONSTRAINTS).read_text().splitlines() if not line.startswith("#")]


def pinned_versions():
    """Distribution → version, on Linux."""
    platform = {"sys_platform": "linux"}
    pins = [pin for pin in map(Requirement, LINES) if pin.marker is None or pin.marker.evaluate(platform)]
    return {pin.name: str(pin.specifier).removeprefix("==") for pin in pins}


def test_each_line_is_an_exact_version_without_a_source():
    for pin in map(Requirement, LINES):
        assert [specifier.operator for specifier in pin.specifier] == ["=="], pin
        assert not pin.extras, "pip refuses extras in constraints"


def test_the_pins_meet_every_declared_requirement():
    versions = pinned_versions()
    extras = set(wheel.settings()["options.extras_require"])
    for requirement in map(Requirement, declared(extras)):
        name = canonicalize_name(requirement.name)
        assert name in versions, "run `make constraints`"
        assert versions[name] in requirement.specifier, "run `make constraints`"


def test_indirect_dependencies_are_pinned():
    assert dependencies({"test"}) <= {Requirement(line).name for line in LINES}


def test_the_pinned_spark_is_that_of_the_jars_and_the_image():
    """The jars are cached by PySpark's version, so another one would download them again."""
    assert pinned_versions()["pyspark"] == SPARK_VERSION
    assert f"apache/spark:{SPARK_VERSION}\n" in (wheel.SOURCE / "deploy/images/spark.Dockerfile").read_text()


@pytest.mark.parametrize("target", ["up", "test", "demo", "cluster", "notebooks", "venv"])
def test_no_make_target_replaces_the_packages_of_another(target, tmp_path):
    command = ["make", "--dry-run", target, f"VENV={tmp_path}/venv"]
    # Without the variables of the make that runs the tests.
    recipes = subprocess.check_output(command, cwd=wheel.SOURCE, env={"PATH": os.environ["PATH"]}, text=True)
    installs = [line for line in recipes.splitlines() if "--editable" in line]
    assert installs
    assert all(f"--constraint {CONSTRAINTS}" in line for line in installs)
