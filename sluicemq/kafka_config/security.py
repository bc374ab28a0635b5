"""TLS and SASL settings, independent of any client library's spelling."""

from __future__ import annotations

from dataclasses import dataclass


class Secret(str):
    """A string whose repr is masked, also in the configuration that kafka-python logs at debug level."""

    def __repr__(self) -> str:
        return "'***'"


@dataclass(frozen=True)
class Tls:
    """Certificates as PEM text, so that Spark executors need no files."""

    authorities: str | None = None
    """Trusted certificates; None uses the system's."""
    certificate: str | None = None
    """The client's certificate chain, for mutual TLS."""
    key: Secret | None = None
    """Its private key, as unencrypted PKCS#8."""
    verify_hostname: bool = True


@dataclass(frozen=True)
class PasswordLogin:
    """SASL PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512."""

    mechanism: str
    username: str
    password: Secret


@dataclass(frozen=True)
class OAuthLogin:
    """SASL OAUTHBEARER with the client credentials grant."""

    token_url: str
    client_id: str
    client_secret: Secret
    scope: str | None = None
    extensions: tuple[tuple[str, str], ...] = ()
    mechanism: str = "OAUTHBEARER"


@dataclass(frozen=True)
class AwsIamLogin:
    """The IAM login of Amazon MSK. AWS's libraries find the credentials."""

    mechanism: str = "AWS_MSK_IAM"
    """Or OAUTHBEARER. It applies to Java; the Python clients have only that one."""
    options: tuple[tuple[str, str], ...] = ()
    """The options of the login module, such as `awsRoleArn`. None is secret."""


Login = PasswordLogin | OAuthLogin | AwsIamLogin
