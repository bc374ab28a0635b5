"""The OAuth client credentials grant, for kafka-python; librdkafka and Java fetch their own tokens."""

import httpx

from sluicemq.configuration.tls import client_context
from sluicemq.kafka_config.errors import KafkaAccessError, KafkaNotReadyError
from sluicemq.kafka_config.security import OAuthLogin

_TIMEOUT = 5.0


def fetch_token(login: OAuthLogin) -> str:
    """Request an access token.

    Raises:
        KafkaAccessError: The endpoint rejected the credentials, or its certificate is not trusted.
        KafkaNotReadyError: It is unavailable.
    """
    form = {"grant_type": "client_credentials"} | ({"scope": login.scope} if login.scope else {})
    try:
        response = httpx.post(
            login.token_url,
            data=form,
            auth=(login.client_id, login.client_secret),
            timeout=_TIMEOUT,
            verify=client_context(),
        )
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        if "CERTIFICATE_VERIFY_FAILED" in str(error):
            raise KafkaAccessError(
                "The OAuth token endpoint's certificate is not trusted: add its CA to the system's trust store."
            ) from None
        raise KafkaNotReadyError(
            f"Cannot reach the OAuth token endpoint ({error}): check sasl.oauthbearer.token.endpoint.url."
        ) from None
    if response.is_server_error or response.status_code == httpx.codes.TOO_MANY_REQUESTS:
        raise KafkaNotReadyError(f"The OAuth token endpoint is unavailable (HTTP {response.status_code}).")
    try:
        return str(response.json()["access_token"])
    except ValueError, KeyError, TypeError:
        raise KafkaAccessError(
            f"The OAuth token endpoint issued no token for client {login.client_id!r} (HTTP {response.status_code}): "
            "check the client id, secret and scope."
        ) from None
