"""Types of settings that are text in the environment and may be arrays or tables in the file."""

import json
from pathlib import Path
from typing import Annotated, Any

from pydantic import BeforeValidator, Field

from sluicemq.telemetry.addresses import Address, parse_listen


def _split(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    return tuple(part.strip() for part in value.split(",") if part.strip())


def _decode(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    try:
        return json.loads(value)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"this is not valid JSON ({error})") from None


def _address(value: Any) -> Any:
    return value if isinstance(value, tuple | None) else parse_listen(str(value))


_EMPTY_IS_NONE = BeforeValidator(lambda value: None if value == "" else value)

Port = Annotated[int, Field(ge=0, le=65_535)]
OptionalPath = Annotated[Path | None, _EMPTY_IS_NONE]
OptionalBool = Annotated[bool | None, _EMPTY_IS_NONE]
OptionalAddress = Annotated[Address | None, BeforeValidator(_address), _EMPTY_IS_NONE]
"""HOST:PORT."""
Names = Annotated[tuple[str, ...], BeforeValidator(_split)]
"""A comma-separated list."""
Texts = Annotated[dict[str, str], BeforeValidator(_decode)]
"""A JSON object of strings."""
JsonObject = Annotated[dict[str, Any], BeforeValidator(_decode)]
Patterns = Annotated[tuple[str, ...] | None, BeforeValidator(_decode)]
"""A JSON list of topic rules. An empty list allows nothing; None allows everything."""

TABLE_AS_JSON = BeforeValidator(
    lambda value: json.dumps(value, default=str) if isinstance(value, dict) else value
)
ANY_BASE = BeforeValidator(lambda value: int(value, 0) if isinstance(value, str) else value)
