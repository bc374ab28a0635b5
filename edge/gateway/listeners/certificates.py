"""Loads a listener's PEM files, and reloads them for new connections when they change.

Invalid files never replace valid ones, so writing the certificate before its key causes no outage.
"""

import logging
import math
import ssl
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from pydantic import SecretStr
lazy from cryptography.x509 import Certificate

from edge.gateway.errors import CertificateFilesError
from edge.gateway.listeners.validity import Validity
from sluicemq.configuration.sections.listeners import ClientAuth
lazy from edge.gateway.listeners.client_chains import ClientChains
lazy from edge.gateway.listeners.pem_files import certificates_in, lists_in
lazy from edge.gateway.listeners.revocations import Revocations

log = logging.getLogger(__name__)

_Validities = Mapping[str, Sequence[Validity]]
"""By the names of `CertificateFiles.public`."""


@dataclass(frozen=True)
class CertificateFiles:
    """The paths of a listener's certificates."""

    certificate: Path
    """The certificate and its intermediates."""
    key: Path | None = None
    """The private key; None if it is in the certificate's file."""
    key_password: SecretStr | None = None
    client_auth: ClientAuth = ClientAuth.OFF
    client_authorities: Path | None = None
    """The CA certificates for verifying clients."""
    revocations: Path | None = None
    """The CAs' revocation lists."""

    @property
    def public(self) -> dict[str, Path]:
        """The files in use that expire, by their names in metrics."""
        found = {
            "certificate": self.certificate,
            "client_ca": self.client_authorities,
            "crl": self.revocations,
        }
        is_used = self.client_auth is not ClientAuth.OFF
        return {name: path for name, path in found.items() if path and (is_used or name == "certificate")}

    @property
    def paths(self) -> list[Path]:
        """All configured files."""
        return [*self.public.values(), *filter(None, [self.key])]


class Certificates:
    """The TLS context of the named listener. The constructor raises `CertificateFilesError`."""

    def __init__(self, listener: str, files: CertificateFiles) -> None:
        self._listener = listener
        self._files = files
        self._seen = self._fingerprint()
        self.context = _read(listener, files)
        """For new connections."""
        self._validities = _inspect(listener, files, self.context)
        self._retry_at = math.inf
        self._warn_of_problems()

    @property
    def expiries(self) -> dict[str, float]:
        """The expiries of `CertificateFiles.public`, in Unix time. What cannot be used counts as expired."""
        now = time.time()
        found = {
            name: min((validity.expires_at(now) for validity in validities), default=math.inf)
            for name, validities in self._validities.items()
        }
        return {name: at for name, at in found.items() if at < math.inf}

    def reload(self) -> bool:
        """Reload the files, log the outcome, and return whether they are in use."""
        self._seen = self._fingerprint()
        self._retry_at = math.inf
        try:
            context = _read(self._listener, self._files)
            validities = _inspect(self._listener, self._files, context)
            self._check_no_worse(validities)
        except CertificateFilesError as error:
            log.warning("Keeping the previous certificate files: %s", error)
            return False
        before, after = (
            {validity.what for validity in each.get("crl", ())} for each in (self._validities, validities)
        )
        for what in sorted(before - after):
            log.warning(
                "The %s listener no longer has %s, and rejects that CA's clients", self._listener, what
            )
        self.context = context
        self._validities = validities
        log.info("the %s listener has a new certificate", self._listener)
        self._warn_of_problems()
        return True

    def reload_if_changed(self) -> bool:
        """Reload the files if they have changed since the last attempt, or that attempt may now succeed."""
        return (self._fingerprint() != self._seen or time.time() >= self._retry_at) and self.reload()

    def _check_no_worse(self, validities: _Validities) -> None:
        """What is unusable already may stay so, or one CA's old list would hold up every other change."""
        now = time.time()
        for name, new in validities.items():
            old = self._validities[name]
            usable = {validity.what for validity in old} - {
                validity.what for validity in old if validity.problem(now)
            }
            unusable = [validity for validity in new if validity.problem(now)]
            for validity in unusable:
                if validity.what in usable or (usable and len(unusable) == len(new)):
                    ends = (each.expires_at(now) for each in old if each.what in usable)
                    self._retry_at = min(validity.next_start(now), *ends)
                    raise CertificateFilesError(self._problem(name, validity, now))

    def _warn_of_problems(self) -> None:
        now = time.time()
        for name, validities in self._validities.items():
            for validity in validities:
                if validity.problem(now):
                    log.warning("%s", self._problem(name, validity, now))

    def _problem(self, name: str, validity: Validity, now: float) -> str:
        return f"In the {self._listener} listener's file {self._files.public[name]}, {validity.problem(now)}."

    def _fingerprint(self) -> list[tuple[int, ...] | None]:
        """A fingerprint of the files' state."""
        return [_state(path) for path in self._files.paths]


def _inspect(listener: str, files: CertificateFiles, context: ssl.SSLContext) -> _Validities:
    """Check what OpenSSL has loaded without checking, and have the context do so for clients' chains."""
    paths = files.public
    try:
        found = {"certificate": _by_subject(certificates_in(files.certificate))}
        if "client_ca" not in paths:
            return found
        authorities = certificates_in(paths["client_ca"])
        lists = lists_in(paths["client_ca"])
        if lists and "crl" not in paths:
            log.warning(
                "Ignoring the revocation lists in %s: move them to the file of SLUICEMQ_SSL_CLIENT_CRL",
                paths["client_ca"],
            )
        lists = lists + lists_in(paths["crl"]) if "crl" in paths else []  # OpenSSL has those of both files
        revocations = Revocations(lists, authorities, time.time())
        ClientChains(authorities, revocations).install(context)
        return found | {"client_ca": _by_subject(authorities), "crl": revocations.validities}
    except (OSError, ValueError) as error:
        raise CertificateFilesError(f"The {listener} listener cannot use its files: {error}.") from error


def _by_subject(certificates: Iterable[Certificate]) -> list[Validity]:
    periods: dict[str, list[tuple[float, float]]] = {}
    for certificate in certificates:
        period = certificate.not_valid_before_utc.timestamp(), certificate.not_valid_after_utc.timestamp()
        periods.setdefault(f"the certificate {certificate.subject.rfc4514_string()!r}", []).append(period)
    return [Validity(what, found) for what, found in periods.items()]


def _state(path: Path) -> tuple[int, ...] | None:
    try:
        found = path.stat()
    except OSError:
        return None
    return found.st_mtime_ns, found.st_size, found.st_ino, found.st_dev


def _read(listener: str, files: CertificateFiles) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION  # a client could force expensive handshakes
    _check(listener, "certificate", files.certificate, b"CERTIFICATE-----")
    key = files.key or files.certificate
    _check(listener, "private key", key, b"PRIVATE KEY-----")
    # Without a password OpenSSL would ask for one on the terminal.
    password = files.key_password.get_secret_value() if files.key_password else ""
    _try(
        lambda: context.load_cert_chain(files.certificate, key, password),
        f"The {listener} listener cannot use the certificate {files.certificate} with the key {key}",
        "give a key that belongs to the certificate, and its password if it has one",
    )
    if files.client_auth is not ClientAuth.OFF:
        _request_client_certificates(listener, context, files)
    return context


def _request_client_certificates(listener: str, context: ssl.SSLContext, files: CertificateFiles) -> None:
    """Request client certificates."""
    authorities = files.client_authorities
    if authorities is None:
        raise CertificateFilesError(
            f"The {listener} listener verifies client certificates but has no CA: set its client CA file."
        )
    _check(listener, "client CA file", authorities, b"CERTIFICATE-----")
    _try(
        lambda: context.load_verify_locations(authorities),
        f"The {listener} listener cannot use the client CA file {authorities}",
        "give certificates in PEM",
    )
    if files.revocations is not None:
        _check_revocations(listener, context, files.revocations)
    is_optional = files.client_auth is ClientAuth.OPTIONAL
    context.verify_mode = ssl.CERT_OPTIONAL if is_optional else ssl.CERT_REQUIRED
    # `ClientChains` can vouch only for the sessions in OpenSSL's own cache.
    context.num_tickets = 0
    context.options |= ssl.OP_NO_TICKET


def _check_revocations(listener: str, context: ssl.SSLContext, path: Path) -> None:
    """From now on, a client's certificate needs a current list from its issuer, and must not be on it."""
    _check(listener, "revocation list", path, b"X509 CRL-----")
    if b"CERTIFICATE-----" in path.read_bytes():  # OpenSSL would trust it as a CA
        raise CertificateFilesError(
            f"The {listener} listener's revocation list {path} also has a certificate: move that to the client CA file."
        )
    _try(
        lambda: context.load_verify_locations(path),
        f"The {listener} listener cannot use the revocation list {path}",
        "give revocation lists in PEM",
    )
    context.verify_flags |= ssl.VERIFY_CRL_CHECK_LEAF


def _check(listener: str, what: str, path: Path, mark: bytes) -> None:
    """Report which file is invalid; OpenSSL does not."""
    start = f"The {listener} listener's {what} {path}"
    try:
        content = path.read_bytes()
    except OSError as error:
        raise CertificateFilesError(
            f"{start} cannot be read ({error.strerror}): check the path and permissions."
        ) from error
    if mark not in content:
        raise CertificateFilesError(f"{start} has no matching PEM block: use a PEM file that contains one.")


def _try(load: Callable[[], None], failure: str, advice: str) -> None:
    try:
        load()
    except (OSError, ValueError) as error:  # SSLError is an OSError; a password may be too long
        reason = getattr(error, "reason", None) or str(error)
        raise CertificateFilesError(f"{failure} ({reason}): {advice}.") from error
