"""MQTT client credentials and their authorization rules."""

from http import HTTPStatus
from typing import Annotated, Literal

from fastapi import APIRouter, Body, Query, Response
from pydantic import BaseModel

from admin.api.caller import AppServices, Operator, Viewer
from admin.api.credentials_models import (
    CredentialsModel,
    EnabledModel,
    GivenBasic,
    GivenCredentials,
    LimitsModel,
    RulesModel,
)
from admin.api.paging import Limit, Offset, Page, Search, Tenant, page
from admin.api.path_names import PathName
from admin.api.problems import ProblemError
from admin.api.revisions import Revision
from sluicemq.formats.text_files import MIB, TextFileError, decode_text
from sluicemq.identity.credentials import Credentials
from sluicemq.identity.errors import ChangedMeanwhileError, InvalidError
from sluicemq.identity.imports import credentials_file
from sluicemq.identity.imports.credentials_export import export_credentials
from sluicemq.identity.imports.csv_rows import MAX_IMPORT_BYTES
from sluicemq.identity.imports.import_report import widened_access
from sluicemq.identity.mount_points import NO_TENANT_NAMED
from sluicemq.identity.mounted_rules import with_moved_rules
from sluicemq.identity.rules import Permissions
from sluicemq.identity.tenant_choice import TenantChoice

router = APIRouter(tags=["credentials"])


class Imported(BaseModel):
    """What an import changed, or would change in a dry run."""

    added: int
    replaced: int
    widened: list[str]
    """Changes that may allow something that the stored credentials did not."""
    warnings: list[str]
    """Entries that were accepted but may be mistakes."""


class AuthorizationQuestion(BaseModel):
    """An action to check against the rules of stored credentials."""

    credentials: str
    """The name of the credentials."""
    client_id: str
    username: str | None = None
    """The authenticated user name; defaults to that of the credentials."""
    action: Literal["publish", "subscribe"]
    topic: str
    """The topic; for subscribe, the filter."""


class AuthorizationAnswer(BaseModel):
    """The result of an authorization test."""

    allowed: bool
    rule: str | None
    """The rule that allows the action; null if it is denied."""


@router.get("/credentials")
def list_credentials(
    _: Viewer,
    services: AppServices,
    tenant: Tenant,
    search: Search = "",
    offset: Offset = 0,
    limit: Limit = 100,
) -> Page[CredentialsModel]:
    """List credentials, by name."""
    listed = [CredentialsModel.of(credentials) for credentials in services.credentials.list()]
    if any(credentials.mount_point for credentials in listed):
        for credentials in listed:
            if not (credentials.mount_point or credentials.all_tenants):
                credentials.warnings.append(f"their clients are refused: they name {NO_TENANT_NAMED}")
    if tenant is not None:
        listed = [credentials for credentials in listed if credentials.mount_point == tenant.name]
    return page(
        [credentials for credentials in listed if credentials.contains(search)] if search else listed,
        offset,
        limit,
    )


@router.post("/credentials", status_code=HTTPStatus.CREATED)
def add_credentials(given: GivenCredentials, _: Operator, services: AppServices) -> CredentialsModel:
    """Add credentials."""
    if isinstance(given, GivenBasic) and given.password is None and not given.no_password:
        raise InvalidError(
            "the password is missing: set one, or set `no_password` to accept clients without it"
        )
    credentials = given.credentials()
    services.credentials.check_tenant_is_named(credentials)
    return CredentialsModel.of(services.credentials.add(credentials))


@router.post("/credentials/import")
def import_credentials(
    _: Operator,
    services: AppServices,
    file: Annotated[bytes, Body(media_type="text/csv")] = b"",
    allow_no_password: bool = False,
    dry_run: bool = False,
    ignore_column: Annotated[list[str] | None, Query(description="A column to skip; repeatable.")] = None,
    mount_point: Annotated[str | None, Query(description="The tenant of all rows.")] = None,
    all_tenants: Annotated[bool, Query(description="Whether all rows see every tenant.")] = False,
) -> Imported:
    """Add or update all credentials of a CSV file, or none. Missing columns keep their stored values."""
    if len(file) > MAX_IMPORT_BYTES:
        raise ProblemError(
            HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
            f"the file exceeds the limit of {MAX_IMPORT_BYTES // MIB} MiB: use `sluicemq credentials import`",
        )
    try:
        text = decode_text(file)
    except TextFileError as error:
        raise InvalidError(str(error)) from error
    report = credentials_file.import_credentials(
        services.credentials,
        text,
        allow_no_password=allow_no_password,
        dry_run=dry_run,
        ignored_columns=ignore_column or (),
        tenant=TenantChoice.typed(mount_point, all_tenants),
    )
    return Imported.model_validate(report, from_attributes=True)


@router.get("/credentials.csv", response_class=Response)  # Any path under /credentials/ is a possible name.
def download_credentials(_: Viewer, services: AppServices) -> Response:
    """Export all credentials, without secrets, as CSV that is safe to open in a spreadsheet."""
    return Response(
        export_credentials(services.credentials.scan()).encode(
            "utf-8-sig"
        ),  # Excel needs the byte order mark.
        media_type="text/csv",
        headers={
            "Content-Disposition": 'attachment; filename="credentials.csv"',
            "Cache-Control": "no-store",
        },
    )


@router.get("/credentials/{name}")
def show_credentials(name: PathName, _: Viewer, services: AppServices) -> CredentialsModel:
    """Show credentials."""
    return CredentialsModel.of(services.credentials.get(name))


@router.put("/credentials/{name}")
def put_credentials(
    name: PathName, given: GivenCredentials, _: Operator, services: AppServices, revision: Revision = None
) -> CredentialsModel:
    """Create or change credentials. New rules apply to connected clients within about two seconds.

    Omitted fields are kept. A change that widens the tenant, the client id prefix or the rules needs `revision`.
    """
    if given.name != name:
        raise InvalidError(f"the name in the body, {given.name!r}, must match the name in the path, {name!r}")
    allow_no_password = isinstance(given, GivenBasic) and given.no_password
    credentials = given.credentials()  # slow, and the transaction blocks other changes

    def change(stored: Credentials | None) -> Credentials:
        if stored is None:
            return credentials
        changed = given.over(stored, credentials)
        # This body may be a copy from before somebody narrowed them. Only a revision shows that it is not.
        if revision is None and (widened := "; ".join(widened_access(stored, changed))):
            raise ChangedMeanwhileError(
                f"this would widen the stored credentials ({name!r} {widened}): read them, and send their "
                "`revision` as a query parameter"
            )
        return with_moved_rules(stored, changed, given.rules_on_move)

    saved = services.credentials.save(
        name, change, allow_no_password=allow_no_password, read_revision=revision
    )
    return CredentialsModel.of(saved)


@router.put("/credentials/{name}/rules")
def put_rules(
    name: PathName, given: RulesModel, _: Operator, services: AppServices, revision: Revision = None
) -> CredentialsModel:
    """Replace the given lists of rules. They apply to connected clients within about two seconds."""
    changed = services.credentials.change_rules({name: given.over}, revision)
    return CredentialsModel.of(changed[name])


@router.put("/credentials/{name}/enabled")
def put_enabled(name: PathName, given: EnabledModel, _: Operator, services: AppServices) -> CredentialsModel:
    """Disable credentials, which disconnects their clients within about two seconds, or enable them again."""
    return CredentialsModel.of(services.credentials.set_enabled(name, given.enabled))


@router.put("/credentials/{name}/limits")
def put_limits(
    name: PathName, given: LimitsModel, _: Operator, services: AppServices, revision: Revision = None
) -> CredentialsModel:
    """Replace the limits of credentials. They apply to connected clients within about two seconds."""
    return CredentialsModel.of(services.credentials.change_limits(name, lambda _: given.limits(), revision))


@router.delete("/credentials/{name}", status_code=HTTPStatus.NO_CONTENT)
def remove_credentials(name: PathName, _: Operator, services: AppServices) -> None:
    """Remove credentials."""
    services.credentials.remove(name)


@router.post("/authorization-test")
def try_authorization(asked: AuthorizationQuestion, _: Viewer, services: AppServices) -> AuthorizationAnswer:
    """Check whether a client may publish or subscribe, and return the matching rule."""
    model = CredentialsModel.of(stored := services.credentials.get(asked.credentials))
    proven = asked.username if asked.username is not None else model.username or model.common_name
    permissions = Permissions(stored.rules, asked.client_id, proven)
    ask = permissions.publish if asked.action == "publish" else permissions.subscribe
    rule = ask(asked.topic)
    return AuthorizationAnswer(allowed=rule is not None, rule=rule)
