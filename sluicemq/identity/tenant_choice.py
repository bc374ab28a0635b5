"""What a user says about the tenant of credentials."""

from collections import Counter
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from sluicemq.identity.credentials import Credentials
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.mount_points import typed_mount_point


@dataclass(frozen=True, slots=True)
class TenantChoice:
    """A mount point, all tenants, or neither. With neither it is false."""

    mount_point: str = ""
    all_tenants: bool = False

    def __bool__(self) -> bool:
        return bool(self.mount_point) or self.all_tenants

    @classmethod
    def typed(cls, mount_point: str | None, all_tenants: bool) -> TenantChoice:
        """From what a user has written. Raises `InvalidError`."""
        if mount_point and all_tenants:
            raise InvalidError("both a mount point and all tenants are named: choose one of them")
        return cls(typed_mount_point(mount_point), all_tenants)


NO_CHOICE = TenantChoice()


def first_tenant_warnings(others: Iterable[Credentials]) -> Iterator[str]:
    """For whoever stores the first mount point: what that means for the other stored credentials."""
    counts = Counter(credentials.all_tenants for credentials in others if not credentials.mount_point)
    if refused := counts[False]:
        yield (
            f"{refused:,} stored credentials name neither a mount point nor all tenants, so their clients are now "
            "refused: choose one with `sluicemq credentials confine`"
        )
    if seeing_all := counts[True]:
        yield f"{seeing_all:,} stored credentials see all tenants, and so this first one: check that they should"
