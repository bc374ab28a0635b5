"""How a setting is declared, and how pydantic-settings finds its value."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar, Self, get_args

from pydantic import BaseModel, SecretStr, ValidationError
from pydantic.fields import FieldInfo
from pydantic_settings import BaseSettings, InitSettingsSource, PydanticBaseSettingsSource, SettingsConfigDict

from sluicemq.configuration.errors import ConfigurationError
from sluicemq.configuration.sources import Source, environment, file_path, file_table
from sluicemq.configuration.tbmq_names import alias_in_use, translated


@dataclass(frozen=True)
class Env:
    """Optional annotation of a section's field."""

    variable: str = ""
    """The environment variable, if it is not the section's `env_prefix` plus the field's name."""
    security: bool = False
    """Whether a misspelling of the name prevents start-up."""
    key: str = ""
    """The dotted key in the file, if it is not the section's table plus the field's name."""
    separator: str = ""
    """For text that is a list: the file may have an array, which is joined with this."""
    clearable: bool = False
    """Whether an empty variable overrides the file, so that `sluicemq up` can withhold the value from a child."""


@dataclass(frozen=True)
class Setting:
    """A declared field with its names."""

    variable: str
    key: str
    security: bool
    separator: str
    clearable: bool
    field: FieldInfo

    @property
    def is_secret(self) -> bool:
        """Whether the value is hidden in output."""
        return SecretStr in (self.field.annotation, *get_args(self.field.annotation))

    def lookup(self, variables: Mapping[str, str]) -> tuple[Any, Source]:
        """The unvalidated value and its source, given `upper_case_environment()`."""
        table, _, name = self.key.rpartition(".")
        in_file = file_table(table).get(name)
        in_environment = variables.get(self.variable)
        # Compose turns an undefined ${NAME} into an empty variable, which must not switch off what the file enables.
        keeps_file = in_file is not None and not self.clearable
        if in_environment is not None and (in_environment.strip() or not keeps_file):
            return in_environment, Source.ENVIRONMENT
        if isinstance(in_file, list) and self.separator:
            return self.separator.join(map(str, in_file)), Source.FILE
        if in_file is not None:
            return in_file, Source.FILE
        default = None if self.field.is_required() else self.field.get_default(call_default_factory=True)
        return default, Source.DEFAULT

    def written_as(self) -> str:
        """The name for error messages: the file's key if it is set there, otherwise the variable."""
        in_file = self.lookup(upper_case_environment())[1] is Source.FILE
        return f"{self.key} in {file_path()}" if in_file else self.variable


def upper_case_environment() -> dict[str, str]:
    """The environment by upper-case name, with TBMQ's names translated; of two spellings, the upper-case one wins."""
    return translated({name.upper(): value for name, value in sorted(environment().items(), reverse=True)})


class Section(BaseSettings):
    """Related settings. A component subclasses the sections that it reads, adding validators and derived values."""

    model_config = SettingsConfigDict(
        frozen=True,
        extra="forbid",
        hide_input_in_errors=True,
        env_prefix="SLUICEMQ_",
        # Every process imports all sections for their names, but validates only its own.
        defer_build=True,
    )

    table: ClassVar[str] = ""
    """The table in the file; empty for its top level."""
    security: ClassVar[bool] = False
    """Whether all fields are security settings."""

    @classmethod
    def settings(cls) -> dict[str, Setting]:
        """The settings by field name, each as the section that first declared it names it."""
        found: dict[str, Setting] = {}
        for section in reversed(cls.__mro__):
            if issubclass(section, Section):
                found |= {name: section._declared(name) for name in section.model_fields if name not in found}
        return found

    @classmethod
    def _declared(cls, name: str) -> Setting:
        field = cls.model_fields[name]
        env = next((annotation for annotation in field.metadata if isinstance(annotation, Env)), Env())
        return Setting(
            variable=env.variable or f"{cls.model_config['env_prefix']}{name.upper()}",
            key=env.key or f"{cls.table}.{name}".lstrip("."),
            security=env.security or cls.security,
            separator=env.separator,
            clearable=env.clearable,
            field=field,
        )

    @classmethod
    def configured(cls) -> dict[str, Any]:
        """The unvalidated values that the environment or the file sets, by field name."""
        variables = upper_case_environment()
        found = {name: setting.lookup(variables) for name, setting in cls.settings().items()}
        return {name: value for name, (value, source) in found.items() if source is not Source.DEFAULT}

    @classmethod
    def settings_customise_sources(
        cls, settings_cls: type[BaseSettings], init_settings: PydanticBaseSettingsSource, *_: Any, **__: Any
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        """Keyword arguments, which carry the flags, override what is configured."""
        return init_settings, InitSettingsSource(settings_cls, cls.configured())

    @classmethod
    def load(cls, **flags: Any) -> Self:
        """Read and validate the settings.

        Raises:
            ConfigurationError: A value is invalid; the message names it as the user wrote it.
        """
        try:
            return cls(**flags)
        except ValidationError as error:
            names = {
                name: name
                if name in flags
                else alias_in_use(setting.variable, environment()) or setting.written_as()
                for name, setting in cls.settings().items()
            }
            raise ConfigurationError(f"Invalid setting: {describe_errors(error, names)}.") from None

    @classmethod
    def from_values(cls, values: Mapping[str, Any]) -> Self:
        """Validate these values alone, without the environment and the file."""
        section = cls.__new__(cls)
        BaseModel.__init__(section, **values)
        return section


def describe_errors(error: ValidationError, names: Mapping[str, str]) -> str:
    """One line with each invalid field under its name in `names`; the empty name stands for the whole section."""
    lines = []
    for each in error.errors(include_input=False, include_url=False):
        field = str(each["loc"][0]) if each["loc"] else ""
        cause = each["msg"].removeprefix("Value error, ").rstrip(".")
        lines.append(": ".join(filter(None, [names.get(field, field), cause])))
    return "; ".join(lines)
