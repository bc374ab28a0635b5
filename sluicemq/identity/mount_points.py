"""Keeps mount points apart. If one lay inside another, the outer tenant would own the inner one's topics (I29).

Two that differ only in case are one customer's name typed twice, which would split its devices over two tenants.
"""

from collections.abc import Iterable, Iterator

from sluicemq.formats.errors import TopicError
from sluicemq.formats.mount_points import parse_mount_point
from sluicemq.identity.errors import InvalidError

NO_TENANT_NAMED = "neither a mount point nor all tenants, although the cluster has tenants"
"""Completes "… names", in the reason why a login is refused."""


def twin_refusal(name: str, twin: str) -> str:
    """Why a new mount point is refused beside one that differs only in case."""
    return (
        f"the mount point {name!r} differs from {twin!r} only in case: write {twin!r}, or choose another name"
    )


def typed_mount_point(text: str | None) -> str:
    """The mount point in an option, a cell or a field; empty for none. Raises `InvalidError` with the reason."""
    try:
        return parse_mount_point(text) if text else ""
    except TopicError as error:
        raise InvalidError(str(error)) from None


class MountPoints:
    """Those of the stored credentials."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._names: set[str] = set()
        self._inside: dict[str, str] = {}
        """For each topic above a mount point, one that lies under it."""
        self._by_folded: dict[str, str] = {}
        for name in names:
            self.add(name)

    def __len__(self) -> int:
        return len(self._names)

    def __contains__(self, name: str) -> bool:
        return name in self._names

    def add(self, name: str) -> None:
        """Add one, without a check."""
        self._names.add(name)
        self._by_folded[name.casefold()] = name
        self._inside.update(dict.fromkeys(_parents(name), name))

    def check(self, name: str) -> None:
        """Raise `InvalidError` if a mount point lies inside another one or around it, or is a new twin of one."""
        if name not in self._names and (twin := self._by_folded.get(name.casefold())):
            raise InvalidError(twin_refusal(name, twin))
        for parent in _parents(name):
            if parent in self._names:
                raise InvalidError(f"the mount point {name!r} lies inside {parent!r}: choose one beside it")
        if (inner := self._inside.get(name)) is not None:
            raise InvalidError(f"the mount point {inner!r} lies inside {name!r}: choose one beside it")

    def check_stated(self, name: str) -> None:
        """`check` for the mount point of a token or an HTTP service.

        Nobody has a list of those. They cannot lie inside each other as long as each unknown one has a single level.
        """
        self.check(name)
        if "/" in name and name not in self._names:
            raise InvalidError(
                f"the mount point {name!r} may lie inside another: use a single level, or store credentials with it"
            )


def _parents(name: str) -> Iterator[str]:
    while "/" in name:
        name = name.rpartition("/")[0]
        yield name
