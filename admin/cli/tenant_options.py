"""The options that say which tenant credentials belong to."""

from typing import Annotated

import typer

from admin.cli.identity_database import plain_errors
from admin.errors import UsageError
lazy from sluicemq.identity.tenant_choice import TenantChoice

MountPoint = Annotated[
    str | None,
    typer.Option(help="Make their clients a tenant, with topics under this prefix and ids of its own."),
]
AllTenants = Annotated[
    bool,
    typer.Option(
        "--all-tenants",
        help="Let their clients see every tenant. Once one exists, this or --mount-point is required.",
    ),
]


def tenant_choice(mount_point: str | None, all_tenants: bool) -> TenantChoice:
    """What the two options say. Raises `UsageError`."""
    if mount_point == "":  # as from an unset shell variable
        raise UsageError("The mount point is empty: give a name, or omit --mount-point.")
    with plain_errors():
        return TenantChoice.typed(mount_point, all_tenants)
