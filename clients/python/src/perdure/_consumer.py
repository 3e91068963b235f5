"""The jobs behind consume: one receives, one settles, one keeps the leases, and the workers run the handler."""

import asyncio
import inspect
import math
import threading
import time
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from traceback import format_exception_only
from typing import Any, Protocol

from ._errors import Endurance, Error, is_refusal, log
from ._host import Bell, Host, Job, Task
from ._join import MAX_ITEMS
from ._lease import MAX_LEASE, MIN_LEASE, Action, Leased, Verdict, reason_of
from ._limit import POLL, Limit, Share
from ._message import Json, duration, given

MAX_PREFETCH = 10_000
TICK = 0.1  # how often the keeper looks at the leases
LINGER = 0.02  # while other messages wait, an acknowledgement waits so long for the next receive
NOT_AWAITED = "consume does not await its handler; use AsyncClient"
YIELDS = "a handler with yield never runs; give a function that returns"

ACK: Verdict = ("ack", None, None)
RELEASE: Verdict = ("release", None, None)
OVERDUE: Verdict = ("nack", None, "the handler has reached its time limit")  # it runs on, and may still succeed


class Source(Protocol):
    """What a consumer needs of its durable."""

    name: str
    _standard: bool

    async def _receive(
        self,
        body: Json,
        wait: float,
        new: Callable[[Json, float], Any],
        timeout: float | None,
        give_up: Callable[[Error], bool],
    ) -> tuple[list[Any], Json]: ...

    async def _settle(
        self,
        action: Action,
        deliveries: Sequence[Leased | str],
        options: Json,
        timeout: float | None,
        give_up: Callable[[Error], bool] = ...,
    ) -> list[str]: ...


@dataclass(frozen=True)
class Options:
    handler: Callable[[Any], object]
    size: int | None  # of a batch; None if the handler takes one message
    workers: int
    prefetch: int
    lease: float | None
    wait: float
    max_time: float | None
    limit: Limit | None

    def __post_init__(self) -> None:
        if not 1 <= self.workers <= MAX_ITEMS or self.wait <= 0:
            raise ValueError(f"give 1 to {MAX_ITEMS} workers, and a wait above 0")
        if not 0 <= self.prefetch <= MAX_PREFETCH:
            raise ValueError(f"give a prefetch of 0 to {MAX_PREFETCH}")
        if self.size is not None and not 1 <= self.size <= MAX_ITEMS:
            raise ValueError(f"give a size of 1 to {MAX_ITEMS}")
        if self.max_time is not None and self.max_time <= 0:
            raise ValueError("give a max_time above 0")
        if self.limit is not None and not isinstance(self.limit, Limit):
            raise TypeError("give a Limit as limit, such as Limit(10)")
        if inspect.isgeneratorfunction(self.handler) or inspect.isasyncgenfunction(self.handler):
            raise TypeError(YIELDS)


class Consumer:
    """A message waits, runs, and is then in the outbox until the server has its verdict. All that time it is held."""

    def __init__(
        self,
        host: Host,
        source: Source,
        new: Callable[[Json, float], Leased],
        options: Options,
        stopped: Callable[[], bool],
        awaits: bool,
    ) -> None:
        if not awaits and inspect.iscoroutinefunction(options.handler):
            raise TypeError(NOT_AWAITED)
        self._host, self._source, self._new, self._options = host, source, new, options
        self._stopped, self._awaits, self._size = stopped, awaits, options.size or 1
        self._receiver, self._settler, self._keeper = host.bell(), host.bell(), host.bell()
        self._workers: list[Task] = []
        self._lock = threading.Lock()  # guards all below; nobody awaits while holding it
        self._held: set[Leased] = set()
        self._waiting: deque[Leased] = deque()
        self._running: set[Leased] = set()
        self._outbox: defaultdict[Verdict, list[Leased]] = defaultdict(list)
        self._returning: set[Leased] = set()  # with another verdict than ack, in the outbox or in a request
        self._outbox_since = 0.0  # when it was last empty
        self._sending_since = math.inf  # the same time for the verdicts in the settler's request
        self._renew_at = math.inf  # no extension is due before
        self._busy = 0  # workers
        self._idle: list[Bell] = []  # of workers
        self._extending = False
        self._receiving = False
        self._ordered = source._standard
        self._ack_timeout = math.inf  # or the program's lease, if that is longer
        self._warned = False  # of such a lease
        self._ahead = options.prefetch  # less while the handlers are too slow for it
        self._ending = False  # no further handler begins
        self._drained = False  # no further verdict comes
        self._ended = False
        self._failure: BaseException | None = None
        self._share: Share | None = None  # of the limit, while run runs

    def end(self) -> None:
        with self._lock:
            self._ending = True
            self._give_back(len(self._waiting))
            self._wake_workers()
        self._receiver.ring()
        self._settler.ring()

    def interrupt(self) -> None:
        for worker in self._workers:
            worker.cancel()

    async def run(self) -> None:
        if not self._options.limit:
            return await self._run()
        ring = self._receiver.ring  # another thread may change the limit
        wake = partial(asyncio.get_running_loop().call_soon_threadsafe, ring) if self._awaits else ring
        self._share = Share(self._options.limit, wake)
        try:
            return await self._run()
        finally:
            self._share.leave()

    async def _run(self) -> None:
        keeper = settler = None
        try:
            keeper, settler = self._spawn("keep", self._keep), self._spawn("settle", self._settle)
            for _ in range(self._options.workers):
                self._workers.append(self._spawn("worker", self._work))
            await self._receive()
        except BaseException as e:  # noqa: BLE001 - raised below
            self._failure = self._failure or e
        self.end()
        if self._share:
            self._share.ask(0)  # leaves the line
        try:
            for worker in self._workers:
                await worker.join()
            self._drained = True
            self._settler.ring()
            if settler:
                await settler.join()
        finally:
            self._drained = self._ended = True
            self._settler.ring()
            self._keeper.ring()
        if keeper:
            await keeper.join()
        if self._failure:
            raise self._failure

    def _spawn(self, name: str, job: Callable[[], Job[None]]) -> Task:
        """Starts a job. If it dies, the whole call ends."""

        async def guarded() -> None:
            try:
                await job()
            except BaseException as e:  # noqa: BLE001 - run raises it
                self._failure = self._failure or e
                self.end()

        return self._host.spawn(f"perdure-{name}", guarded)

    def _stopping(self) -> bool:
        return self._ending or self._stopped()

    # Receiving

    def _free_workers(self) -> int:
        return (1 if self._ordered else self._options.workers) - self._busy

    def _room(self) -> int:
        """Returns how many messages to ask for. With a prefetch, it waits until half of that is free."""
        if self._ordered:  # the durable hands out nothing while one of its messages is leased
            return 0 if self._busy or self._waiting else self._options.workers * self._size + self._ahead
        room = self._free_workers() * self._size + self._ahead - len(self._waiting) - len(self._returning)
        return room if 2 * room >= self._ahead else 0

    async def _receive(self) -> None:
        endurance, failed, o = Endurance(), False, self._options
        while not self._stopping():
            with self._lock:
                room, wait = min(self._room(), MAX_ITEMS), o.wait
                if self._share:
                    room, wait = self._share.ask(room), self._share.patience(o.wait)
                self._receiving = room > 0
                # After a failure the acknowledgements go alone, because they may have caused it.
                # They also go alone if handlers wait for them, because a receive can take long.
                # The same holds if other consumers may wait for their places.
                alone = failed or (self._waiting and self._behind()) or (self._share and wait)
                acks = self._take(ACK) if room and not alone else []
                if self._outbox:
                    self._settler.ring()
            if not room:
                # In the line of a limit, it may hold nothing. Then no other job looks for the stop.
                await self._receiver.wait(TICK if self._share else None)
                continue
            body = given(max=room, lease=duration(o.lease), ack=[d.receipt for d in acks] or None)
            give_up = partial(self._gives_up, bool(acks))
            try:
                deliveries, answer = await self._source._receive(body, wait, self._new, None, give_up)
            except BaseException as e:
                with self._lock:
                    self._answered([])
                    self._post(ACK, acks)
                    self._settler.ring()
                if not isinstance(e, Error):
                    raise
                if not self._stopping():
                    failed = True
                    await self._host.sleep(endurance.failed(f"receive from {self._source.name}", e))
                continue
            endurance.succeeded()
            failed = False
            pauses = self._accept(deliveries, answer)
            self._conclude("ack", acks, answer.get("ack", []))
            if pauses:
                await self._receiver.wait(POLL)

    def _gives_up(self, has_acks: bool, _: Error) -> bool:
        return has_acks or self._stopping()

    def _answered(self, deliveries: list[Leased]) -> bool:
        return self._share is not None and self._share.answered(len(self._held) + len(deliveries), not deliveries)

    def _accept(self, deliveries: list[Leased], answer: Json) -> bool:
        """Reports whether the receiver must pause."""
        with self._lock:
            self._receiving, pauses = False, self._answered(deliveries)
            if not deliveries:
                return pauses
            self._ordered = answer.get("ordered", self._source._standard)
            self._ack_timeout = answer.get("ack_timeout_ms", math.inf) / 1000
            if (lease := self._options.lease) and lease > self._ack_timeout:
                if not self._warned:
                    text = "the lease of %g s is longer than the ack_timeout of %s, %g s; handlers get the longer time"
                    log.warning(text, lease, self._source.name, self._ack_timeout)
                self._ack_timeout, self._warned = lease, True
            self._renew_at = min(self._renew_at, deliveries[0]._renew)
            for d in deliveries:
                d._limit = d._received + self._ack_timeout
            if not self._held:
                self._keeper.ring()
            self._held.update(deliveries)
            self._waiting.extend(deliveries)
            if self._stopping():
                self._give_back(len(self._waiting))
            self._wake_workers()
            return False

    def _drop(self, deliveries: list[Leased]) -> None:
        """Forgets messages, which frees their places of the limit."""
        self._held.difference_update(deliveries)
        if self._share and deliveries:
            self._share.holds(len(self._held))

    def _keep_to_limit(self) -> None:
        if self._share and self._waiting and self._share.exceeded():
            self._give_back(len(self._waiting))

    def _give_back(self, count: int) -> None:
        """Releases the first waiting messages."""
        if count:
            self._post(RELEASE, [self._waiting.popleft() for _ in range(count)])
            self._settler.ring()
            self._receiver.ring()

    # Working

    def _wake_workers(self) -> None:
        for _ in range(len(self._idle) if self._ending else min(len(self._idle), len(self._waiting))):
            self._idle.pop().ring()

    def _behind(self) -> bool:
        """Reports whether an extension or a verdict needs the event loop first. The next handler may block it."""
        if not self._awaits:
            return False
        now, since = time.monotonic(), min(self._sending_since, self._outbox_since if self._outbox else math.inf)
        return self._extending or now >= min(self._renew_at, since + TICK)

    async def _work(self) -> None:
        bell, breathed = self._host.bell(), time.monotonic()
        while True:
            if self._stopping():
                self.end()
                return
            with self._lock:
                batch = [] if self._behind() else self._begin()
                if not batch and not self._ending:
                    self._idle.append(bell)
            if not batch:
                if not self._ending:
                    await bell.wait()
                continue
            began, failure = time.monotonic(), None
            try:
                await self._handle(batch)
            except BaseException as e:  # also SystemExit, which would silently end a thread
                if self._awaits and _interrupts(e):
                    self._finish(batch, "the handler was interrupted", 0)
                    raise
                log.exception("the handler has failed on message %d of %s", batch[0].id, self._source.name)
                failure = reason_of("".join(format_exception_only(e)).strip())
            now = time.monotonic()
            self._finish(batch, failure, now - began)
            if self._awaits and now - breathed > LINGER:  # a handler that never suspends would starve the loop
                await self._host.sleep(0)
                breathed = now

    def _begin(self) -> list[Leased]:
        """Takes the messages for one call of the handler."""
        batch: list[Leased] = []
        now = time.monotonic()
        self._keep_to_limit()
        while self._waiting and len(batch) < self._size and self._free_workers() > 0:
            d = self._waiting[0]
            if now >= d._expires:
                self._give_back(1)
                continue
            if d._state != "held" or now >= min(d._ends, d._limit):
                log.warning("the lease of message %d of %s has ended before its handler began", d.id, self._source.name)
                self._give_back(len(self._waiting) if self._ordered else 1)
                continue
            # A message that has failed comes alone, so that it fails no others again.
            if batch and (d.failed_deliveries or batch[0].failed_deliveries):
                break
            if self._options.max_time:
                d._limit = min(d._limit, now + self._options.max_time)
            batch.append(self._waiting.popleft())
        if batch:
            self._busy += 1
            self._running.update(batch)
        return batch

    async def _handle(self, batch: list[Leased]) -> None:
        result = self._options.handler(list(batch) if self._options.size else batch[0])
        if result is None:
            return
        if inspect.isawaitable(result):
            if not self._awaits:
                if inspect.iscoroutine(result):
                    result.close()
                raise TypeError(NOT_AWAITED)
            result = await result
        if inspect.isgenerator(result) or inspect.isasyncgen(result):
            raise TypeError(YIELDS)

    def _finish(self, batch: list[Leased], failure: str | None, took: float) -> None:
        # A handler that has seen a loss may have given up. Otherwise it has done its work, and the server decides.
        gave_up = any(d._loss.seen for d in batch)
        with self._lock:
            self._busy -= 1
            self._running.difference_update(batch)
            returns = False  # a message comes again
            for d in batch:
                if d.settled or (d._state == "overdue" and not d._intent and (gave_up or failure is not None)):
                    self._drop([d])
                    returns |= d._given_back
                    continue
                if d._intent:
                    verdict = d._intent
                elif failure is not None:
                    verdict = ("nack", duration(min(0.1 * 2 ** min(d.failed_deliveries, 9), 30)), failure)
                else:
                    verdict = RELEASE if gave_up else ACK
                self._post(verdict, [d])
                returns |= verdict != ACK
            if returns and self._ordered:  # the durable decides which comes next
                self._give_back(len(self._waiting))
            if (patience := self._patience()) < math.inf:
                pace = self._options.workers * len(batch) / max(took, 1e-6)
                self._ahead = min(self._options.prefetch, int(patience * pace / 2))
            else:  # the durable may have lost its ack_timeout
                self._ahead = self._options.prefetch
            if not self._receiving and self._room():
                self._receiver.ring()  # it takes the acknowledgements along
            elif self._outbox:
                self._settler.ring()

    # Settling

    def _post(self, verdict: Verdict, deliveries: list[Leased]) -> None:
        if not deliveries:
            return
        if not self._outbox:
            self._outbox_since = time.monotonic()
        self._outbox[verdict] += deliveries
        if verdict not in (ACK, OVERDUE):  # an overdue message still has its worker
            self._returning.update(deliveries)

    def _take(self, verdict: Verdict) -> list[Leased]:
        deliveries = self._outbox.pop(verdict, [])
        self._post(verdict, deliveries[MAX_ITEMS:])
        return deliveries[:MAX_ITEMS]

    async def _settle(self) -> None:
        endurance = Endurance()
        await self._settler.wait()
        while self._outbox or not self._drained:
            with self._lock:
                self._sending_since = math.inf
                self._wake_workers()
            if not self._outbox:
                await self._settler.wait()
                continue
            if self._waiting and list(self._outbox) == [ACK]:
                await self._host.sleep(LINGER)
            with self._lock:
                # A failure goes before the release of the messages behind it.
                verdict = min(self._outbox, key=lambda v: v[0] == "release", default=ACK)
                self._sending_since = self._outbox_since if self._outbox else math.inf
                deliveries, last = self._take(verdict), self._drained
            action, delay, reason = verdict
            doing = f"{action} of {len(deliveries)} messages of {self._source.name}"
            try:
                receipts, options = [d.receipt for d in deliveries], given(delay=delay, reason=reason)
                results = await self._source._settle(action, receipts, options, None)
            except Error as e:
                if last and not is_refusal(e):  # the call ends, and no server answers
                    log.warning("%s: %s; all that are not settled come again", doing, e)
                    return
                try:
                    pause = endurance.failed(doing, e)
                except Error:
                    results = [e.reason] * len(deliveries)
                else:
                    with self._lock:
                        self._post(verdict, deliveries)
                    await self._host.sleep(pause)
                    continue
            endurance.succeeded()
            if verdict is not OVERDUE:
                self._conclude(action, deliveries, results)

    def _conclude(self, action: Action, deliveries: list[Leased], results: list[str]) -> None:
        with self._lock:
            self._drop(deliveries)
            if action != "ack":
                self._returning.difference_update(deliveries)
                self._receiver.ring()
        for d, result in zip(deliveries, results, strict=True):
            if result == "OK":
                d._settled(action)
            else:
                log.warning("%s of message %d of %s: %s; it may run again", action, d.id, self._source.name, result)

    # Keeping the leases

    def _patience(self) -> float:
        """Returns how long a message may wait for a worker. Its ack_timeout runs meanwhile."""
        return min(self._ack_timeout / 10, self._options.max_time or math.inf)

    async def _keep(self) -> None:
        extension = None
        while not self._ended:
            await self._keeper.wait(TICK if self._held else None)
            if self._stopping():
                self.end()
            with self._lock:
                due = self._review(time.monotonic())
                if not due:
                    self._wake_workers()
            if due:
                # The request can take long, and the clocks run meanwhile.
                self._extending = True
                extension = self._spawn("extend", partial(self._extend, due))
        if extension:
            await extension.join()

    def _review(self, now: float) -> list[Leased]:
        """Notes the leases that have ended, and returns those to extend."""
        self._keep_to_limit()
        # A durable may wait for the holder of an expired message before it deletes it, or makes it a dead letter.
        if any(now >= d._expires for d in self._waiting):
            self._waiting = deque(sorted(self._waiting, key=lambda d: now < d._expires))
            self._give_back(sum(now >= d._expires for d in self._waiting))
        if self._free_workers() <= 0 and (stale := sum(now - d._received > self._patience() for d in self._waiting)):
            self._ahead = 0
            self._give_back(len(self._waiting) if self._ordered else stale)
        kept, overdue = [], []
        for d in self._held:
            if d.settled or d._state in ("gone", "overdue"):
                continue
            limit = max(d._limit, d._asked)
            if now >= limit and d in self._running:
                d._state = "overdue"
                self._lose(d, "has reached its time limit")
                overdue.append(d)
                continue
            if now >= d._ends and d._state == "held":
                d._state = "doubted"
                self._lose(d, "may have lost its lease")
            # Leases stay whole up to the limit. A server sees a crash only in the silent second half of a lease.
            if now < limit:
                kept.append(d)
        if overdue:
            self._post(OVERDUE, overdue)
            self._settler.ring()
            self._give_back(len(self._waiting) if self._ordered else 0)
        self._renew_at = min((d._renew for d in kept), default=math.inf)
        if self._extending or now < self._renew_at:
            return []
        return [d for d in kept if now >= d._renew - d.lease / 6]

    def _lose(self, d: Leased, how: str) -> None:
        if d in self._running:
            d._loss.set()
            log.warning("message %d of %s %s, and another worker may get it", d.id, self._source.name, how)

    async def _extend(self, due: list[Leased]) -> None:
        now = time.monotonic()
        groups: defaultdict[float, list[Leased]] = defaultdict(list)
        for d in due:
            groups[min(max(d.lease, math.ceil(d._asked - now), MIN_LEASE), MAX_LEASE)].append(d)
        try:
            for lease, group in groups.items():
                for at in range(0, len(group), MAX_ITEMS):
                    await self._extend_by(lease, group[at : at + MAX_ITEMS])
        finally:
            with self._lock:
                self._extending = False
                # Handlers get a turn, even if the request was so slow that the next one is due.
                self._renew_at = max(min((d._renew for d in self._held), default=math.inf), time.monotonic() + TICK)
                self._wake_workers()

    async def _extend_by(self, lease: float, deliveries: list[Leased]) -> None:
        began, usual, suspended = time.monotonic(), deliveries[0].lease, False
        try:
            # The short timeout leaves time to ask another server before the leases end.
            timeout = min(max(usual * 2 / 3, 3), 30)
            results = await self._source._settle("extend", deliveries, {"lease": duration(lease)}, timeout, _suspends)
        except Error as e:
            log.warning("extend the leases of %s: %s", self._source.name, e)
            results, suspended = ["OUTCOME_UNKNOWN"] * len(deliveries), _suspends(e)
        with self._lock:
            for d, result in zip(deliveries, results, strict=True):
                if result == "OK":
                    d._ends, d._renew = began + lease, began + min(lease, usual) / 3
                    if d._state == "doubted" and time.monotonic() < d._ends:
                        d._state = "held"
                        d._loss.clear()
                elif result == "OUTCOME_UNKNOWN" or d._settling:
                    d._renew = time.monotonic() + min(usual / 10, 1)
                    if suspended and d._state == "held":  # its lease stands still
                        d._ends = max(d._ends, time.monotonic() + usual)
                elif not d.settled and d._state != "overdue":
                    d._state = "gone"
                    self._lose(d, f"has lost its lease ({result})")


def _suspends(e: BaseException | None) -> bool:
    return isinstance(e, Error) and (e.reason == "SUSPENDED" or _suspends(e.__cause__))


def _interrupts(e: BaseException) -> bool:
    """Reports whether an exception is meant for the task of a handler. The handler may await a cancelled one."""
    if isinstance(e, asyncio.CancelledError):
        task = asyncio.current_task()
        return task is not None and task.cancelling() > 0
    return not isinstance(e, Exception)
