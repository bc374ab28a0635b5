"""The settings of the HTTP service, `SLUICEMQ_AUTH_HTTP_…`."""

import json
from typing import Self

from pydantic import model_validator

from sluicemq.configuration.sections.authentication import HttpSection
from sluicemq.identity.answers import Rules
from sluicemq.identity.providers.bounded_http import BoundedHttp
from sluicemq.identity.providers.http_service import HttpProvider, ServiceCall, check_body
from sluicemq.identity.setting_values import (
    check_url,
    checked_rules,
    secret_of,
)


class HttpSettings(HttpSection):
    """Authentication by an HTTP service."""

    @model_validator(mode="after")
    def _is_consistent(self) -> Self:
        check_url(self.url, self.allow_plaintext)
        check_body(self.body)
        checked_rules(self.publish, self.subscribe)
        self._headers()
        return self

    def _headers(self) -> dict[str, str]:
        secret = secret_of("headers", self.headers, self.headers_file)
        if secret is None:
            return {}
        try:
            headers = json.loads(secret.get_secret_value())
        except (ValueError, RecursionError) as error:
            raise ValueError(f"the headers must be a JSON object of single-line strings ({error})") from None
        if not isinstance(headers, dict) or not all(
            isinstance(text, str) and text.isprintable() for pair in headers.items() for text in pair
        ):
            raise ValueError("the headers must be a JSON object of single-line strings")
        return headers

    def provider(self) -> HttpProvider:
        """Build the provider from these settings."""
        http = BoundedHttp(
            timeout=self.timeout,
            max_body=self.max_answer,
            max_connections=self.concurrency,
            ca_file=self.ca_file,
            headers=self._headers(),
        )
        call = ServiceCall(
            url=self.url,
            body=self.body,
            timeout=self.timeout,
            concurrency=self.concurrency,
            error_is_skip=self.on_error == "skipped",
            rules=Rules(self.publish, self.subscribe),
        )
        return HttpProvider(http, call)
