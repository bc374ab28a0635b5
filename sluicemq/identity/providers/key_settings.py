"""Builds the source of verification keys that the settings of signed tokens name."""

from sluicemq.configuration.sections.authentication import SignedTokens
from sluicemq.identity.providers.bounded_http import BoundedHttp
from sluicemq.identity.providers.remote_keys import RemoteKeys
from sluicemq.identity.providers.signing_keys import (
    PUBLIC_KEY_ALGORITHMS,
    FixedKey,
    SigningKeys,
    public_key,
    shared_secret,
)
from sluicemq.identity.setting_values import check_url, known_names, secret_of, text_of

_MAX_KEY_SET = 1 << 20  # bytes; a typical key set has a few thousand


def check_keys(settings: SignedTokens) -> None:
    """Raise `ValueError` unless they name one usable source."""
    has_secret = settings.secret is not None or settings.secret_file is not None
    others = settings.public_key, settings.public_key_file, settings.jwks_url
    if has_secret + sum(source is not None for source in others) != 1:
        raise ValueError("exactly one of secret, public_key (or a file with either) and jwks_url must be set")
    if settings.jwks_url is None:
        _fixed_key(settings)
    else:
        check_url(settings.jwks_url, settings.allow_plaintext)
        known_names(settings.algorithms, PUBLIC_KEY_ALGORITHMS)


def keys_of(settings: SignedTokens) -> SigningKeys:
    """The source that checked settings name. It fetches nothing yet."""
    if settings.jwks_url is None:
        return _fixed_key(settings)
    http = BoundedHttp(
        timeout=settings.jwks_timeout, max_body=_MAX_KEY_SET, max_connections=1, ca_file=settings.jwks_ca_file
    )
    return RemoteKeys(
        settings.jwks_url,
        http,
        settings.algorithms or ("RS256",),
        refresh=settings.jwks_refresh,
        max_stale=settings.jwks_max_stale,
        minimum_interval=settings.jwks_min_interval,
    )


def _fixed_key(settings: SignedTokens) -> FixedKey:
    secret = secret_of("secret", settings.secret, settings.secret_file)
    if secret is not None:
        return shared_secret(secret.get_secret_value(), settings.algorithms or ("HS256",))
    pem = settings.public_key
    if pem is None:
        assert settings.public_key_file is not None  # noqa: S101 - for the type checker
        pem = text_of("public_key_file", settings.public_key_file)
    return public_key(pem.encode(), settings.algorithms or ("RS256",))
