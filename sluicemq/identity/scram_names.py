"""Normalizes SCRAM user names with SASLprep (RFC 4013)."""

from scramp import ScramException, ScramMechanism

from sluicemq.identity.errors import InvalidError


def prepared_name(username: str) -> str:
    """Normalize a user name as a SCRAM exchange does.

    Raises:
        InvalidError: It is empty or has prohibited characters.
    """
    escaped = username.replace("=", "=3D").replace(",", "=2C")
    try:
        return name_in(f"n,,n={escaped},r=any")
    except ScramException:
        raise InvalidError(
            f"SCRAM does not allow the user name {username!r}: leave out control characters"
        ) from None


def name_in(client_first: str) -> str:
    """The normalized user name in a client-first message; raises ScramException if the message is malformed.

    scramp requests the keys while parsing, before they can be looked up, so this passes dummy keys.
    """
    names: list[str] = []

    def note(name: str) -> tuple[bytes, bytes, bytes, int]:
        names.append(name)
        return bytes(32), bytes(1), bytes(1), 4096

    ScramMechanism("SCRAM-SHA-256").make_server(note).set_client_first(client_first)
    return names[0]
