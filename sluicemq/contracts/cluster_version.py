"""The one version of everything that a cluster keeps in Kafka and sends between its nodes (I33).

It is the record of `tbmq.sys.state` with the key `version`, in decimal digits.
"""

VERSION = 4
"""Raise it with each change that a running component of the last release could not read, and add a step to
`admin.upgrade.steps`."""
UNNUMBERED = 0
"""Stands for the version of a cluster or an edge that states none. Those are older than 4."""
KEY = b"version"


def encode(version: int) -> tuple[bytes, bytes]:
    """Key and value."""
    return KEY, b"%d" % version


def decode(value: bytes | None) -> int:
    """A deleted or damaged record counts as none, so that an upgrade writes it again."""
    try:
        return int(value or b"")
    except ValueError:
        return UNNUMBERED


def describe(version: int) -> str:
    """For a message, after "has"."""
    return "a version before 4" if version == UNNUMBERED else f"version {version}"


def mismatch(cluster_version: int) -> str:
    """Why this release does not run on a cluster of another version, and the remedy."""
    problem = f"The cluster has {describe(cluster_version)}, and this release has version {VERSION}"
    if cluster_version > VERSION:
        return f"{problem}: install the newer release that has upgraded it"
    return f"{problem}: stop the cluster, and run `sluicemq cluster upgrade` (docs/upgrading.md)"
