"""Publishes messages. Concurrent calls share a request, but each keeps its own result, key and error."""

import re
import time
from copy import copy
from dataclasses import dataclass
from functools import partial

from ._errors import Error, NotDoneError, OutcomeUnknownError, unknown
from ._join import MAX_ITEM, Group
from ._message import Json, dumps
from ._transport import MIN_ATTEMPT, Request, Transport

KEY_LIFE = 600.0  # a store remembers an idempotency key so long
FULL_TIME = 60.0  # publishes go alone so long after STORE_FULL, because a store takes its time to refuse a group
MAX_KEPT = 64 << 20  # bytes of the requests in _doubts
JOINED_KEY = re.compile(r"joined:([0-9a-f]{32}):([0-9]{1,3})")  # the key of a request, and the place of a message


@dataclass(frozen=True)
class Published:
    ids: list[int]
    interested: bool  # a durable wants the messages; otherwise the store has dropped them
    duplicate: bool  # an earlier request with the same idempotency key has stored them


@dataclass(frozen=True)
class Doubt:
    """A joined request with an unknown outcome. A repeat of one of its calls must send all of it again."""

    to: str
    options: Json
    items: list[bytes]
    size: int
    until: float


_doubts: dict[str, Doubt] = {}  # by key, the oldest first. Each access is one step, so a fork copies no lock


async def publish(
    transport: Transport, to: str, messages: list[Json], options: Json, key: str | None, timeout: float | None
) -> Published:
    items, timeout, began = [dumps(m) for m in messages], transport.limit(timeout), time.monotonic()
    if key is not None and (joined := JOINED_KEY.fullmatch(key)):
        return await _repeat(transport, to, items, options, joined, timeout)
    joins = transport.join and began >= transport.local().full.get(to, began)
    if key is None and joins and len(items) == 1 and len(items[0]) <= MAX_ITEM and options.keys() <= {"delay"}:
        # A server says only whether a durable wants some message of a request. Matchers see the fields and the key.
        alike = dumps(messages[0]["fields"]) if "fields" in messages[0] else None, bool(messages[0].get("key"))
        lane = to, options.get("delay"), timeout, transport.join == "all" or alike
        send = partial(_send_group, transport, to, options, timeout)
        group, index = await transport.local().joiner.join(lane, items[0], send)
        if group.answer:
            return _result(group.answer, index)
        if group.error and group.error.reason == "STORE_FULL" and len(group.items) > 1:
            local, now = transport.local(), time.monotonic()
            local.full = {path: end for path, end in local.full.items() if end > now} | {to: now + FULL_TIME}
        if error := _error(group, index, to, options):
            raise error
        timeout = max(timeout - (time.monotonic() - began), min(timeout / 2, MIN_ATTEMPT))
    return _result(await transport.change(_request(to, items, options, timeout), key))


def _request(to: str, items: list[bytes], options: Json, timeout: float | None) -> Request:
    rest = b"," + dumps(options)[1:] if options else b"}"
    return Request("POST", to, b'{"messages":[' + b",".join(items) + b"]" + rest, timeout=timeout, needs="ids")


def _result(answer: Json, index: int | None = None) -> Published:
    ids = answer["ids"] if index is None else [answer["ids"][index]]
    return Published([int(i) for i in ids], answer["interested"], answer["duplicate"])


async def _send_group(transport: Transport, to: str, options: Json, timeout: float | None, group: Group) -> None:
    request = _request(to, group.items, options, timeout)
    group.key = transport.new_key()
    if len(group.items) > 1:
        request.give_up = lambda e: not group.members or (e.reason == "STORE_FULL" and not request.doubtful)
    else:
        request.give_up = lambda _: not group.members
    group.answer = await transport.change(request, group.key)


def _error(group: Group, index: int, to: str, options: Json) -> Error | None:
    """Returns the error of one call of a group, or None if the call must try alone."""
    error = group.error
    if error is None or len(group.items) == 1:
        return error
    if isinstance(error, NotDoneError):
        # Another message may be the cause, and a full store may have room for a few.
        return copy(error) if error.retryable and error.reason != "STORE_FULL" else None
    if _is_invalid(error):
        return None
    if group.key is None:
        return copy(error)
    if group.key not in _doubts:
        _keep(group.key, Doubt(to, options, group.items, group.size, time.monotonic() + KEY_LIFE))
    return unknown(error.message, error.retryable, f"joined:{group.key}:{index}")


def _is_invalid(error: Error) -> bool:
    """Reports whether no server takes the request. Then an attempt without an answer has stored nothing either."""
    refusal = error.__cause__ if isinstance(error, OutcomeUnknownError) else error
    return isinstance(refusal, NotDoneError) and refusal.reason == "INVALID_ARGUMENT"


def _keep(key: str, doubt: Doubt) -> None:
    _doubts[key] = doubt
    size, now = 0, time.monotonic()
    for older, kept in reversed(_doubts.copy().items()):
        size += kept.size
        if size > MAX_KEPT or kept.until < now:
            _doubts.pop(older, None)


async def _repeat(
    transport: Transport, to: str, items: list[bytes], options: Json, joined: re.Match[str], timeout: float | None
) -> Published:
    own, key, index = joined[0], joined[1], int(joined[2])
    doubt = _doubts.get(key)
    if doubt is None:
        text = "this key belongs to a joined publish, which only its own process can repeat, and for 10 minutes"
        raise unknown(text + "; give keys of your own, or join=False", retryable=False, key=own)
    if (to, options, items) != (doubt.to, doubt.options, doubt.items[index : index + 1]):
        raise NotDoneError("CONFLICT", "the idempotency key belongs to another message; repeat the same call")
    try:
        return _result(await transport.change(_request(to, doubt.items, options, timeout), key), index)
    except Error as e:
        if not _is_invalid(e):
            raise unknown(e.message, e.retryable, own) from e
    return _result(await transport.change(_request(to, items, options, timeout), own))
