"""Messages, and their JSON."""

import math
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime
from typing import Any, TypeAlias

Field: TypeAlias = str | int | float | bool | bytes | datetime | Sequence["Field"] | Mapping[str, "Field"]
Json: TypeAlias = dict[str, Any]


@dataclass(frozen=True)
class Message:
    """A message to publish. Matchers see its fields, but not its body or headers. ttl is in seconds."""

    body: str | bytes = b""
    _: KW_ONLY
    key: str | None = None
    fields: Mapping[str, Field] | None = None
    headers: Mapping[str, str] | None = None
    ttl: float | None = None
    deliver_at: datetime | None = None


class Received:
    """A message that a server has sent. Its key is empty if it has none."""

    def __init__(self, json: Json) -> None:
        self.body: bytes = b64decode(json["body_base64"]) if json["body"] is None else json["body"].encode()
        self.key: str = json.get("key", "")
        self.fields: dict[str, Any] = _decode_field(json["fields"])
        self.headers: dict[str, str] = json["headers"]

    @property
    def subject(self) -> str:
        """The field subject. It is empty if the message has none."""
        subject = self.fields.get("subject")
        return subject if isinstance(subject, str) else ""

    @property
    def text(self) -> str:
        """The body, decoded as UTF-8."""
        return self.body.decode()

    def __repr__(self) -> str:
        return f"<{type(self).__name__} key={self.key!r} fields={self.fields!r} body={self.body[:80]!r}>"


Sendable: TypeAlias = Message | Received | str | bytes


def given(**members: object) -> Json:
    """Leaves out the members that are None, because servers refuse null."""
    return {name: value for name, value in members.items() if value is not None}


def duration(seconds: float | None) -> str | None:
    return None if seconds is None else f"{math.ceil(seconds * 1000)}ms"


def moment(time: datetime) -> str:
    return time.astimezone(UTC).isoformat()


def encode(message: Sendable) -> Json:
    if isinstance(message, Received):
        message = Message(message.body, key=message.key, fields=message.fields, headers=message.headers)
    m = message if isinstance(message, Message) else Message(message)
    if not isinstance(m.body, str | bytes | bytearray):
        raise TypeError(f"a body is str or bytes, not {type(m.body).__name__}; use json.dumps, or * before a batch")
    return given(
        body=m.body if isinstance(m.body, str) else None,
        body_base64=None if isinstance(m.body, str) else b64encode(m.body).decode(),
        key=m.key,
        fields=_encode_field(m.fields) if m.fields else None,
        headers=dict(m.headers) if m.headers else None,
        ttl=duration(m.ttl),
        deliver_at=m.deliver_at and moment(m.deliver_at),
    )


def _encode_field(value: object) -> object:
    match value:
        case bytes() | bytearray():
            return {"_bytes": b64encode(value).decode()}
        case datetime():
            return {"_time": moment(value)}
        case float() if not math.isfinite(value):
            return {"_float64": "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"}
        case {**members}:
            return {name: _encode_field(member) for name, member in members.items()}
        case [*elements]:
            return [_encode_field(element) for element in elements]
    return value


def _decode_field(value: Any) -> Any:
    match value:
        case {"_bytes": text}:
            return b64decode(text)
        case {"_time": str(text)}:  # a time beyond the years of datetime is a list, and keeps that form
            return datetime.fromisoformat(text)
        case {"_float64": text}:
            return float(text) if text.endswith("Inf") else math.nan
        case {"_empty": _}:
            return []
        case dict():
            return {name: _decode_field(member) for name, member in value.items()}
        case list():
            return [_decode_field(element) for element in value]
    return value
