"""Finds names in the environment and the file that no component reads, and what they were meant to be."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from difflib import SequenceMatcher
from functools import cache
from typing import Any

from sluicemq.configuration.catalog import COMMAND_TABLES, JOB_TABLES, OTHER_VARIABLES, SECTIONS, SETTINGS
from sluicemq.configuration.sources import FILE_VARIABLE, environment, file_path, file_table
from sluicemq.configuration.tbmq_names import ACCEPTED, remedy_for

_OWN_PREFIX = "SLUICEMQ"
_TBMQ_PREFIXES = ("TB", "TBMQ", "MQTT", "LISTENER", "NETTY")
_NEAR = 0.8
"""Similarity from which a name is a near miss: one wrong letter in five."""
_NEAR_FOREIGN = 0.9
"""The same for a variable without one of our prefixes, which probably belongs to another program."""
_SECURITY_WORD = re.compile(r"AUTH(N|Z|ENTIC\w*|ORI[SZ]\w*)?|SSL|SASL|ACL|JWT|SCRAM|X509|ANONYMOUS|SECURITY")
_SUBJECTS = ("KAFKA", "SSL", "JWT", "HTTP", "SCRAM", "X509")
_PROVIDERS = "SLUICEMQ_AUTH_PROVIDERS"
_MOSQUITTO_KEYS = {
    _PROVIDERS: "password_file",
    "SLUICEMQ_SSL_CLIENT_AUTH": "require_certificate",
    "SLUICEMQ_SSL_CLIENT_CA": "cafile",
    "LISTENER_SSL_PEM_CERT": "certfile",
    "LISTENER_SSL_PEM_KEY": "keyfile",
}
_KEYS = {setting.key for setting in SETTINGS.values()}
_FLAG_TABLES = (*COMMAND_TABLES, *JOB_TABLES)
_TABLES = {section.table for section in SECTIONS}.union(_FLAG_TABLES)


@dataclass(frozen=True)
class UnknownName:
    """A name that no component reads."""

    name: str
    place: str
    suggestion: str | None = None
    is_fatal: bool = False
    """Whether it seems meant as a security setting, so that ignoring it could leave the broker open."""
    tbmq_remedy: str | None = None
    """Set if it is one of TBMQ's settings."""

    def __str__(self) -> str:
        if self.tbmq_remedy:
            return f"TBMQ's setting {self.name} has no effect: {self.tbmq_remedy}"
        remedy = (
            f"did you mean {self.suggestion}?"
            if self.suggestion
            else "`sluicemq config show` lists the valid names."
        )
        return f"Unknown setting {self.name} in {self.place}: {remedy}"


@dataclass(frozen=True)
class _Candidate:
    name: str
    security: bool
    spellings: tuple[str, ...]

    def similarity(self, written: Iterable[str]) -> float:
        return max(_similarity(spelling, other) for spelling in written for other in self.spellings)


def unknown_names(flags: Mapping[str, Collection[str]]) -> list[UnknownName]:
    """Check the environment and the file.

    Args:
        flags: The valid keys of those command tables that the caller knows. In the others, only near misses of
            security settings are found.
    """
    variables = filter(None, map(_check_variable, sorted(environment())))
    keys = filter(None, (_check_key(key, flags) for key in _unknown_keys(file_table())))
    return [*variables, *keys]


def _check_variable(name: str) -> UnknownName | None:
    if name in SETTINGS or name in OTHER_VARIABLES or name in ACCEPTED:
        return None
    if remedy := remedy_for(name):
        return UnknownName(name, "the environment", tbmq_remedy=remedy)
    prefix, _, rest = re.sub(r"^SLUICE_?MQ_?", "SLUICEMQ_", "_".join(_words(name))).partition("_")
    is_own = _similarity(prefix, _OWN_PREFIX) >= _NEAR
    if is_own or prefix in _TBMQ_PREFIXES or name.startswith("SECURITY_MQTT_"):
        # Without the prefix, which would make all names look alike.
        return _judge(name, "the environment", [rest], _variables(), is_own or prefix == "SECURITY")
    # Other programs use many of our names without the prefix, but this one decides whether the broker is open.
    if _is_nearly(name, _stem(_PROVIDERS)) and _PROVIDERS not in environment():
        return UnknownName(name, "the environment", _PROVIDERS, is_fatal=True)
    best = _nearest_variable(name)
    return UnknownName(name, "the environment", best.name, best.security) if best else None


@cache
def _nearest_variable(name: str) -> _Candidate | None:
    near = [variable for variable in _variables() if _is_nearly(name, variable.name)]
    return max(near, key=lambda variable: _similarity(name, variable.name), default=None)


def _unknown_keys(table: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    for name, value in table.items():
        key = prefix + (f'"{name}"' if "." in name else name)
        if key in _KEYS:
            continue
        if isinstance(value, dict) and (value or key in _TABLES):
            yield from _unknown_keys(value, f"{key}.")
        else:
            yield key


def _check_key(key: str, flags: Mapping[str, Collection[str]]) -> UnknownName | None:
    table, _, name = key.rpartition(".")
    if name in flags.get(table, ()):
        return None
    own = [_Candidate(f"{table}.{flag}", False, (flag,)) for flag in flags.get(table, ())]
    # A correct [gateway] would make all its keys look alike; any other table may be part of the mistake.
    written = [name] if table in ("gateway", *_FLAG_TABLES) else [key, name]
    unknown = _judge(key, str(file_path()), written, [*own, *_keys()], is_own=True)
    is_left_to_command = table in _FLAG_TABLES and table not in flags
    return None if is_left_to_command and not unknown.is_fatal else unknown


def _judge(
    name: str, place: str, written: list[str], candidates: list[_Candidate], is_own: bool
) -> UnknownName:
    def closest(among: Iterable[_Candidate], to: list[str] = written) -> _Candidate:
        return max(among, key=lambda variable: (variable.similarity(to), _similarity(name, variable.name)))

    best = closest(candidates)
    if best.similarity(written) >= _NEAR and best.security:
        return UnknownName(name, place, best.name, is_fatal=True)
    if is_own and any(map(_SECURITY_WORD.fullmatch, _words(name))):
        # No typo but a guess, such as allow_anonymous or SLUICEMQ_KAFKA_SASL_PASSWORD.
        subject = next((word for word in _SUBJECTS if word in _words(name)), "PROVIDERS")
        related = (
            variable for variable in candidates if variable.security and subject in _words(variable.name)
        )
        return UnknownName(name, place, closest(related).name, is_fatal=True)
    if best.similarity(written) >= _NEAR:
        return UnknownName(name, place, best.name)
    # A setting's name with a word before it, such as SLUICEMQ_SESSION_STORE.
    shortened = ["_".join(_words(written[0])[1:])]
    meant = closest(candidates, shortened)
    return UnknownName(name, place, meant.name if meant.similarity(shortened) == 1 else None)


@cache
def _variables() -> list[_Candidate]:
    # The file may be what enables authentication.
    others = [
        _Candidate(name, True, ("CONFIG", "CONFIG_FILE", "CONFIG_PATH"))
        if name == FILE_VARIABLE
        else _Candidate(name, False, (_stem(name),))
        for name in OTHER_VARIABLES
    ]
    return others + [
        _Candidate(name, setting.security, (_stem(name), setting.key.removeprefix("gateway.")))
        for name, setting in SETTINGS.items()
    ]


@cache
def _keys() -> list[_Candidate]:
    return [
        _Candidate(
            setting.key if "." in setting.key else f"{setting.key} (above the first table)",
            setting.security,
            (
                name,
                _stem(name),
                setting.key.removeprefix("gateway."),
                setting.key.split(".", 1)[-1],
                _MOSQUITTO_KEYS.get(name, name),
            ),
        )
        for name, setting in SETTINGS.items()
    ]


def _stem(variable: str) -> str:
    return variable.partition("_")[2]


@cache
def _words(name: str) -> tuple[str, ...]:
    return tuple(re.findall(r"[A-Z0-9]+", name.upper().replace("TLS", "SSL")))


@cache
def _similarity(name: str, other: str) -> float:
    return SequenceMatcher(None, "".join(_words(name)), "".join(_words(other))).ratio()


def _is_nearly(name: str, variable: str) -> bool:
    # Every variable of the process is compared with every setting, so a cheap test comes first.
    shares_word = not set(_words(name)).isdisjoint(_words(variable))
    return shares_word and _similarity(name, variable) >= _NEAR_FOREIGN
