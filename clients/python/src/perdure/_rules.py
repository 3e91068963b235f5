"""The rules of a dynamic durable, and their JSON. Only the server judges them."""

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Literal, TypedDict, cast

from ._message import Json, duration, seconds_of

TIMES = ("message_ttl", "durable_ttl", "ack_timeout", "group_lease", "backoff")


class Rules(TypedDict, total=False):
    """The rules of one durable, with the keys of the realm definition. Times are in seconds."""

    max_deliveries: int  # gives a message up after so many failures; needs dead_letter or discard_failed
    backoff: Sequence[float]  # waits before the second, third and later deliveries
    ack_timeout: float
    dead_letter: str  # a store that the template allows
    discard_failed: bool
    priorities: int  # 2 to 256 levels of a shared durable
    priority: str  # the field that has the level of a message; by default "priority"
    key: str
    key_order: bool
    message_ttl: float
    durable_ttl: float  # deletes the durable after it was unused for so long
    message_limit: int
    byte_limit: int | str  # bytes, or a text such as "64MiB"
    discard: Literal["oldest", "newest", "refuse"]
    dead_letter_expired: bool
    dead_letter_discarded: bool
    spare_held: bool
    redelivery: Literal["any", "group", "lease"]
    group_lease: float


def encode_rules(rules: Rules) -> Json:
    return _with_times(rules, lambda time: duration(time) if type(time) in (int, float) else time)


def decode_rules(json: Json) -> Rules:
    return cast("Rules", _with_times(json, seconds_of))


def _with_times(rules: Mapping[str, Any], convert: Callable[[Any], object]) -> Json:
    def times(value: object) -> object:
        return [convert(time) for time in value] if isinstance(value, list | tuple) else convert(value)

    return {key: times(value) if key in TIMES else value for key, value in rules.items() if value is not None}
