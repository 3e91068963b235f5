"""Standard and shared durables, and the messages that they deliver. _blocking has their form for threads."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from copy import copy
from datetime import datetime
from functools import partial
from typing import Literal, Self, TypeAlias, TypeVar

from ._consumer import Consumer, Options
from ._errors import Error, NotDoneError, is_refusal, log, unknown
from ._join import Group
from ._lease import MIN_LEASE, Action, Leased, note_intent, receipt_of, settling
from ._limit import Limit
from ._message import Json, Publishable, duration, encode, given, moment
from ._paths import path
from ._rules import Rules, decode_rules, encode_rules
from ._transport import Request, Transport

Kind: TypeAlias = Literal["standard", "shared"]
Matcher: TypeAlias = str | Mapping[str, object]
Start: TypeAlias = Literal["new", "earliest"] | int | datetime

D = TypeVar("D", bound=Leased)


class _Loss(asyncio.Event):
    seen = False

    def is_set(self) -> bool:
        lost = super().is_set()
        self.seen |= lost
        return lost

    async def wait(self) -> Literal[True]:
        await super().wait()
        self.seen = True
        return True


class AsyncDelivery(Leased):
    """Is Delivery for asyncio."""

    def __init__(self, durable: "AsyncDurable", json: Json, lease: float) -> None:
        loss = _Loss()
        super().__init__(durable.endpoint, json, lease, loss)
        self.lost: asyncio.Event = loss
        self._durable = durable

    async def ack(self, *, timeout: float | None = None) -> None:
        await self._durable._settle_one("ack", self, {}, timeout)

    async def nack(
        self, delay: float | None = None, reason: str | None = None, *, timeout: float | None = None
    ) -> None:
        await self._durable._settle_one("nack", self, given(delay=duration(delay), reason=reason), timeout)

    async def release(self, *, timeout: float | None = None) -> None:
        await self._durable._settle_one("release", self, {}, timeout)

    async def reject(self, reason: str | None = None, *, timeout: float | None = None) -> None:
        await self._durable._settle_one("reject", self, given(reason=reason), timeout)

    async def extend(self, lease: float | None = None, *, timeout: float | None = None) -> None:
        await self._durable._extend(self, lease, timeout)

    async def reply(self, message: Publishable, *, timeout: float | None = None) -> bool:
        return await self._durable._reply(self, message, timeout)


def changeable(matcher: Matcher | None, subjects: str | Sequence[str] | None, rules: Rules | None) -> Json:
    """Returns the body of a request that changes a durable."""
    return given(
        matcher=dict(matcher) if isinstance(matcher, Mapping) else matcher,
        subjects=subjects if subjects is None or isinstance(subjects, str) else list(subjects),
        rules=None if rules is None else encode_rules(rules),
    )


def describe(kind: Kind, start: Start) -> Json:
    """Returns what a request that creates a durable has besides."""
    return {"kind": kind, "from": moment(start) if isinstance(start, datetime) else str(start)}


class AsyncDurable:
    """Is Durable for asyncio."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self.rules: Rules = {}  # in force, as of the last create or change
        self._transport = transport
        self._path = path(endpoint, "durables", name)
        self._standard = False  # known from create, before the first receive says it

    async def create(
        self,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        subjects: str | Sequence[str] | None = None,
        rules: Rules | None = None,
        start: Start = "new",
        timeout: float | None = None,
    ) -> Self:
        body = describe(kind, start) | changeable(matcher, subjects, rules)
        self._described(await self._transport.call(Request("PUT", self._path, body, timeout=timeout)))
        self._standard = kind == "standard"
        return self

    async def change(
        self,
        *,
        matcher: Matcher | None = None,
        subjects: str | Sequence[str] | None = None,
        rules: Rules | None = None,
        allow_delete: bool = False,
        timeout: float | None = None,
    ) -> Self:
        body = changeable(matcher, subjects, rules)
        if allow_delete:
            body["allow_delete"] = True
        self._described(await self._transport.call(Request("PATCH", self._path, body, timeout=timeout)))
        return self

    def _described(self, answer: Json) -> None:
        """Notes the rules in force, and logs the server's doubts about the matcher and the subjects."""
        self.rules = decode_rules(answer.get("rules", {}))
        for text in answer.get("warnings", ()):
            log.warning("durable %s: %s", self.name, text)

    async def delete(self, *, timeout: float | None = None) -> None:
        await self._transport.call(Request("DELETE", self._path, timeout=timeout))

    async def receive(
        self, limit: int = 1, *, wait: float = 20, lease: float | None = None, timeout: float | None = None
    ) -> list[AsyncDelivery]:
        body = given(max=limit, lease=duration(lease))
        return (await self._receive(body, wait, partial(AsyncDelivery, self), timeout))[0]

    async def settle(
        self,
        action: Action,
        deliveries: Iterable[Leased | str],
        *,
        delay: float | None = None,
        lease: float | None = None,
        reason: str | None = None,
        timeout: float | None = None,
    ) -> list[str]:
        listed, began = list(deliveries), time.monotonic()
        extended = {i: d for i, d in enumerate(listed) if action == "extend" and isinstance(d, Leased)}
        for d in extended.values():
            d._extending(d.lease if lease is None else lease)
        options = given(delay=duration(delay), lease=duration(lease), reason=reason)
        note_intent(listed, action, options)
        with settling(listed):
            results = await self._settle(action, listed, options, timeout)
        for i, d in extended.items():
            if results[i] == "OK" and lease is not None:
                d._extended(began + lease)
        return results

    async def consume(
        self,
        handler: Callable[[AsyncDelivery], Awaitable[object]],
        *,
        workers: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        wait: float = 2,
        max_time: float | None = None,
        limit: Limit | None = None,
        stop: asyncio.Event | None = None,
    ) -> None:
        """Is Durable.consume with tasks as workers. A cancellation stops it cleanly; a second one cancels handlers."""
        await self._consume(Options(handler, None, workers, prefetch, lease, wait, max_time, limit), stop)

    async def consume_batches(
        self,
        handler: Callable[[list[AsyncDelivery]], Awaitable[object]],
        *,
        size: int = 100,
        workers: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        wait: float = 2,
        max_time: float | None = None,
        limit: Limit | None = None,
        stop: asyncio.Event | None = None,
    ) -> None:
        await self._consume(Options(handler, size, workers, prefetch, lease, wait, max_time, limit), stop)

    async def _consume(self, options: Options, stop: asyncio.Event | None) -> None:
        host, new = self._transport.local().host, partial(AsyncDelivery, self)
        consumer = Consumer(host, self, new, options, stop.is_set if stop else bool, awaits=True)
        # The caller's task only waits, so a cancellation cannot interrupt a receive and lose its messages.
        running = asyncio.create_task(consumer.run(), name="perdure-receive")
        try:
            await asyncio.wait([running])
        except asyncio.CancelledError:
            consumer.end()
            try:
                await asyncio.wait([running])
            except asyncio.CancelledError:
                consumer.interrupt()
                await running
            running.result()
            raise
        running.result()

    async def _receive(
        self,
        body: Json,
        wait: float,
        new: Callable[[Json, float], D],
        timeout: float | None,
        give_up: Callable[[Error], bool] = lambda _: False,
    ) -> tuple[list[D], Json]:
        request = Request("POST", self._path + "/receive", body | {"wait": duration(wait)}, repeat="reads", wait=wait)
        request.timeout, request.slot, request.needs, request.give_up = timeout, "wait", "messages", give_up
        answer = await self._transport.call(request)
        return [new(m, answer["lease_ms"] / 1000) for m in answer["messages"]], answer

    async def _settle(
        self,
        action: Action,
        deliveries: Sequence[Leased | str],
        options: Json,
        timeout: float | None,
        give_up: Callable[[Error], bool] = lambda _: False,
    ) -> list[str]:
        if not deliveries:
            return []
        request = self._settlement(action, deliveries, options, timeout)
        request.give_up = give_up
        return await self._send_settlement(request, action, deliveries)

    def _settlement(
        self, action: Action, deliveries: Sequence[Leased | str], options: Json, timeout: float | None
    ) -> Request:
        body = options | {action: [receipt_of(d) for d in deliveries]}
        return Request("POST", self._path + "/settle", body, timeout=timeout, slot="settle", needs=action)

    async def _send_settlement(self, request: Request, action: Action, deliveries: Sequence[Leased | str]) -> list[str]:
        results: list[str] = (await self._transport.call(request))[action]
        if action == "extend":
            return results
        for delivery, result in zip(deliveries, results, strict=True):
            if isinstance(delivery, Leased) and result == "OK":
                delivery._settled(action)
        # If an attempt without an answer has settled a message, the server refuses the repeat.
        return ["OUTCOME_UNKNOWN" if request.doubtful and result != "OK" else result for result in results]

    async def _settle_one(self, action: Action, delivery: Leased, options: Json, timeout: float | None) -> None:
        note_intent([delivery], action, options)
        with settling([delivery]):
            await self._settle_joined(action, delivery, options, self._transport.limit(timeout))

    async def _settle_joined(self, action: Action, delivery: Leased, options: Json, timeout: float) -> None:
        began = time.monotonic()

        async def alone(doubtful: bool) -> str:
            request = self._settlement(action, [delivery], options, timeout)
            request.began, request.doubtful = began, doubtful
            return (await self._send_settlement(request, action, [delivery]))[0]

        async def send(group: Group) -> None:
            receipts = [item.decode() for item in group.items]
            request = self._settlement(action, receipts, options, timeout)
            request.began, request.withdrawn = began, group.broken
            try:
                group.answer = {action: await self._send_settlement(request, action, receipts)}
            finally:
                group.doubtful = request.doubtful

        if not self._transport.shares(timeout):
            result = await alone(False)
        else:
            lane = self._path, action, timeout, *options.items()
            group, index = await self._transport.local().joiner.join(lane, delivery.receipt.encode(), send)
            if group.answer:
                result = group.answer[action][index]
            elif group.error and len(group.items) == 1:
                raise group.error
            elif group.error and not is_refusal(group.error):  # a refusal may concern another receipt
                raise copy(group.error)
            else:
                result = await alone(group.doubtful)
        if result == "OUTCOME_UNKNOWN":
            raise unknown(f"{action} of message {delivery.id} may have failed; expect it again", retryable=False)
        if result != "OK":
            raise NotDoneError(result, f"{action} of message {delivery.id} was refused; stop working on it")
        if action != "extend":
            delivery._settled(action)

    async def _extend(self, delivery: Leased, lease: float | None, timeout: float | None) -> None:
        lease, began = max(delivery.lease, MIN_LEASE) if lease is None else lease, time.monotonic()
        delivery._extending(lease)
        await self._settle_one("extend", delivery, {"lease": duration(lease)}, timeout)
        delivery._extended(began + lease)

    async def _reply(self, delivery: Leased, message: Publishable, timeout: float | None) -> bool:
        body = {"receipt": delivery.receipt, "message": encode(message)}
        request = Request("POST", path(self.endpoint, "replies"), body, timeout=timeout, needs="confirmed")
        return bool((await self._transport.call(request))["confirmed"])
