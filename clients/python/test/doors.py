"""Lets one test run against both clients: looped gives an AsyncClient with the blocking calls of Client."""

import asyncio
import inspect
import threading
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

from perdure import AsyncClient, AsyncDelivery, AsyncDurable, AsyncMap

loop = asyncio.new_event_loop()
threading.Thread(target=loop.run_forever, daemon=True).start()


def wait(work: Awaitable[Any]) -> Any:
    async def job() -> Any:
        return await work

    return asyncio.run_coroutine_threadsafe(job(), loop).result()


def wrap(value: Any) -> Any:
    if isinstance(value, list):
        return [wrap(element) for element in value]
    if isinstance(value, asyncio.Event):
        return Event(value)
    if inspect.isasyncgen(value):
        return iterate(value)
    return Blocking(value) if isinstance(value, AsyncDelivery | AsyncDurable | AsyncMap) else value


def unwrap(value: Any) -> Any:
    if isinstance(value, list):
        return [unwrap(element) for element in value]
    if isinstance(value, dict):
        return {name: unwrap(member) for name, member in value.items()}
    return value.inner if isinstance(value, Blocking) else value


def iterate(source: AsyncGenerator[Any, None]) -> Iterator[Any]:
    async def step() -> Any:
        return await anext(source, None)

    try:
        while (element := wait(step())) is not None:
            yield element
    finally:
        wait(source.aclose())


class Event:
    def __init__(self, inner: asyncio.Event) -> None:
        self.inner, self.is_set = inner, inner.is_set

    def wait(self, timeout: float | None = None) -> bool:
        try:
            return wait(asyncio.wait_for(self.inner.wait(), timeout))
        except TimeoutError:
            return False


class Blocking:
    def __init__(self, inner: Any) -> None:
        self.inner = inner

    def __getattr__(self, name: str) -> Any:
        member = getattr(self.inner, name)
        if not inspect.ismethod(member):
            return wrap(member)

        def call(*args: Any, **options: Any) -> Any:
            if name.startswith("consume"):
                return consume(member, *args, **options)
            result = member(*unwrap(list(args)), **unwrap(options))
            return wrap(wait(result) if inspect.isawaitable(result) else result)

        return call


def consume(call: Callable[..., Awaitable[None]], handler: Callable[[Any], object], **options: Any) -> None:
    """Runs each handler in a thread. consume only asks whether stop is set, so a test may give its own kind."""
    with ThreadPoolExecutor(options.get("workers", 1)) as threads:
        wait(call(lambda work: loop.run_in_executor(threads, handler, wrap(work)), **options))


@contextmanager
def _closing(client: AsyncClient) -> Iterator[Any]:
    try:
        yield Blocking(client)
    finally:
        wait(client.close())


def looped(addresses: str | list[str], **options: Any) -> Any:
    return _closing(AsyncClient(addresses, **options))
