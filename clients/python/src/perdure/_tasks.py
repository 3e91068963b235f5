"""The host for asyncio, on aiohttp. Only AsyncClient imports it."""

import asyncio
import socket
import ssl
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, suppress
from contextvars import ContextVar
from http.client import HTTPResponse
from typing import Any, cast

import aiohttp
from aiohttp.abc import ResolveResult
from yarl import URL

from ._errors import Error
from ._host import MAX_IDLE_TIME, MAX_SILENCE, STOP_POLL, Answer, Attempt, Job, Server
from ._sites import SURVEY_TIMEOUT, Sites

NETWORK_FAILURES = (OSError, aiohttp.ClientError, aiohttp.http.HttpProcessingError, ValueError)

_connected = ContextVar("connected", default=False)  # the attempt of this task may have reached its server


class Bell:
    """Each joined call waits for one, and an asyncio.Event would cost it several times as much."""

    __slots__ = ("_loop", "_rung", "_waiter")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop, self._rung = loop, False
        self._waiter: asyncio.Future[None] | None = None

    def ring(self) -> None:
        self._rung = True
        self._wake()

    async def wait(self, timeout: float | None = None) -> bool:
        if not self._rung:
            self._waiter = self._loop.create_future()
            timer = None if timeout is None else self._loop.call_later(timeout, self._wake)
            try:
                await self._waiter
            finally:
                if timer:
                    timer.cancel()
        rung, self._rung = self._rung, False
        return rung

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)


class Task:
    def __init__(self, task: asyncio.Task[None]) -> None:
        self._task = task

    async def join(self) -> None:
        await asyncio.wait([self._task])

    def cancel(self) -> None:
        self._task.cancel()


class Resolver(aiohttp.ThreadedResolver):
    """Begins with another address of a name in each turn."""

    def __init__(self, turn: int) -> None:
        super().__init__()
        self._turn = turn

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        found = await super().resolve(host, port, family)
        first = self._turn % max(len(found), 1)
        return found[first:] + found[:first]


class Connector(aiohttp.TCPConnector):
    async def connect(self, *args: Any, **options: Any) -> aiohttp.connector.Connection:
        connection = await super().connect(*args, **options)
        _connected.set(True)
        return connection


class Pool:
    """The connections to one server. aiohttp cannot close only the idle ones, so a failure retires the whole pool."""

    def __init__(self, server: Server, tls: Callable[[], ssl.SSLContext], turn: int) -> None:
        self._server = server
        self._users = 0
        self._retired = False
        connector = Connector(
            limit=0,
            keepalive_timeout=MAX_IDLE_TIME,
            resolver=Resolver(turn),
            use_dns_cache=False,
            ssl=tls() if server.url.scheme == "https" else True,
        )
        self._session = aiohttp.ClientSession(
            connector=connector, cookie_jar=aiohttp.DummyCookieJar(), middlewares=[self._once]
        )

    async def open(self, attempt: Attempt, cleanup: AsyncExitStack) -> aiohttp.ClientResponse:
        self._users += 1
        cleanup.push_async_callback(self._leave)
        server, proxy = self._server, self._server.proxy
        response = await self._session.request(
            attempt.method,
            URL(f"{URL(f'{server.url.scheme}://{server.url.netloc}')}{attempt.target}", encoded=True),
            data=attempt.body,
            headers=attempt.headers | (server.proxy_headers if server.url.scheme == "http" else {}),
            allow_redirects=False,
            proxy=proxy and f"http://{proxy.netloc.rpartition('@')[2]}",
            proxy_headers=server.proxy_headers or None,
            timeout=aiohttp.ClientTimeout(connect=attempt.connecting, ceil_threshold=float("inf")),
        )
        cleanup.callback(response.release if response.status == 200 else response.close)
        return response

    async def retire(self) -> None:
        self._retired = True
        if not self._users:
            await self._session.close()

    async def _leave(self) -> None:
        self._users -= 1
        if self._retired:
            await self.retire()

    async def _once(self, request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType) -> aiohttp.ClientResponse:
        """Keeps aiohttp from repeating a PUT or a DELETE by itself, which would hide that an answer was lost."""
        try:
            return await send(request)
        except NETWORK_FAILURES as e:
            raise _failure(self._server, e) from e


def _failure(server: Server, e: Exception) -> Error:
    return server.unanswered(e) if _connected.get() else server.unreached(e)


async def _close_at_stop(response: aiohttp.ClientResponse, stopped: Callable[[], bool]) -> None:
    while not stopped():
        await asyncio.sleep(STOP_POLL)
    response.close()


class Head:
    """What Sites reads of an answer."""

    def __init__(self, response: aiohttp.ClientResponse) -> None:
        self.status, self.getheader = response.status, response.headers.get


class Tasks:
    def __init__(self, servers: Sequence[Server], tls: Callable[[], ssl.SSLContext], sites: Sites) -> None:
        self._servers, self._tls, self._sites = servers, tls, sites
        self._loop = asyncio.get_running_loop()
        self._pools: dict[int, Pool] = {}
        self._turns = [0] * len(servers)
        self._tasks: set[asyncio.Task[None]] = set()  # the loop keeps only weak references

    def bell(self) -> Bell:
        return Bell(self._loop)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def spawn(self, name: str, job: Callable[[], Job[None]]) -> Task:
        return Task(self._start(job(), name))

    async def shield(self, job: Job[None]) -> None:
        await asyncio.shield(self._start(job, "perdure-join"))

    async def send(self, attempt: Attempt) -> Answer:
        server = attempt.server
        _connected.set(False)
        if server not in self._pools:
            self._pools[server] = Pool(self._servers[server], self._tls, self._turns[server])
        try:
            async with AsyncExitStack() as cleanup, asyncio.timeout(attempt.patience) as limit:
                self._follow_promotion(server, cleanup, lambda: limit.reschedule(0))
                response = await self._pools[server].open(attempt, cleanup)
                self._sites.note(server, cast("HTTPResponse", Head(response)))
                if not attempt.stream or response.status != 200:
                    return Answer(response.status, await response.read())
                return Answer(200, lines=self._lines(attempt, response, cleanup.pop_all()))
        except NETWORK_FAILURES as e:
            raise _failure(self._servers[server], e) from e

    async def avoid(self, server: int) -> None:
        if pool := self._pools.pop(server, None):
            self._turns[server] += 1
            await pool.retire()

    async def close(self) -> None:
        while self._pools:
            await self._pools.popitem()[1].retire()

    def _start(self, job: Job[None], name: str) -> asyncio.Task[None]:
        task = self._loop.create_task(job, name=name)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)
        return task

    def _follow_promotion(self, server: int, cleanup: AsyncExitStack, abort: Callable[[], object]) -> None:
        """Until the cleanup, calls abort if the server turns out to lack a promotion."""
        if not self._sites.possible():
            return

        timer: asyncio.TimerHandle

        def check() -> None:
            nonlocal timer
            self._sites.use()
            if self._sites.choose(server) == server:
                timer = self._loop.call_later(SURVEY_TIMEOUT, check)
            else:
                with suppress(RuntimeError):  # the time limit has passed, or a stream has outlived it
                    abort()

        timer = self._loop.call_later(SURVEY_TIMEOUT, check)
        cleanup.callback(lambda: timer.cancel())  # noqa: PLW0108 - the timer changes

    async def _lines(
        self, attempt: Attempt, response: aiohttp.ClientResponse, cleanup: AsyncExitStack
    ) -> AsyncGenerator[str, None]:
        async with cleanup:
            cleanup.callback(response.close)
            self._follow_promotion(attempt.server, cleanup, response.close)
            if attempt.stopped:
                cleanup.callback(self._start(_close_at_stop(response, attempt.stopped), "perdure-stop").cancel)
            pending = bytearray()  # the readline of aiohttp refuses long lines
            with suppress(*NETWORK_FAILURES):
                while chunk := await asyncio.wait_for(response.content.readany(), MAX_SILENCE):
                    pending += chunk
                    if b"\n" in chunk:
                        *lines, pending = pending.split(b"\n")
                        for line in lines:
                            yield line.decode().rstrip("\r")
