"""The threads behind Durable.consume: one receives, one extends leases, and the workers run the handler."""

from __future__ import annotations

import inspect
import logging
import threading
import time
from collections.abc import Callable
from queue import SimpleQueue
from traceback import format_exception_only
from typing import TYPE_CHECKING

from ._errors import Error
from ._message import duration, given

if TYPE_CHECKING:
    from ._durable import Delivery, Durable

MAX_WORKERS = 1000  # one request receives or extends at most so many messages
MAX_REASON = 1024  # a dead letter keeps no more
NOT_AWAITED = "consume does not await its handler; call asyncio.run in a plain function"

log = logging.getLogger("perdure")


class Consumer:
    def __init__(
        self,
        durable: Durable,
        handler: Callable[[Delivery], object],
        workers: int,
        lease: float | None,
        wait: float,
        stop: threading.Event,
    ) -> None:
        if not 1 <= workers <= MAX_WORKERS or wait <= 0:
            raise ValueError(f"give 1 to {MAX_WORKERS} workers, and a wait above 0")
        if inspect.iscoroutinefunction(handler):
            raise TypeError(NOT_AWAITED)
        self._durable, self._handler, self._workers = durable, handler, workers
        self._lease, self._wait, self._stop = lease, wait, stop
        self._granted = 0.0  # the lease of the last message
        self._keeper = threading.Thread(target=self._keep_leases, name="perdure-extend", daemon=True)
        self._changed = threading.Condition()  # guards _held
        self._held: set[Delivery] = set()  # one for each busy worker
        self._queue: SimpleQueue[Delivery | None] = SimpleQueue()
        self._done = threading.Event()
        self._failure: Exception | None = None

    def run(self) -> None:
        # The caller's thread only waits, so Ctrl-C cannot interrupt a receive and lose its messages.
        supervisor = threading.Thread(target=self._supervise, name="perdure-receive")
        try:
            supervisor.start()
            self._done.wait()
        except BaseException:
            self._stop.set()
            if supervisor.is_alive():
                self._done.wait()
            raise
        if self._failure:
            raise self._failure

    def _supervise(self) -> None:
        workers = []
        try:
            for _ in range(self._workers):
                worker = threading.Thread(target=self._work, name="perdure-worker")
                worker.start()
                workers.append(worker)
            while free := self._await_free_workers():
                self._receive(free)
        except Exception as e:  # noqa: BLE001 - run raises it
            self._failure = e
        for _ in workers:
            self._queue.put(None)
        for worker in workers:
            worker.join()
        self._done.set()

    def _await_free_workers(self) -> int:
        with self._changed:
            self._changed.wait_for(lambda: len(self._held) < self._workers)
            return 0 if self._stop.is_set() else self._workers - len(self._held)

    def _receive(self, free: int) -> None:
        try:
            deliveries = self._durable._receive(free, self._wait, self._lease, self._stop)
            if self._stop.is_set():
                self._durable.settle("release", deliveries)
                return
        except Error as e:
            if not e.retryable:
                raise
            log.warning("receive from %s: %s", self._durable.name, e)
            return
        with self._changed:
            self._held.update(deliveries)
        for delivery in deliveries:
            self._granted = delivery.lease
            self._queue.put(delivery)
        if deliveries and self._keeper.ident is None:
            self._keeper.start()

    def _work(self) -> None:
        while delivery := self._queue.get():
            try:
                self._handle(delivery)
            except Error as e:
                log.warning("settle message %d of %s: %s", delivery.id, self._durable.name, e)
            finally:
                with self._changed:
                    self._held.remove(delivery)
                    self._changed.notify()

    def _handle(self, delivery: Delivery) -> None:
        try:
            if inspect.isawaitable(self._handler(delivery)):
                raise TypeError(NOT_AWAITED)
        except BaseException as e:  # also SystemExit, which would silently end the worker
            log.exception("the handler has failed on message %d of %s", delivery.id, self._durable.name)
            if not delivery.settled:
                reason = "".join(format_exception_only(e)).strip()[:MAX_REASON].encode(errors="replace").decode()
                delivery.nack(min(0.1 * 2 ** min(delivery.failed_deliveries, 9), 30), reason)
        else:
            if not delivery.settled:
                # A handler that has seen the loss may have left its work unfinished.
                delivery._settle("release" if delivery.lost.is_set() else "ack")

    def _keep_leases(self) -> None:
        while not self._done.wait(self._granted / 3):
            with self._changed:
                held = [d for d in self._held if not d.settled]
            began = time.monotonic()
            try:
                # The short timeout leaves time to ask another server before the leases end.
                options, timeout = given(lease=duration(self._lease)), max(self._granted * 2 / 3, 3)
                results = self._durable._settle("extend", [*held], options, timeout)
            except Error as e:
                log.warning("extend the leases of %s: %s", self._durable.name, e)
                results = [""] * len(held)
            for delivery, result in zip(held, results, strict=True):
                if result == "OK":
                    delivery._expires = began + delivery.lease
                elif not delivery.settled and (result or time.monotonic() >= delivery._expires):
                    delivery.lost.set()
