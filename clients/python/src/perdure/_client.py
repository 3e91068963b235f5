"""The client, with the calls that need no durable. _blocking has its form for threads."""

import asyncio
import os
import ssl
import sys
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Self

from ._durable import AsyncDurable, Kind, Matcher, Start, changeable, describe
from ._lease import Leased, receipt_of, settling
from ._map import AsyncMap
from ._message import OMITTED, Omitted, Publishable, Received, Sendable, duration, encode, given
from ._paths import path, route
from ._places import unnamed
from ._publish import Published, publish
from ._rules import Rules
from ._transport import Request, Transport


@dataclass(frozen=True)
class Transacted:
    ids: dict[str, list[int]]  # by endpoint
    duplicate: bool


def program() -> str:
    """Returns the name of a client that has none."""
    name = os.path.basename(sys.argv[0]) if sys.argv else ""
    return "python" if name in ("", "-", "-c") else name.encode(errors="replace").decode()


def _last_id(last: int | None) -> str:
    """The id 0 demands a store that has never had a message."""
    return "0" if last is None else str(last)


class Calls:
    """The calls of a client, on any host."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport

    async def close(self) -> None:
        await self._transport.close()

    def durable(self, endpoint: str, name: str) -> AsyncDurable:
        return AsyncDurable(self._transport, endpoint, name)

    def map(self, endpoint: str, name: str) -> AsyncMap:
        return AsyncMap(self._transport, endpoint, name)

    async def publish(
        self,
        endpoint: str,
        *messages: Publishable,
        idempotency_key: str | None = None,
        delay: float | None = None,
        if_last: int | Omitted | None = OMITTED,
        must_be_wanted: bool = False,
        timeout: float | None = None,
    ) -> Published:
        last = None if if_last is OMITTED else _last_id(if_last)
        options = given(delay=duration(delay), if_last=last, must_be_wanted=must_be_wanted or None)
        return await publish(self._transport, path(endpoint, "messages"), messages, options, idempotency_key, timeout)

    async def publish_to(
        self,
        subject: str,
        *messages: Publishable,
        idempotency_key: str | None = None,
        delay: float | None = None,
        must_be_wanted: bool = False,
        timeout: float | None = None,
    ) -> Published:
        options = given(delay=duration(delay), must_be_wanted=must_be_wanted or None)
        to = route("subjects", subject, "messages")
        return await publish(self._transport, to, messages, options, idempotency_key, timeout)

    async def subscribe_to(
        self,
        subjects: str | Sequence[str],
        name: str,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        rules: Rules | None = None,
        start: Start = "new",
        timeout: float | None = None,
    ) -> AsyncDurable:
        body = describe(kind, start) | changeable(matcher, subjects, rules)
        request = Request("PUT", route("durables", name), body, timeout=timeout, needs="endpoint")
        answer = await self._transport.call(request)
        durable = self.durable(answer["endpoint"], name)
        durable._described(answer)
        durable._standard = kind == "standard"
        return durable

    async def transact(
        self,
        *,
        publish: Mapping[str, Publishable | Sequence[Publishable]] | None = None,
        ack: Iterable[Leased | str] = (),
        expect_last: Mapping[str, int | None] | None = None,
        must_be_wanted: bool = False,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> Transacted:
        batches = {e: [m] if isinstance(m, Sendable | dict) else m for e, m in (publish or {}).items()}
        acked, keyed = list(ack), idempotency_key is not None
        count = sum(map(len, batches.values()))
        encoded = {e: [encode(m, keyed, count) for m in ms] for e, ms in batches.items() if ms}
        body = given(
            publish=[{"endpoint": e, "messages": ms} for e, ms in encoded.items()] or None,
            ack=[receipt_of(d) for d in acked] or None,
            expect_last=[{"endpoint": e, "id": _last_id(last)} for e, last in (expect_last or {}).items()] or None,
            must_be_wanted=must_be_wanted or None,
        )
        request = Request("POST", "/v1/transactions", body, timeout=timeout, needs="ids")
        endpoints = {*batches, *(expect_last or ()), *(d._endpoint for d in acked if isinstance(d, Leased))}
        request.target = unnamed("transactions", sorted(endpoints))
        with settling(acked):
            answer = await self._transport.change(request, idempotency_key)
            for delivery in acked:
                if isinstance(delivery, Leased):
                    delivery._settled("ack")
        ids = (int(i) for i in answer["ids"])
        return Transacted({e: list(islice(ids, len(ms))) for e, ms in batches.items()}, answer["duplicate"])

    async def request(
        self, endpoint: str, message: Publishable, *, wait: float = 30, timeout: float | None = None
    ) -> Received:
        return await self._request(path(endpoint, "requests"), message, wait, timeout)

    async def request_to(
        self, subject: str, message: Publishable, *, wait: float = 30, timeout: float | None = None
    ) -> Received:
        return await self._request(route("subjects", subject, "requests"), message, wait, timeout)

    async def _request(self, to: str, message: Publishable, wait: float, timeout: float | None) -> Received:
        body, query = {"message": encode(message)}, {"timeout": duration(wait)}
        request = Request("POST", to, body, query, repeat="unsafe", wait=wait)
        request.timeout, request.slot, request.needs = timeout, "wait", "message"
        return Received((await self._transport.call(request))["message"])


class AsyncClient(Calls):
    """Is Client for asyncio, which describes the options and calls. It needs the extra "asyncio" of this package.

    password and token may also be async functions.
    A call that is cancelled makes no further attempt; its outcome is unknown.
    """

    def __init__(
        self,
        addresses: str | Sequence[str],
        *,
        user: str | None = None,
        password: str | Callable[[], str | Awaitable[str]] = "",
        token: str | Callable[[], str | Awaitable[str]] | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        auto_keys: bool = True,
        name: str | None = None,
        proxy: str | bool = True,
        join: bool | None = None,
        plain_login: bool | None = None,
    ) -> None:
        try:
            from ._tasks import Tasks
        except ModuleNotFoundError as e:
            raise ImportError("AsyncClient needs aiohttp; install this package with its extra [asyncio]") from e
        self._transport = Transport(
            Tasks,
            asyncio.get_running_loop,
            addresses,
            user=user,
            password=password,
            token=token,
            tls=tls,
            timeout=timeout,
            auto_keys=auto_keys,
            name=name or program(),
            proxy=proxy,
            join=join,
            plain_login=plain_login,
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
