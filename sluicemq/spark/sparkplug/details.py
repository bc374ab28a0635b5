"""What describes a metric besides its value: its quality, flags, properties and template parameters."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from sluicemq.spark.sparkplug.values import decode_properties, decode_property, signed, to_json

LASTING_COLUMNS = "is_transient boolean, properties string, parameters string"
"""The details that data messages take from the birth. The last two are JSON objects of strings."""
NOTHING_LASTING = (False, None, None)


class Details(NamedTuple):
    """Those that one message gives for a metric."""

    quality: int | None = None
    is_historical: bool = False
    is_transient: bool = False
    properties: Mapping[str, Any] = {}
    parameters: Mapping[str, Any] = {}

    def of(self, metric: Any, is_template: bool) -> Details:
        """A metric's own details over these, which are those of its template instance."""
        if not (is_template or metric.is_historical or metric.is_transient or metric.HasField("properties")):
            return self
        properties = decode_properties(metric.properties)
        quality = self.quality
        for key, value in zip(metric.properties.keys, metric.properties.values, strict=False):
            if key == b"Quality" and value.HasField("int"):
                quality = signed(value.int, 32)
                properties.pop("Quality", None)  # it describes one value, so it must not outlast a birth
        given = metric.template.parameters if is_template else ()
        return Details(
            quality,
            self.is_historical or metric.is_historical,
            self.is_transient or metric.is_transient,
            {**self.properties, **properties},
            {
                **self.parameters,
                **{
                    parameter.name.decode(errors="replace"): decode_property(parameter) for parameter in given
                },
            },
        )

    def lasting(self, born: Sequence[Any]) -> Sequence[Any]:
        """`LASTING_COLUMNS`, given those of the metric's birth."""
        if not (self.is_transient or self.properties or self.parameters):
            return born
        is_transient, properties, parameters = born
        return (
            is_transient or self.is_transient,
            _updated(properties, self.properties),
            _updated(parameters, self.parameters),
        )


def _updated(stored: str | None, values: Mapping[str, Any]) -> str | None:
    if not values:
        return stored
    texts = {
        name: value if value is None or isinstance(value, str) else to_json(value).strip('"')
        for name, value in values.items()
    }
    return json.dumps(json.loads(stored or "{}") | texts)
