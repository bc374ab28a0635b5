"""The protobuf messages of Sparkplug B (Eclipse Sparkplug 3.0, section 6.4), as far as they are decoded here.

They are described at run time, because generated code works only with the protobuf versions that it was made for.
"""

from __future__ import annotations

from typing import Any

from sluicemq.formats.compression import inflate

NOT_SPARKPLUG = "not a Sparkplug B message"

_COMPRESSED = b"SPBV1.0_COMPRESSED"
"""By Eclipse Tahu's convention, the `uuid` of a payload whose `body` is the real one."""
_SCALARS = ("int uint32", "long uint64", "float float", "double double", "boolean bool", "string bytes")


def _values(first: int, *more: str) -> dict[int, str]:
    return {first + place: f"oneof {field}" for place, field in enumerate((*_SCALARS, *more))}


# Field number → label, name, type. Text is read as bytes, so that invalid UTF-8 spoils only its own metric.
_MESSAGES = {
    "Payload": {
        1: "optional timestamp uint64",
        2: "repeated metrics Metric",
        3: "optional seq uint64",
        4: "optional uuid bytes",
        5: "optional body bytes",
    },
    "Metric": {
        1: "optional name bytes",
        2: "optional alias uint64",
        3: "optional timestamp uint64",
        4: "optional datatype uint32",
        5: "optional is_historical bool",
        6: "optional is_transient bool",
        7: "optional is_null bool",
        9: "optional properties Properties",
        **_values(10, "bytes bytes", "dataset DataSet", "template Template"),
    },
    "Properties": {1: "repeated keys bytes", 2: "repeated values Property"},
    "Property": {1: "optional type uint32", **_values(3, "set Properties", "sets PropertySets")},
    "PropertySets": {1: "repeated sets Properties"},
    "Parameter": {1: "optional name bytes", 2: "optional type uint32", **_values(3)},
    "DataSet": {2: "repeated columns bytes", 3: "repeated types uint32", 4: "repeated rows Row"},
    "Row": {1: "repeated elements Element"},
    "Element": _values(1),
    "Template": {
        2: "repeated metrics Metric",
        3: "repeated parameters Parameter",
        5: "optional is_definition bool",
    },
}


class Parser:
    """Parses payloads, also compressed ones. It can be pickled until its first use."""

    inflated_bytes = 0
    """The total so far."""
    _payload: Any = None

    def __call__(self, data: bytes) -> tuple[Any, str | None]:
        """The payload; or None, and the reason."""
        try:
            payload = self._parse(bytes(data))
            if payload.uuid == _COMPRESSED:
                content = inflate(payload.body)
                self.inflated_bytes += len(content)
                payload = self._parse(content)
                if payload.uuid == _COMPRESSED:
                    return None, "compressed more than once"
        except ValueError as error:
            return None, str(error)
        return payload, None

    def _parse(self, data: bytes) -> Any:
        if self._payload is None:
            self._payload = payload_class()
        try:
            return self._payload.FromString(data)
        except Exception as error:
            if type(error).__name__ != "DecodeError":  # protobuf is imported only on executors
                raise
            raise ValueError(NOT_SPARKPLUG) from None


def payload_class() -> Any:
    """The class of a payload. A message's value fields are its oneof `value`."""
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory  # optional

    kinds: Any = descriptor_pb2.FieldDescriptorProto
    file = descriptor_pb2.FileDescriptorProto(name="sparkplug_b.proto", syntax="proto2")
    for name, fields in _MESSAGES.items():
        message = file.message_type.add(name=name)
        for number, text in fields.items():
            label, field_name, kind = text.split()
            field = message.field.add(name=field_name, number=number)
            field.label = kinds.LABEL_REPEATED if label == "repeated" else kinds.LABEL_OPTIONAL
            if kind in _MESSAGES:
                field.type = kinds.TYPE_MESSAGE
                field.type_name = f".{kind}"
            else:
                field.type = getattr(kinds, f"TYPE_{kind.upper()}")
            if label == "oneof":
                if not message.oneof_decl:
                    message.oneof_decl.add(name="value")
                field.oneof_index = 0
    pool = descriptor_pool.DescriptorPool()
    pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("Payload"))
