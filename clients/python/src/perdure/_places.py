"""Bounds the requests in flight, and so the open files, without letting one store take the places of the others."""

import threading
from collections import OrderedDict
from collections.abc import Hashable, Sequence
from functools import lru_cache
from typing import NamedTuple

from ._host import Bell, Host


class Target(NamedTuple):
    """What a client knows of the store of a request. Requests that share more traits more likely share a store."""

    traits: tuple[Hashable, ...]
    least: int = 0  # steps that stay free. Countless unlike subjects may lead to one store, so they leave one


def unnamed(kind: str, words: Sequence[str]) -> Target:
    """Returns the target of a subject or a transaction, which names no single endpoint."""
    return Target((kind, *((kind, len(words), i, word) for i, word in enumerate(words))), 1)


@lru_cache(256)
def target_of(path: str) -> Target:
    kind, name, *rest = path.removeprefix("/v1/").removeprefix("~/").split("/", 3)
    if kind != "endpoints":
        return unnamed(kind, name.split("."))
    # The workers of a full store still need its maps and replies, so each route counts by itself.
    route = name, "messages" if rest[0] == "publishes" else rest[0]
    return Target((route, path) if rest[0] == "durables" else (route,))


class Places:
    """Each doubling of a target's requests must leave one more step of places free. So newcomers find a place."""

    def __init__(self, host: Host, size: int, step: int) -> None:
        self._host, self._free, self._step = host, size, step
        self._lock = threading.Lock()
        self._taken: dict[Hashable, int] = {}  # by trait
        self._queues: dict[Hashable, OrderedDict[Bell, Target]] = {}

    async def take(self, target: Target, timeout: float) -> bool:
        with self._lock:
            if self._try(target):
                return True
            # Those who wait for the same requests share a queue. So a burst to many subjects needs few queues.
            name = target.least, len(target.traits), *(trait for trait in target.traits if trait in self._taken)
            bell, queue = self._host.bell(), self._queues.setdefault(name, OrderedDict())
            queue[bell] = target
        try:
            await bell.wait(timeout)
        except BaseException:
            if self._leave(name, queue, bell):
                self.give(target)
            raise
        return self._leave(name, queue, bell)

    def give(self, target: Target) -> None:
        with self._lock:
            self._free += 1
            for trait in target.traits:
                if count := self._taken.pop(trait) - 1:
                    self._taken[trait] = count
            if self._queues:
                self._admit()

    def _try(self, target: Target) -> bool:
        taken, traits, steps = self._taken, target.traits, 0
        for trait in traits:
            steps += taken.get(trait, 0).bit_length()
        if self._free <= self._step * max(steps / len(traits), target.least):
            return False
        self._free -= 1
        for trait in traits:
            taken[trait] = taken.get(trait, 0) + 1
        return True

    def _admit(self) -> None:
        for name, queue in list(self._queues.items()):
            waiting = len(queue)
            while queue and self._try(next(iter(queue.values()))):
                queue.popitem(last=False)[0].ring()
            if len(queue) < waiting:  # the other queues come first next time
                del self._queues[name]
                if queue:
                    self._queues[name] = queue

    def _leave(self, name: Hashable, queue: OrderedDict[Bell, Target], bell: Bell) -> bool:
        """Ends a wait, and reports whether it has got a place."""
        with self._lock:
            if queue.pop(bell, None) is None:
                return True
            if not queue:
                del self._queues[name]
            return False
