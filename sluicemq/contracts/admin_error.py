"""The root of the errors that the `sluicemq` command shows to its user; `admin.errors` has its tree."""


class AdminError(Exception):
    """An error that the user can fix. The message states the failure, then the remedy."""

    exit_status = 1
