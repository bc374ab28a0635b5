"""The form for basic, X.509 and SCRAM credentials."""

from collections.abc import Awaitable, Callable
from typing import Any

from nicegui import ui

from admin.api.path_names import encode_name
from admin.console.fields import choice_field, lines_field, text_field, typed, typed_lines
from admin.console.listing import Row
from admin.console.view import View
from sluicemq.identity.filter_rules import DENY, FILTER, WITHHOLD, split_rule

_KINDS = {
    "basic": "Basic: client ID, user name, password",
    "x509": "X.509: the certificate's common name",
    "scram": "SCRAM: a password that is never sent",
}
_ALLOWED = {
    "everything": "Everything",
    "filters": "Topics matching MQTT filters",
    "patterns": "Topics matching RE2 patterns",
    "both": "Topics matching filters or patterns",
    "nothing": "Nothing",
}
_ON_MOVE = {
    "": "Refuse the change if it alters their meaning",
    "translate": "Translate them: they name the same topics of the cluster",
    "keep": "Keep their text",
}
_PATTERN = ""
_FIELDS = {
    FILTER: ("filters", "One per line, such as sensors/${clientid}/#", ("filters", "both")),
    _PATTERN: (
        "patterns",
        "One RE2 pattern per line, matching the whole topic, such as sensors/${username}/.*",
        ("patterns", "both"),
    ),
    DENY: ("except", "MQTT filters whose topics are denied, one per line", ("filters", "patterns", "both")),
}
"""By the marker of their rules: the label, the hint, and the choices that show the field."""


class CredentialsForm:
    """Creates or updates credentials."""

    def __init__(self, view: View, row: Row | None, done: Callable[[], Awaitable[None]]) -> None:
        """`row` is None for new credentials; `done` is called after they are saved."""
        self._view = view
        self._row = row
        self._done = done
        self._name: ui.input | None = None

    def fill(self) -> None:
        """Create the fields."""
        row = self._row or {"kind": "basic", "rules": {"publish": None, "subscribe": None}}
        self._name = text_field("Name", row.get("name", ""), required=True)
        self._kind = choice_field("Kind", _KINDS, row["kind"])
        self._type = choice_field(
            "Client type",
            {"DEVICE": "Device", "APPLICATION": "Application"},
            row.get("client_type", "DEVICE"),
        )
        if self._row:
            self._name.disable()
            self._kind.disable()
        self._basic(row)
        self._certificate(row)
        with ui.element("div").classes("split"):
            self._mount_point = text_field("Mount point", row.get("mount_point") or "", hint="Its tenant")
            self._prefix = text_field(
                "Required ID prefix", row.get("client_id_prefix") or "", hint="Empty: any"
            )
        self._all_tenants = ui.checkbox("Sees all tenants", value=bool(row.get("all_tenants")))
        self._mount_point.on_value_change(self._mount_point_changed)
        self._on_move = choice_field("Existing rules", _ON_MOVE, "")
        self._on_move.set_visibility(False)
        self._rules = {
            "publish": _RuleField("May publish to", row["rules"]["publish"]),
            "subscribe": _RuleField("May subscribe to", row["rules"]["subscribe"], can_withhold=True),
        }

    def _mount_point_changed(self) -> None:
        has_mount_point = bool(self._mount_point.value)
        if has_mount_point:
            self._all_tenants.set_value(False)
        if self._row:
            self._on_move.set_visibility(has_mount_point != bool(self._row["mount_point"]))

    def _basic(self, row: Row) -> None:
        kind = self._kind
        with ui.element("div").classes("split") as names:
            self._client_id = text_field("Client ID", row.get("client_id") or "", hint="Empty: any")
            self._client_id.bind_visibility_from(kind, "value", value="basic")
            self._username = text_field("User name", row.get("username") or "")
        names.bind_visibility_from(kind, "value", backward=lambda value: value != "x509")
        kept = (
            " (leave empty to keep)"
            if self._row and row.get("has_password") and row["kind"] == "basic"
            else ""
        )
        self._password = text_field(f"Password{kept}", password=True, complete="new-password")
        self._password.bind_visibility_from(kind, "value", backward=lambda value: value != "x509")
        no_password = bool(self._row) and not row.get("has_password")
        self._open = ui.checkbox(
            "No password: accept any client with this client ID and user name", value=no_password
        )
        self._open.bind_visibility_from(kind, "value", value="basic")

    def _certificate(self, row: Row) -> None:
        with ui.element("div") as names:
            self._common_name = text_field("Common name", row.get("common_name") or "")
            self._is_pattern = ui.checkbox("Regular expression", value=bool(row.get("is_pattern")))
        names.bind_visibility_from(self._kind, "value", value="x509")

    async def submit(self) -> None:
        """Save the credentials."""
        given = self._given()
        if self._row:
            path = f"/credentials/{encode_name(given['name'])}"
            await self._view.calls.send("PUT", path, given, revision=self._row["revision"])
        else:
            await self._view.calls.send("POST", "/credentials", given)
        await self._done()

    def _given(self) -> dict[str, Any]:
        given = {
            "name": self._name.value if self._name else "",
            "kind": self._kind.value,
            "client_type": self._type.value,
            "rules": {action: rule.given() for action, rule in self._rules.items()},
            "mount_point": typed(self._mount_point.value),
            "all_tenants": bool(self._all_tenants.value),
            "rules_on_move": self._on_move.value or None,
            "client_id_prefix": typed(self._prefix.value),
        }
        password = typed(self._password.value)
        match self._kind.value:
            case "basic":
                given |= {"client_id": typed(self._client_id.value), "username": typed(self._username.value)}
                given |= {"password": password, "no_password": bool(self._open.value) and password is None}
            case "scram":
                given |= {"username": self._username.value, "password": self._password.value or ""}
            case _:
                given |= {"common_name": self._common_name.value, "is_pattern": self._is_pattern.value}
        return given


class _RuleField:
    """The rules of one action, in one field for each kind of rule."""

    def __init__(self, label: str, rules: list[str] | None, *, can_withhold: bool = False) -> None:
        split = [split_rule(rule) for rule in rules or () if rule != WITHHOLD]
        texts = {marker: "\n".join(text for own, text in split if own == marker) for marker in _FIELDS}
        if not split:
            allowed = "everything" if rules is None else "nothing"
        elif texts[_PATTERN]:
            allowed = "both" if texts[FILTER] else "patterns"
        else:
            allowed = "filters"
        self._choice = choice_field(label, _ALLOWED, allowed)
        self._lines = {}
        for marker, (name, hint, choices) in _FIELDS.items():
            field = self._lines[marker] = lines_field(f"{label}: {name}", texts[marker], rows=2, hint=hint)
            field.bind_visibility_from(self._choice, "value", backward=choices.__contains__)
        self._withholds = ui.checkbox(
            "Accept any subscription, and withhold other topics", value=WITHHOLD in (rules or ())
        ).bind_visibility_from(
            self._choice, "value", backward=lambda value: can_withhold and value != "everything"
        )
        self._stored = rules and [rule for rule in rules if rule != WITHHOLD]
        self._initial = self._typed()

    def given(self) -> list[str] | None:
        """The rules as the API takes them."""
        rules = self._listed()
        return [*rules, WITHHOLD] if rules is not None and self._withholds.value else rules

    def _listed(self) -> list[str] | None:
        allowed, texts = self._typed()
        if (allowed, texts) == self._initial:
            return self._stored  # Parsing would alter rules that contain line breaks or end in a space.
        if allowed == "everything":
            return None
        return [
            line if split_rule(line)[0] else marker + line
            for marker, text in texts.items()
            for line in typed_lines(text)
        ]

    def _typed(self) -> tuple[str, dict[str, str]]:
        """The choice, and the text of the fields that it shows."""
        allowed = self._choice.value
        shown = (marker for marker, (_, _, choices) in _FIELDS.items() if allowed in choices)
        return allowed, {marker: self._lines[marker].value for marker in shown}
