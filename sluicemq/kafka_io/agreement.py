"""Checks a component's binding settings against the cluster's, and records those that the cluster lacks (I18)."""

import shlex
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Protocol

from sluicemq.contracts.cluster_settings import RESTORE, STORE, RecordedSetting, shortened
from sluicemq.kafka_config.errors import SettingsConflictError
from sluicemq.kafka_io.settings_evidence import Evidence
from sluicemq.kafka_io.settings_log import SettingsLog

_IF_EMPTIED = "If this is the cluster's store and it was emptied, start its sink first, which rebuilds it. "


class SessionStore(Protocol):
    """A session store that has an id (`sluicemq.stores.store_id.IdentifiedStore`)."""

    location: str

    def read_id(self) -> str | None:
        """Its id, if it has one."""

    def identify(self, wanted: str | None = None) -> str:
        """Give it an id unless it has one, and return that."""

    def is_unused(self, partitions: int) -> bool:
        """Whether no sink has written to it."""


class Agreement:
    """Acts on a log that the caller has just read.

    Methods block. They raise `SettingsConflictError`, and the errors of the log and the store.
    """

    def __init__(self, log: SettingsLog) -> None:
        self._log = log
        self._evidence = Evidence(log)

    def join(
        self,
        author: str,
        values: Mapping[str, str],
        store: SessionStore | None,
        *,
        has_database: bool = False,
    ) -> str | None:
        """Check a coordinator or a combined gateway. Returns its store's id; empty without a store, None if unknown."""
        if (restore := self._log.settings.get(RESTORE)) and restore.value:
            raise SettingsConflictError(
                "The cluster has only a part of a backup. Wait for `sluicemq restore`, or run it again."
            )
        own = [RecordedSetting(name, value, author) for name, value in values.items()]
        if store is None:
            self.require([RecordedSetting(STORE, "", author), *own], has_database=has_database)
            return ""
        found = self._own_store(author, store, is_sink=False)
        self.require([found, *own] if found else own, has_database=has_database)
        return found.value if found else None

    def join_as_sink(self, author: str, store: SessionStore) -> str:
        """Check the sink's store, and return its id. An empty store at the recorded location was emptied.

        Only the sink concludes that, because it refills the store, and because a location such as `localhost` names
        another store on each machine.
        """
        recorded = self._log.settings.get(STORE)
        if recorded and recorded.value and recorded.location == store.location and store.read_id() is None:
            self._log.propose([recorded.emptied().after(recorded)])
            store.identify(recorded.value)
            self._log.read()
        self.require(filter(None, [self._own_store(author, store, is_sink=True)]))
        recorded = self._recorded(STORE)
        if recorded.location != store.location:
            self._log.propose([replace(recorded, location=store.location).after(recorded)])
        return recorded.value

    def require(self, settings: Iterable[RecordedSetting], *, has_database: bool = False) -> None:
        """Check values. Those that the cluster lacks are recorded, but only if all of them pass."""
        missing = []
        for own in settings:
            if recorded := self._log.settings.get(own.name):
                _require_same(own, recorded)
            elif fact := self._evidence.against(own, has_database=has_database):
                raise _conflict(own, str(own), fact)
            else:
                missing.append(own)
        if missing:
            self._log.propose(missing)
            self._log.read()
            for own in missing:
                _require_same(own, self._recorded(own.name))

    def change(self, wanted: RecordedSetting) -> RecordedSetting | None:
        """Make a value the cluster's, whatever its data says. Returns the earlier record."""
        earlier = recorded = self._log.settings.get(wanted.name)
        while recorded is None or wanted.after(None) != recorded.after(None):
            self._log.propose([wanted.after(recorded)])
            recorded = self._log.read().settings.get(wanted.name)
        return earlier

    def _own_store(self, author: str, store: SessionStore, *, is_sink: bool) -> RecordedSetting | None:
        """The store's record; None if it is too early to tell whether this is the cluster's."""
        own = RecordedSetting(STORE, store.read_id() or "", author, location=store.location)
        if recorded := self._log.settings.get(STORE):
            if own.value:
                return own
            advice = _IF_EMPTIED if recorded.value and not is_sink else ""
            raise _conflict(own, f"{store.location} (no id: new, emptied or foreign)", _has(recorded), advice)
        ends = self._evidence.persisted_ends
        if any(ends.values()) and store.is_unused(len(ends)):
            if self._evidence.has_sink:
                raise _conflict(own, f"{store.location} (empty)", "has a sink that has filled another store")
            if not is_sink:
                return None  # Recording it could lock out the nodes with the right store.
        return replace(own, value=store.identify())

    def _recorded(self, name: str) -> RecordedSetting:
        if (recorded := self._log.settings.get(name)) is None:
            raise SettingsConflictError(f"The record of {name} was deleted meanwhile. Start again.")
        return recorded


def _require_same(own: RecordedSetting, recorded: RecordedSetting) -> None:
    if own.value != recorded.value:
        raise _conflict(own, str(own), _has(recorded))


def _has(recorded: RecordedSetting) -> str:
    has = f"has {recorded}" if recorded.value else "has it unset"
    return f"{has}, as recorded by {recorded.author}"


def _conflict(own: RecordedSetting, value: str, fact: str, advice: str = "") -> SettingsConflictError:
    problem = f"{own.name} is {value}, but the cluster {fact}. Persistent sessions could be lost. {advice}"
    if own.name == STORE and not own.location and not own.value:
        return SettingsConflictError(f"{problem}Set {STORE} to the URL of the cluster's session store.")
    if own.name == STORE and own.location:
        argument = "URL"
    else:
        is_plain = own.value == shortened(own.value) and own.value.isprintable()
        argument = shlex.quote(own.value) if is_plain else "VALUE"
    return SettingsConflictError(
        f"{problem}Correct the setting, or change the cluster's with `sluicemq cluster set {own.name} {argument}`."
    )
