"""Admin users and their API tokens."""

from http import HTTPStatus
from typing import Annotated

from fastapi import APIRouter, Request
from pydantic import BaseModel, Field, SecretStr

from admin.api.attempts import address_of
from admin.api.caller import Administrator, AppServices, Viewer
from admin.api.path_names import PathName
from admin.api.problems import ProblemError
from admin.api.revisions import Revision
from sluicemq.identity.roles import UserRole
from sluicemq.identity.users import User, check_password

MAX_TOKEN_DAYS = 3_650

router = APIRouter(tags=["users"])


class UserModel(BaseModel):
    """A user."""

    name: str
    role: UserRole
    created_at_ms: int
    """Unix time."""
    revision: int
    """Changes with the role."""

    @classmethod
    def of(cls, user: User) -> UserModel:
        """Convert a stored user."""
        return cls(name=user.name, role=user.role, created_at_ms=user.created_at_ms, revision=user.revision)


class NewUser(BaseModel):
    """A user to be added."""

    name: str
    role: UserRole
    password: SecretStr


class UserChange(BaseModel):
    """Changes to a user. Omitted fields are unchanged."""

    role: UserRole | None = None
    password: SecretStr | None = None


class PasswordChange(BaseModel):
    """The caller's old and new password."""

    old: SecretStr
    new: SecretStr


class TokenModel(BaseModel):
    """An API token's metadata, without the secret."""

    user: str
    name: str
    created_at_ms: int
    expires_at_ms: int


class NewToken(BaseModel):
    """An API token to create."""

    name: str
    days: Annotated[int, Field(ge=1, le=MAX_TOKEN_DAYS)] = 90


class MadeToken(BaseModel):
    """A new API token. It cannot be retrieved again."""

    name: str
    token: str


@router.get("/users")
def list_users(_: Administrator, services: AppServices) -> list[UserModel]:
    """List all users."""
    return [UserModel.of(user) for user in services.users.list()]


@router.post("/users", status_code=HTTPStatus.CREATED)
def add_user(given: NewUser, _: Administrator, services: AppServices) -> UserModel:
    """Add a user."""
    return UserModel.of(services.users.add(given.name, given.password.get_secret_value(), given.role))


@router.patch("/users/{name}", status_code=HTTPStatus.NO_CONTENT)
def change_user(
    name: PathName, given: UserChange, _: Administrator, services: AppServices, revision: Revision = None
) -> None:
    """Change a user's role or password. A new password logs the user out."""
    if given.password is not None:  # first, so that a rejected request changes nothing
        check_password(given.password.get_secret_value())
    if given.role is not None:
        services.users.set_role(name, given.role, revision)
    if given.password is not None:
        services.users.set_password(name, given.password.get_secret_value())


@router.delete("/users/{name}", status_code=HTTPStatus.NO_CONTENT)
def remove_user(name: PathName, _: Administrator, services: AppServices) -> None:
    """Remove a user, its sessions and its tokens."""
    services.users.remove(name)


@router.put("/password", status_code=HTTPStatus.NO_CONTENT)
def change_own_password(
    given: PasswordChange, request: Request, caller: Viewer, services: AppServices
) -> None:
    """Change your own password and log out everywhere."""
    if caller.is_single_sign_on:
        raise ProblemError(
            HTTPStatus.FORBIDDEN, "your password is kept by your sign-on provider: change it there"
        )
    if caller.login.name is not None:
        raise ProblemError(HTTPStatus.FORBIDDEN, "a token cannot change its user's password: log in")
    address = address_of(request)
    services.attempts.check(caller.user, address)
    if services.users.authenticate(caller.user, given.old.get_secret_value()) is None:
        services.attempts.note_failure(caller.user, address)
        raise ProblemError(HTTPStatus.FORBIDDEN, "the old password is wrong")
    services.users.set_password(caller.user, given.new.get_secret_value())


@router.get("/tokens")
def list_tokens(caller: Viewer, services: AppServices) -> list[TokenModel]:
    """List your API tokens. Administrators see those of all users."""
    whose = None if caller.login.role is UserRole.ADMINISTRATOR else caller.user
    return [
        TokenModel.model_validate(login, from_attributes=True) for login in services.logins.list_tokens(whose)
    ]


@router.post("/tokens", status_code=HTTPStatus.CREATED)
def make_token(given: NewToken, caller: Viewer, services: AppServices) -> MadeToken:
    """Create an API token with your role. It is shown only once."""
    if caller.is_single_sign_on:  # it would outlive the user's removal at the provider
        raise ProblemError(HTTPStatus.FORBIDDEN, "only a stored user can have tokens: log in with a password")
    if caller.login.name is not None:
        raise ProblemError(HTTPStatus.FORBIDDEN, "a token cannot create tokens: log in with a password")
    return MadeToken(
        name=given.name, token=services.logins.open(caller.user, given.days * 86_400, given.name)
    )


@router.delete("/tokens/{user}/{name}", status_code=HTTPStatus.NO_CONTENT)
def remove_token(user: PathName, name: PathName, caller: Viewer, services: AppServices) -> None:
    """Revoke an API token. Only administrators can revoke another user's."""
    if user != caller.user and caller.login.role is not UserRole.ADMINISTRATOR:
        raise ProblemError(HTTPStatus.FORBIDDEN, "cannot revoke another user's token: ask an administrator")
    services.logins.remove_token(user, name)
