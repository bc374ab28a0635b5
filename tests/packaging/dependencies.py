"""The distributions that setup.cfg requires, as installed in the tests' environment."""

from importlib.metadata import requires

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from admin.stack import wheel


def declared(extras: set[str]) -> list[str]:
    """The requirements of the package and these extras."""
    settings = wheel.settings()
    texts = [
        settings["options"]["install_requires"],
        *(settings["options.extras_require"][extra] for extra in extras),
    ]
    lines = [line.strip() for text in texts for line in text.splitlines()]
    return [line for line in lines if line and not line.startswith("#")]


def dependencies(extras: set[str]) -> set[str]:
    """The names of all that comes with the package and these extras."""
    waiting = list(map(Requirement, declared(extras)))
    found: set[str] = set()
    seen: set[str] = set()
    while waiting:
        requirement = waiting.pop()
        if str(requirement) in seen:
            continue
        seen.add(str(requirement))
        found.add(canonicalize_name(requirement.name))
        for text in requires(requirement.name) or []:
            needed = Requirement(text)
            wanted = [{"extra": extra} for extra in requirement.extras] or [{"extra": ""}]
            if needed.marker is None or any(needed.marker.evaluate(each) for each in wanted):
                waiting.append(needed)
    return found
