"""Keeps an import within the tenants that it names.

Two customers' files often have the same names, such as `homeassistant`. If the second replaced the first, its password
would open the first customer's tenant.
"""

from sluicemq.identity.credentials import Credentials
from sluicemq.identity.credentials_row import lookup_key
from sluicemq.identity.errors import EntryExistsError


def is_other_login(before: Credentials, after: Credentials) -> bool:
    """Whether other clients, or other secrets, would be accepted."""
    secrets = ("password_hash", "verifiers")
    has_other_secret = any(getattr(before, name, None) != getattr(after, name, None) for name in secrets)
    return has_other_secret or lookup_key(before) != lookup_key(after)


def check_replacement(before: Credentials, after: Credentials, *, is_new_login: bool, is_named: bool) -> None:
    """Raise `EntryExistsError` if an entry would take stored credentials from their tenant, or from the operator.

    `is_named`: the entry itself names its tenant, and has not merely kept the stored one.
    """
    if before.mount_point:
        is_taken = after.mount_point != before.mount_point or (is_new_login and not is_named)
        owner = f"the tenant {before.mount_point!r}"
    else:
        is_taken = bool(after.mount_point) and is_new_login
        owner = "a login outside the tenants"
    if is_taken:
        raise EntryExistsError(
            f"the stored credentials {before.name!r} are those of {owner}, which this entry does not name: give "
            "it another name and user name, or if they are the same login, name its tenant or first move it "
            "with `sluicemq credentials confine`"
        )
