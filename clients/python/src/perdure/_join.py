"""Joins concurrent calls into one request."""

import threading
import time
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass, field

from ._errors import Error, unknown
from ._host import Bell, Host
from ._message import Json

MAX_ITEMS = 1000  # of one request
MAX_ITEM = 32 << 10  # bytes; a larger message gains nothing from company
MAX_BYTES = 512 << 10  # half of the largest batch of a store
MAX_DELAY = 0.1  # a group waits so long for the request before it
SLOW_COMMIT = 0.01  # if even the fastest request of a lane takes so long, it mostly waits for a network or a disk
OVERLAPPING = 4  # so many requests then share that time
MIN_TIMEOUT = 1.0  # a call with less cannot spare that time


class WithdrawnError(Exception):
    """A request makes no further attempt, because one of its callers has left."""


@dataclass(eq=False, slots=True)
class Member:
    item: bytes
    bell: Bell
    index: int = -1  # in the request


@dataclass(eq=False)
class Group:
    """The calls of one request. Afterwards it has an answer or an error. With neither, each call goes alone."""

    go: Bell
    members: list[Member] = field(default_factory=list)  # those whose callers still wait
    size: int = 0
    ended: bool = False
    items: list[bytes] = field(default_factory=list)  # what was sent
    doubtful: bool = False  # an attempt has got no answer
    answer: Json | None = None
    error: Error | None = None

    def broken(self) -> bool:
        """Reports whether the request has an item whose caller has left."""
        return len(self.members) < len(self.items)


@dataclass(eq=False)
class Lane:
    requests: int = 0  # in flight, about to be, or with callers that have not yet taken their result
    open: Group | None = None
    fastest: float | None = None  # seconds, of its requests that have got an answer

    def overlap(self) -> float | None:
        """Returns how long a group waits if commits are slow. More requests would harm a server that is overloaded."""
        if self.fastest is None or self.fastest < SLOW_COMMIT:
            return None
        return min(self.fastest / OVERLAPPING, MAX_DELAY)

    def answered(self, took: float) -> None:
        self.fastest = took if self.fastest is None else min(self.fastest, took)


class Joiner:
    """A call goes at once if its lane is empty. Calls that come meanwhile form a group, which goes next.

    That group also waits until the callers before it have woken, because they often call again at once.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._lock = threading.Lock()
        self._lanes: dict[Hashable, Lane] = {}

    async def join(self, name: Hashable, item: bytes, send: Callable[[Group], Awaitable[None]]) -> tuple[Group, int]:
        """Returns the group of an item, and its place there. send is the same for all calls of a lane."""
        member = Member(item, self._host.bell())
        with self._lock:
            lane = self._lanes.get(name)
            group = lane.open if lane else None
            alone = lane is None
            if lane is None:
                lane = self._lanes[name] = Lane()
            if group and (len(group.members) >= MAX_ITEMS or group.size + len(item) > MAX_BYTES):
                group.go.ring()
                group = None
            leads = group is None
            if group is None:
                group = Group(self._host.bell())
                lane.requests += 1
                lane.open = None if alone else group
            group.members.append(member)
            group.size += len(item)
        try:
            if alone:
                await self._fly(name, lane, group, send, wait=False)
            elif leads:
                await self._host.shield(self._fly(name, lane, group, send, wait=True))
            else:
                await member.bell.wait()
        finally:
            with self._lock:
                group.members.remove(member)
                self._leave(name, lane, group)
        return group, member.index

    def _leave(self, name: Hashable, lane: Lane, group: Group) -> None:
        """Lets the next group go if this one is over. The lock is held."""
        if group.members or not group.ended:
            return
        lane.requests -= 1
        if lane.open:
            lane.open.go.ring()
        if not lane.requests and self._lanes.get(name) is lane:
            del self._lanes[name]

    async def _fly(
        self, name: Hashable, lane: Lane, group: Group, send: Callable[[Group], Awaitable[None]], wait: bool
    ) -> None:
        try:
            overlap = lane.overlap()
            late = wait and not await group.go.wait(overlap or MAX_DELAY)
            stuck = late and overlap is None
            with self._lock:
                if stuck and self._lanes.get(name) is lane:  # later calls need not wait for that request, too
                    del self._lanes[name]
                if lane.open is group:
                    lane.open = None
                for member in group.members:
                    member.index = len(group.items)
                    group.items.append(member.item)
            if group.items:
                began = time.monotonic()
                await send(group)
                lane.answered(time.monotonic() - began)
        except WithdrawnError:
            pass
        except Error as e:
            group.error = e
        except BaseException:
            if group.items:
                group.error = unknown("another caller was interrupted in the request of this call")
            raise
        finally:
            with self._lock:
                group.ended = True
                if lane.open is group:
                    lane.open = None
                for member in group.members:
                    member.bell.ring()
                self._leave(name, lane, group)
