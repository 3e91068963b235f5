"""Maps: a value for each key."""

import json
import time
from collections.abc import Generator, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, Self

from ._errors import NotDoneError, from_json
from ._message import Json, Message, Received, encode, given
from ._transport import Request, Transport, path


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
    position: str | None = None  # a later watch can continue from here, and then gets only the changes


class Map:
    """A map. You can also read and watch a last-value durable through it."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self._transport = transport

    def create(self) -> Self:
        """Creates the map unless it exists. The first put does that, too; reads fail until then."""
        self._transport.call(Request("PUT", path(self.endpoint, "durables", self.name), {"kind": "map"}))
        return self

    def get(self, key: str) -> Entry | None:
        try:
            return Entry(self._transport.call(Request("GET", self._path("keys", key), repeat="reads")))
        except NotDoneError as e:
            if e.reason == "NOT_FOUND":
                return None
            raise

    def put(
        self,
        key: str,
        value: str | bytes,
        *,
        if_version: str | None = None,
        if_absent: bool = False,
        ttl: float | None = None,
    ) -> str:
        """Sets a key, and returns its new version. A condition that does not hold gives CONFLICT."""
        headers = _conditions(if_version, if_absent)
        request = Request("PUT", self._path("keys", key), encode(Message(value, ttl=ttl)), headers=headers)
        return str(self._transport.change(request, None)["version"])

    def delete(self, key: str, *, if_version: str | None = None) -> None:
        """Deletes a key if it exists."""
        self._transport.change(Request("DELETE", self._path("keys", key), headers=_conditions(if_version)), None)

    def entries(self, prefix: str = "") -> Iterator[Entry]:
        """Yields the entries in the order of their keys. It reads pages, and each page shows its own moment."""
        query = given(prefix=prefix or None)
        while True:
            page = self._transport.call(Request("GET", self._path("keys"), query=query, repeat="reads"))
            yield from (Entry(entry) for entry in page["entries"])
            if "next" not in page:
                return
            query["from"] = page["next"]

    def watch(self, prefix: str = "", *, position: str | None = None) -> Generator[Change, None, None]:
        """Yields the present values, and then the changes. If a server fails, it continues at another one."""
        while True:
            query = given(prefix=prefix or None, after=position)
            for event in _events(
                self._transport.lines(Request("GET", self._path("watch"), None, query, repeat="reads"))
            ):
                kind, data = event["event"], json.loads(event["data"])
                if kind == "error" and not (error := from_json(data["error"])).retryable:
                    raise error
                if kind in ("reset", "put", "delete", "ready"):
                    position = event.get("id", position) or None  # that of a reset is empty
                    yield Change(kind, data.get("key", ""), Entry(data) if kind == "put" else None, position)
            time.sleep(0.2)

    def _path(self, *names: str) -> str:
        return path(self.endpoint, "maps", self.name, *names)


def _conditions(version: str | None, absent: bool = False) -> dict[str, str]:
    return given(**{"If-Match": None if version is None else f'"{version}"', "If-None-Match": "*" if absent else None})


def _events(lines: Iterable[str]) -> Iterator[Json]:
    """Parses server-sent events, whose data has one line."""
    event: Json = {}
    for line in lines:
        name, _, value = line.partition(":")
        event[name] = value.removeprefix(" ")
        if not line:
            if "data" in event:
                yield event
            event = {}
