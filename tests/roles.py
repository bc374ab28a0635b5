"""Which gateway roles a live test runs against.

The fixtures `gw1` and `gw2` are two nodes of the shared stack. By default a test runs twice, so that each of them is
an edge once and a combined gateway once. A slow test names a single placement: `@pytest.mark.roles("edge+combined")`.
`--all-roles` runs every test in every placement.
"""

from __future__ import annotations

PLACEMENTS = {
    "edge+combined": ("edge1", "gw2"),
    "combined+edge": ("gw1", "edge1"),
    "combined+combined": ("gw1", "gw2"),
    "edge+edge": ("edge1", "edge2"),
}
"""The nodes behind `gw1` and `gw2`."""
_DEFAULT = ("edge+combined", "combined+edge")


def edge_count(config):
    """How many edges the shared stack needs."""
    return 2 if config.getoption("--all-roles") else 1


def placements_of(metafunc):
    """The placements that a test runs in."""
    if metafunc.config.getoption("--all-roles"):
        return tuple(PLACEMENTS) if {"gw1", "gw2"} <= set(metafunc.fixturenames) else _DEFAULT
    mark = metafunc.definition.get_closest_marker("roles")
    return mark.args if mark else _DEFAULT
