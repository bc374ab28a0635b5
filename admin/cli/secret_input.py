"""Passwords from the terminal or from stdin: never from the command line, which every process can read."""

import sys
from typing import Annotated

import typer

from admin.errors import UsageError
lazy from sluicemq.identity.credentials import MAX_NAME_BYTES

PasswordStdin = Annotated[
    bool, typer.Option("--password-stdin", help="Read the password from the first line of stdin.")
]


def read_password(*, from_stdin: bool) -> str:
    """Prompt twice for a password, or read the first line of stdin.

    Raises:
        UsageError: There is no terminal to prompt on, or the line is not a valid password.
    """
    if not from_stdin:
        if not sys.stdin.isatty():
            raise UsageError(
                "There is no terminal to ask for the password: give it on stdin, with --password-stdin."
            )
        return str(typer.prompt("Password", hide_input=True, confirmation_prompt=True, err=True))
    try:
        password = sys.stdin.readline(MAX_NAME_BYTES + 3)  # room for a byte order mark and CRLF
        password.encode()  # stdin turns bytes that are not UTF-8 into surrogates
    except UnicodeError:
        raise UsageError("The password on stdin is not UTF-8: convert it.") from None
    password = password.removeprefix("\ufeff").removesuffix("\n").removesuffix("\r")
    if len(password) > MAX_NAME_BYTES:
        raise UsageError(f"The password on stdin exceeds {MAX_NAME_BYTES:,} characters: use a shorter one.")
    if not password:
        raise UsageError("The password is empty: give it on the first line of stdin.")
    return password
