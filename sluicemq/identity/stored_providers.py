"""The repository of provider configuration. It rejects any configuration that a gateway could not load."""

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from sqlalchemy import delete, select
from sqlalchemy.orm import Session

from sluicemq.identity.changes import record_change
from sluicemq.identity.database import Database, Group
from sluicemq.identity.errors import EntryNotFoundError
from sluicemq.identity.models import AuthenticationRow, RevisionRow
from sluicemq.identity.provider_choices import (
    ProviderChoices,
    check_choices,
    check_settings,
    provider_settings,
    secrets_of,
)
from sluicemq.identity.revisions import check_revision
from sluicemq.identity.rules import Action
from sluicemq.identity.stored_credentials import StoredCredentials

_ORDER = "order"


class StoredProviders:
    """The stored provider configuration.

    Blocking: call it in a thread. Every method raises `DatabaseUnavailableError` if the database is unavailable.
    """

    def __init__(self, database: Database) -> None:
        self._database = database
        self._lookup = StoredCredentials(database)

    def choices(self) -> ProviderChoices:
        """The stored order and settings."""
        with self._database.reading() as session:
            return _read(session)

    def put_order(self, names: Sequence[str] | None, read_revision: int | None = None) -> ProviderChoices:
        """Store the enabled providers in order; None leaves this to the environment.

        Raises:
            InvalidError: A provider is unknown or cannot work with its stored settings.
            ChangedMeanwhileError: `read_revision` is no longer the current one.
        """
        order = None if names is None else tuple(names)
        return self._change(
            lambda before: ProviderChoices(order, before.settings), read_revision=read_revision
        )

    def put_settings(
        self, name: str, values: Mapping[str, Any], read_revision: int | None = None
    ) -> ProviderChoices:
        """Replace a provider's stored settings.

        Args:
            name: The provider.
            values: JSON values by setting. An omitted secret or list of rules is kept; None deletes it.
            read_revision: As for `put_order`.

        Raises:
            InvalidError: The settings are invalid.
            EntryNotFoundError: There is no such provider.
        """
        check_settings(name, values)
        kept_settings = secrets_of(name) | set(Action)  # without its rules, a provider allows everything

        def changed(before: ProviderChoices) -> ProviderChoices:
            kept = {setting: value for setting, value in before.of(name).items() if setting in kept_settings}
            merged = {setting: value for setting, value in (kept | dict(values)).items() if value is not None}
            return ProviderChoices(before.order, {**before.settings, name: merged})

        return self._change(changed, name, read_revision=read_revision)

    def remove_settings(self, name: str) -> ProviderChoices:
        """Delete a provider's stored settings.

        Raises:
            InvalidError: It is enabled, and cannot work without them.
            EntryNotFoundError: There are none.
        """
        provider_settings(name)

        def changed(before: ProviderChoices) -> ProviderChoices:
            if name not in before.settings:
                raise EntryNotFoundError(f"no settings of {name} are stored")
            rest = {each: values for each, values in before.settings.items() if each != name}
            return ProviderChoices(before.order, rest)

        return self._change(changed)

    def _change(
        self,
        change: Callable[[ProviderChoices], ProviderChoices],
        *also: str,
        read_revision: int | None = None,
    ) -> ProviderChoices:
        with self._database.changing(Group.AUTHENTICATION) as (session, revision):
            before = _read(session)
            check_revision(read_revision, revision - 1, "the authentication settings")
            choices = replace(change(before), revision=revision)
            check_choices(choices, self._lookup, also)
            session.execute(delete(AuthenticationRow))
            parts: dict[str, Any] = {name: dict(values) for name, values in choices.settings.items()}
            if choices.order is not None:
                parts[_ORDER] = list(choices.order)
            session.add_all(
                AuthenticationRow(part=part, value=json.dumps(value)) for part, value in parts.items()
            )
        _record_differences(before, choices)
        return choices


def _record_differences(before: ProviderChoices, after: ProviderChoices) -> None:
    if after.order != before.order:
        order = "those of each gateway" if after.order is None else ", ".join(after.order) or "none"
        record_change(
            f"Set the authentication providers to {order}", providers=after.order, earlier=before.order
        )
    for name in sorted({*before.settings, *after.settings}):
        if before.settings.get(name) != after.settings.get(name):
            old = before.of(name)
            new = after.of(name)
            # Only the names: a URL or a request template may hold a secret too.
            changed = sorted(setting for setting in {*old, *new} if old.get(setting) != new.get(setting))
            verb = "Changed" if name in after.settings else "Deleted"
            record_change(f"{verb} the settings of the provider {name}", name=name, settings=changed)


def _read(session: Session) -> ProviderChoices:
    parts = {row.part: json.loads(row.value) for row in session.scalars(select(AuthenticationRow))}
    revision = session.scalars(
        select(RevisionRow.revision).filter_by(table_group=Group.AUTHENTICATION.value)
    ).one()
    order = parts.pop(_ORDER, None)
    return ProviderChoices(None if order is None else tuple(order), parts, revision)
