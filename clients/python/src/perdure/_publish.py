"""Publishes messages. Concurrent calls share a request, in which each has its own key, result and error."""

import time
from collections.abc import Sequence
from copy import copy
from dataclasses import dataclass

from ._errors import NotDoneError, from_json, unknown
from ._join import MAX_ITEM, Group
from ._message import Json, Publishable, dumps, encode_text
from ._transport import Request, Transport, check_key, shortest_attempt

ALONE_TIME = 60.0  # publishes go alone so long after a server or a proxy has not known the route that joins them


@dataclass(frozen=True)
class Published:
    ids: list[int]
    interested: bool  # False: no durable wants them. Without a key, True may be due to another caller's message
    duplicate: bool  # an earlier request with the same idempotency key has stored them


async def publish(
    transport: Transport,
    to: str,
    messages: Sequence[Publishable],
    options: Json,
    chosen: str | None,
    timeout: float | None,
) -> Published:
    listed = b",".join([encode_text(message, chosen is not None, len(messages)) for message in messages])
    members = b'"messages":[%s]%s' % (listed, b"," + dumps(options)[1:-1] if options else b"")
    timeout, began = transport.limit(timeout), time.monotonic()
    key, local = transport.new_key() if chosen is None else check_key(chosen), transport.local()

    def alone(doubtful: bool) -> Request:
        return Request("POST", to, b"{%s}" % members, timeout=timeout, needs="ids", began=began, doubtful=doubtful)

    joins = len(messages) == 1 and len(members) <= MAX_ITEM and (not options or options.keys() == {"delay"})
    if not (joins and transport.joins_publishes and transport.shares(timeout) and began >= local.alone_until):
        return _result(await transport.change(alone(False), key, chosen is None))
    if key is None:
        item = b"{%s}" % members
    else:  # an automatic key needs no escapes
        item = b'{%s,"idempotency_key":%s}' % (members, b'"%s"' % key.encode() if chosen is None else dumps(key))
    lone = False

    async def send(group: Group) -> None:
        nonlocal lone
        if lone := len(group.items) == 1 and group.items[0] is item:
            request = alone(False)
            request.withdrawn = group.broken
            group.answer = await transport.change(request, key, chosen is None)
            return
        text = b'{"publishes":[' + b",".join(group.items) + b"]}"
        request = Request("POST", to.removesuffix("messages") + "publishes", text, timeout=timeout, needs="results")
        request.began, request.repeat = began, "unsafe" if key is None else "safe"
        request.withdrawn = group.broken
        try:
            group.answer = await transport.call(request)
        finally:
            group.doubtful = request.doubtful

    group, index = await local.joiner.join((to, timeout, key is None), item, send)
    if group.answer:
        result = {"published": group.answer} if lone else group.answer["results"][index]
        if "published" in result:
            return _result(result["published"])
        error = from_json(result["error"])
        late = time.monotonic() - began >= timeout - shortest_attempt(timeout)
        final = late if error.retryable else error.reason != "KEY_FORGOTTEN"
    elif group.error is None:
        return _result(await transport.change(alone(group.doubtful), key, chosen is None))
    elif lone:
        raise group.error
    else:
        # After a temporary failure the time is over. A refusal may concern only the joined request.
        error, final = copy(group.error), group.error.retryable
        if not final and error.reason in ("NO_SUCH_PATH", "UNAVAILABLE", "MESSAGE_TOO_LARGE"):
            local.alone_until = time.monotonic() + ALONE_TIME
    doubtful = group.doubtful or not isinstance(error, NotDoneError)
    if doubtful and (final or key is None):
        text = f"an answer was lost, and then: {error}" if isinstance(error, NotDoneError) else error.message
        raise unknown(text, error.retryable, key) from error
    if final:
        raise error
    return _result(await transport.change(alone(doubtful), key, chosen is None))


def _result(answer: Json) -> Published:
    return Published(list(map(int, answer["ids"])), answer["interested"], answer["duplicate"])
