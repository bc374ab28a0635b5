"""The order and settings of authentication providers. Secrets are write-only."""

import json
from http import HTTPStatus
from typing import Any

from fastapi import APIRouter
from pydantic import BaseModel, ConfigDict

from admin.api.caller import Administrator, AppServices, Caller, Viewer
from admin.api.path_names import PathName
from admin.api.revisions import Revision
from admin.api.services import Services
from sluicemq.contracts.state_record import Authentication
from sluicemq.identity.errors import InvalidError
from sluicemq.identity.provider_choices import ProviderChoices, files_of, provider_settings, secrets_of
from sluicemq.identity.roles import UserRole
from sluicemq.identity.settings import PROVIDERS

router = APIRouter(prefix="/authentication", tags=["authentication"])

_NEED_NO_DATABASE = ("jwt", "http")
_MAY_HOLD_SECRETS = ("url", "jwks_url", "body")  # a service's key is often in its URL or in the request


class ProviderModel(BaseModel):
    """An authentication provider."""

    name: str
    is_enabled: bool
    """According to the stored order; `nodes` shows what is in effect."""
    position: int | None
    """The zero-based position in the provider chain."""
    needs_database: bool
    settings: dict[str, Any]
    """The stored settings, without secrets. The rest have their defaults. Only administrators get URLs and `body`."""
    secrets: dict[str, bool]
    """Whether each secret is set."""
    settings_schema: dict[str, Any]
    """The JSON schema of the settings; secrets are marked `x-secret`."""
    revision: int
    """Changes with the order and with any provider's settings."""


class NodeModel(BaseModel):
    """The providers in effect on a node."""

    node: str
    providers: list[str]
    source: str
    """`environment`, `database`, or `none` if all clients are accepted."""
    error: str | None
    """Why the stored configuration could not be applied."""

    @classmethod
    def of(cls, node: str, report: Authentication) -> NodeModel:
        """Convert a node's report."""
        return cls(node=node, providers=list(report.providers), source=report.source, error=report.error)


class AuthenticationModel(BaseModel):
    """The stored authentication configuration and the providers in effect on each node."""

    providers: list[str] | None
    """The stored order; if null, gateways use their environment."""
    available: list[ProviderModel]
    nodes: list[NodeModel]
    """The running gateways; empty without Kafka."""
    revision: int
    """As for a provider."""


class GivenOrder(BaseModel):
    """The enabled providers, in the order they are tried."""

    model_config = ConfigDict(extra="forbid")

    providers: list[str]
    let_everybody_in: bool = False
    """Required with an empty list, which disables authentication and authorization."""


class GivenSettings(BaseModel):
    """A provider's settings."""

    model_config = ConfigDict(extra="forbid")

    settings: dict[str, Any]
    """An omitted secret or list of rules is kept; a null one is deleted."""


@router.get("")
def show(caller: Viewer, services: AppServices) -> AuthenticationModel:
    """Show the providers, their stored settings, and those in effect on each gateway."""
    shown = _shown(services, services.providers.choices())
    shown.available = [_as_seen_by(caller, provider) for provider in shown.available]
    return shown


@router.put("/order")
def put_order(
    given: GivenOrder, _: Administrator, services: AppServices, revision: Revision = None
) -> AuthenticationModel:
    """Enable, disable and order providers. Gateways apply the change within two seconds."""
    if not given.providers and not given.let_everybody_in:
        raise InvalidError("without a provider all clients are accepted: set `let_everybody_in` to confirm")
    return _shown(services, services.providers.put_order(given.providers, revision))


@router.delete("/order", status_code=HTTPStatus.NO_CONTENT)
def forget_order(_: Administrator, services: AppServices) -> None:
    """Delete the stored order, so that gateways use their environment."""
    services.providers.put_order(None)


@router.get("/providers/{name}")
def show_provider(name: PathName, caller: Viewer, services: AppServices) -> ProviderModel:
    """Show a provider."""
    return _as_seen_by(caller, _provider(name, services.providers.choices()))


@router.put("/providers/{name}")
def put_settings(
    name: PathName, given: GivenSettings, _: Administrator, services: AppServices, revision: Revision = None
) -> ProviderModel:
    """Validate and replace a provider's settings."""
    return _provider(name, services.providers.put_settings(name, given.settings, revision))


@router.delete("/providers/{name}", status_code=HTTPStatus.NO_CONTENT)
def forget_settings(name: PathName, _: Administrator, services: AppServices) -> None:
    """Delete a provider's stored settings, including secrets."""
    services.providers.remove_settings(name)


def _shown(services: Services, choices: ProviderChoices) -> AuthenticationModel:
    return AuthenticationModel(
        providers=None if choices.order is None else list(choices.order),
        available=[_provider(name, choices) for name in PROVIDERS],
        nodes=[NodeModel.of(node, report) for node, report in services.authentication_in_force()],
        revision=choices.revision,
    )


def _provider(name: str, choices: ProviderChoices) -> ProviderModel:
    secrets = secrets_of(name)
    stored = choices.of(name)
    order = choices.order or ()
    return ProviderModel(
        name=name,
        is_enabled=name in order,
        position=order.index(name) if name in order else None,
        needs_database=name not in _NEED_NO_DATABASE,
        settings={setting: value for setting, value in stored.items() if setting not in secrets},
        secrets={setting: setting in stored for setting in sorted(secrets)},
        settings_schema=_schema(name),
        revision=choices.revision,
    )


def _as_seen_by(caller: Caller, provider: ProviderModel) -> ProviderModel:
    if not caller.login.role.includes(UserRole.ADMINISTRATOR):
        for setting in provider.settings.keys() & _MAY_HOLD_SECRETS:
            del provider.settings[setting]
            provider.secrets[setting] = True
    return provider


def _schema(name: str) -> dict[str, Any]:
    """Return the settings' JSON schema without file paths, which only a gateway's environment may set."""
    schema: dict[str, Any] = json.loads(json.dumps(provider_settings(name).model_json_schema(), default=str))
    for file in files_of(name):
        schema["properties"].pop(file, None)
    for secret in secrets_of(name):
        schema["properties"][secret]["x-secret"] = True
    return schema
