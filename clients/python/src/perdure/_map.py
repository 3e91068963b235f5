"""Maps: a value for each key. _blocking has their form for threads."""

import asyncio
import json
from collections.abc import AsyncGenerator, AsyncIterable, Callable
from contextlib import aclosing
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal, Self

from ._errors import Endurance, Error, NotDoneError, from_json
from ._message import OMITTED, Json, Message, Omitted, Received, encode, given
from ._paths import path
from ._transport import Request, Transport


class Entry(Received):
    """The value of a key."""

    def __init__(self, json: Json) -> None:
        super().__init__(json)
        self.version: str = json["version"]  # the ETag; unlike the revision, it does not recur after a restore
        self.revision = int(json["revision"])
        self.stamp = datetime.fromisoformat(json["stamp"])


@dataclass(frozen=True)
class Change:
    """An event of Map.watch. After "reset", forget your copy: a "put" of each present value follows, then "ready"."""

    kind: Literal["reset", "put", "delete", "ready"]
    key: str = ""
    entry: Entry | None = None  # of a put
    position: str | None = None  # a later watch can continue from here, and then gets only what came after it


class AsyncMap:
    """Is Map for asyncio."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self._transport = transport

    async def create(self, *, timeout: float | None = None) -> Self:
        to = path(self.endpoint, "durables", self.name)
        await self._transport.call(Request("PUT", to, {"kind": "map"}, timeout=timeout))
        return self

    async def get(self, key: str, *, timeout: float | None = None) -> Entry | None:
        request = Request("GET", self._path("keys", key), repeat="reads", timeout=timeout, needs="version")
        try:
            return Entry(await self._transport.call(request))
        except NotDoneError as e:
            if e.reason == "NOT_FOUND":
                return None
            raise

    async def put(
        self,
        key: str,
        value: str | bytes | dict[str, Any],
        *,
        if_version: str | Omitted | None = OMITTED,
        if_absent: bool = False,
        ttl: float | None = None,
        timeout: float | None = None,
    ) -> str:
        body, headers = encode(Message(value, ttl=ttl)), _conditions(if_version, if_absent)
        request = Request("PUT", self._path("keys", key), body, headers=headers, timeout=timeout, needs="version")
        return str((await self._transport.change(request, None))["version"])

    async def delete(
        self, key: str, *, if_version: str | Omitted | None = OMITTED, timeout: float | None = None
    ) -> None:
        request = Request("DELETE", self._path("keys", key), headers=_conditions(if_version), timeout=timeout)
        await self._transport.change(request, None)

    async def entries(self, prefix: str = "", *, timeout: float | None = None) -> AsyncGenerator[Entry, None]:
        query = given(prefix=prefix or None)
        while True:
            request = Request("GET", self._path("keys"), query=query, repeat="reads", timeout=timeout, needs="entries")
            page = await self._transport.call(request)
            for entry in page["entries"]:
                yield Entry(entry)
            if "next" not in page:
                return
            query["from"] = page["next"]

    def watch(
        self, prefix: str = "", *, position: str | None = None, stop: asyncio.Event | None = None
    ) -> AsyncGenerator[Change, None]:
        return self._watch(prefix, position, stop.is_set if stop else None)

    async def _watch(
        self, prefix: str, position: str | None, stopped: Callable[[], bool] | None
    ) -> AsyncGenerator[Change, None]:
        def ending() -> bool:
            return stopped is not None and stopped()

        endurance = Endurance()
        while not ending():
            query, pause = given(prefix=prefix or None, after=position), 0.2
            request = Request("GET", self._path("watch"), None, query, repeat="reads", stopped=stopped)
            request.give_up = lambda _: ending()
            try:
                lines = await self._transport.lines(request)
                async with aclosing(lines), aclosing(_events(lines)) as events:
                    async for event in events:
                        if ending():
                            return
                        kind, data = event["event"], json.loads(event["data"])
                        if kind == "error" and data["error"]["reason"] == "UNAUTHENTICATED":
                            endurance.succeeded()  # the server had accepted the token, and the next one may be fresh
                            break
                        if kind == "error":
                            raise from_json(data["error"])
                        if kind in ("reset", "put", "delete", "ready"):
                            endurance.succeeded()
                            position = event.get("id", position) or None  # that of a reset is empty
                            yield Change(kind, data.get("key", ""), Entry(data) if kind == "put" else None, position)
            except Error as e:
                if ending():
                    return
                pause = endurance.failed(f"watch {self.name}", e)
            if not ending():
                await self._transport.local().host.sleep(pause)

    def _path(self, *names: str) -> str:
        return path(self.endpoint, "maps", self.name, *names)


def _conditions(version: str | Omitted | None, absent: bool = False) -> dict[str, str]:
    headers = {}
    if version is None or absent:
        headers["If-None-Match"] = "*"
    if version is not None and version is not OMITTED:
        headers["If-Match"] = f'"{version}"'
    return headers


async def _events(lines: AsyncIterable[str]) -> AsyncGenerator[Json, None]:
    """Parses server-sent events, whose data has one line."""
    event: Json = {}
    async for line in lines:
        name, _, value = line.partition(":")
        event[name] = value.removeprefix(" ")
        if not line:
            if "event" in event and "data" in event:
                yield event
            event = {}
