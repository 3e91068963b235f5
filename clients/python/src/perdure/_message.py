"""Messages, and their JSON."""

import json as jsonlib
import math
import re
from base64 import b64decode, b64encode
from collections.abc import Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from datetime import UTC, datetime
from enum import Enum
from functools import cache
from typing import Any, TypeAlias

from ._errors import log

Field: TypeAlias = str | int | float | bool | bytes | datetime | Sequence["Field"] | Mapping[str, "Field"]
Json: TypeAlias = dict[str, Any]

UNITS = {"h": 3600, "m": 60, "s": 1, "ms": 1e-3, "µs": 1e-6, "ns": 1e-9}  # of a duration in an answer
PACKED = "_perdure-packed"  # the header of a dead letter whose body is the whole message
LONG_TEXT = 512 << 10  # characters of a request's bodies; with escapes, fewer stay below the 4 MiB of any request

_NOT_ESCAPED = bytes(byte for byte in range(0x20, 0x100) if byte not in b'"\\')
_encoder = jsonlib.JSONEncoder(separators=(",", ":"), ensure_ascii=False, allow_nan=False)


@dataclass(frozen=True, init=False)
class Message:
    """A message to publish. Matchers see its fields, but not its body or headers. ttl is in seconds.

    A dict as the body becomes its JSON text.
    """

    body: str | bytes = b""
    _: KW_ONLY
    key: str | None = None
    fields: Mapping[str, Field] | None = None
    headers: Mapping[str, str] | None = None
    ttl: float | None = None
    deliver_at: datetime | None = None

    def __init__(
        self,
        body: str | bytes | dict[str, Any] = b"",
        *,
        key: str | None = None,
        fields: Mapping[str, Field] | None = None,
        headers: Mapping[str, str] | None = None,
        ttl: float | None = None,
        deliver_at: datetime | None = None,
    ) -> None:
        text = _encoder.encode(body) if isinstance(body, dict) else body
        vars(self).update(body=text, key=key, fields=fields, headers=headers, ttl=ttl, deliver_at=deliver_at)


class Received:
    """A message that a server has sent. Its key is empty if it has none."""

    def __init__(self, json: Json) -> None:
        self.body: bytes = b64decode(json["body_base64"]) if json["body"] is None else json["body"].encode()
        self.key: str = json.get("key", "")
        self.fields: dict[str, Any] = _decode_field(json["fields"]) if json["fields"] else {}
        self.headers: dict[str, str] = json["headers"]
        self._fields: Json = json["fields"]  # with what Python cannot hold, such as nanoseconds
        self._ttl: str | None = json.get("ttl")  # of a copy
        # No clock of the client can tell the rest, because the time of a store stands still during an outage.
        self._ttl_left = f"{json['ttl_left_ms']}ms" if "ttl_left_ms" in json else self._ttl

    @property
    def subject(self) -> str:
        """The field subject. It is empty if the message has none."""
        subject = self.fields.get("subject")
        return subject if isinstance(subject, str) else ""

    @property
    def text(self) -> str:
        """The body, decoded as UTF-8."""
        return self.body.decode()

    def json(self) -> Any:
        """Returns the body, decoded as JSON."""
        return jsonlib.loads(self.body)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} key={self.key!r} fields={self.fields!r} body={self.body[:80]!r}>"


Sendable: TypeAlias = Message | Received | str | bytes
Publishable: TypeAlias = Sendable | dict[str, Any]


def dumps(value: object) -> bytes:
    return _encoder.encode(value).encode()


class Omitted(Enum):
    """The default of a condition. None cannot be that, because it demands that there is no key or message yet."""

    OMITTED = "omitted"

    def __repr__(self) -> str:
        return "<no condition>"


OMITTED = Omitted.OMITTED


def given(**members: object) -> Json:
    """Leaves out the members that are None, because servers refuse null."""
    return {name: value for name, value in members.items() if value is not None}


def duration(seconds: float | None) -> str | None:
    return None if seconds is None else f"{math.ceil(seconds * 1000)}ms"


def seconds_of(text: str) -> float:
    """Reads a duration of an answer, such as 1h30m."""
    return sum(float(count) * UNITS[unit] for count, unit in re.findall(r"([0-9.]+)([^0-9.]+)", text))


def moment(time: datetime) -> str:
    if time.utcoffset() is None:
        _warn_of_local_time()
    return time.astimezone(UTC).isoformat()


@cache
def _warn_of_local_time() -> None:
    log.warning("a datetime without tzinfo counts as local time; use datetime.now(UTC), and not utcnow()")


def _shorter(text: str) -> str | bytes:
    """Returns the bytes of a text if escapes make it longer than Base64. A server allows only that length."""
    data = text.encode()
    escaped = data.translate(None, _NOT_ESCAPED)
    growth = len(escaped) + 4 * len(escaped.translate(None, b'"\\\b\f\n\r\t'))
    return data if growth * 3 > len(data) else text


def encode(message: Publishable, keyed: bool = False, count: int = 1) -> Json:
    """Returns the JSON of one of count messages. keyed says that the program has chosen an idempotency key."""
    if type(message) is str and len(message) * count <= LONG_TEXT:
        return {"body": message}
    if type(message) is bytes:
        return {"body_base64": b64encode(message).decode()}
    if isinstance(message, Received):
        return _encode_again(message, keyed)
    m = message if isinstance(message, Message) else Message(message)
    if not isinstance(m.body, str | bytes | bytearray):
        raise TypeError(f"a body is str, bytes or dict, not {type(m.body).__name__}; put * before a batch")
    if not isinstance(m.key, str | None):
        raise TypeError(f"key is a str, not {type(m.key).__name__}")
    body = _shorter(m.body) if isinstance(m.body, str) and len(m.body) * count > LONG_TEXT else m.body
    return given(
        body=body if isinstance(body, str) else None,
        body_base64=None if isinstance(body, str) else b64encode(body).decode(),
        key=m.key,
        fields=_encode_field("fields", m.fields) if m.fields else None,
        headers=dict(m.headers) if m.headers else None,
        ttl=duration(m.ttl),
        deliver_at=m.deliver_at and moment(m.deliver_at),
    )


def encode_text(message: Publishable, keyed: bool, count: int) -> bytes:
    """Is encode, but returns the text. It spares a bare body the encoder, which costs much for each call."""
    if type(message) is bytes:
        return b'{"body_base64":"%s"}' % b64encode(message)
    if type(message) is str and len(message) * count <= LONG_TEXT:
        return b'{"body":%s}' % dumps(message)
    return dumps(encode(message, keyed, count))


def _encode_again(m: Received, keyed: bool) -> Json:
    """Encodes a message that is passed on. What the program has not changed stays as the server has sent it."""
    # A packed letter keeps its mark, so the server refuses it. Without the mark it would be another message.
    headers = {name: text for name, text in m.headers.items() if name == PACKED or not name.startswith("_perdure")}
    fields = _encode_changes("fields", m.fields, m._fields)
    # Under a chosen key, the life begins again: after a redelivery, the same key must have the same content.
    # But the key of an unknown outcome repeats a call that had no chosen key, and so the rest stays.
    if not keyed:
        m._ttl = m._ttl_left
    rest = given(fields=fields or None, ttl=m._ttl)
    return encode(Message(m.body, key=m.key or None, headers=headers)) | rest


def _encode_changes(name: str, value: object, received: object) -> object:
    if repr(value) == repr(_decode_field(received)):  # == takes 7.0 for 7, and no NaN for itself
        return received
    if isinstance(value, dict) and isinstance(received, dict):
        return {n: _encode_changes(f"{name}[{n!r}]", member, received.get(n)) for n, member in value.items()}
    return _encode_field(name, value)


def _encode_field(name: str, value: object) -> object:
    match value:
        case float() if not math.isfinite(value):
            return {"_float64": "NaN" if math.isnan(value) else "+Inf" if value > 0 else "-Inf"}
        case str() | int() | float() | None:
            return value
        case bytes() | bytearray():
            return {"_bytes": b64encode(value).decode()}
        case datetime():
            return {"_time": moment(value)}
        case {**members}:
            return {n: _encode_field(f"{name}[{n!r}]", member) for n, member in members.items()}
        case [*elements]:
            return [_encode_field(name, element) for element in elements]
    raise TypeError(
        f"{name} has the type {type(value).__name__}; give str, int, float, bool, bytes, datetime, a list or a dict"
    )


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
