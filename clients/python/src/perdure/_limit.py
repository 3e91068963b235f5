"""A limit on held messages that can change, and that consumers can share."""

import threading
from collections.abc import Callable

POLL = 0.1  # an idle consumer that may not keep a place asks again after this time
SHARED_WAIT = 1.0  # bounds a receive that keeps a place, because the limit may fall while others need that place


class Limit:
    """Bounds the messages that consumers hold together, in handlers and prefetched. Give it to consume.

    Any thread may set messages at any time. Below what they hold, the consumers give their prefetched messages back,
    and receive none until enough handlers have finished. 0 pauses them.
    """

    def __init__(self, messages: int) -> None:
        self._lock = threading.Lock()  # guards the lists, and the counts of the shares
        self._shares: list[Share] = []
        self._line: list[Share] = []  # they wait for a place, and get one in this order
        self.messages = messages

    @property
    def messages(self) -> int:
        return self._messages

    @messages.setter
    def messages(self, messages: int) -> None:
        if not isinstance(messages, int) or messages < 0:
            raise ValueError("give a limit of 0 or more messages")
        with self._lock:
            self._messages = messages
            self._wake()

    def _free(self) -> int:
        return self._messages - sum(share.held + share.asked for share in self._shares)

    def _wake(self) -> None:
        if self._line and self._free() > 0:
            self._line[0].wake()


class Share:
    """The places of one consumer. A receive takes its places before it is sent, so no answer passes the limit."""

    def __init__(self, limit: Limit, wake: Callable[[], object]) -> None:
        self._limit, self.wake = limit, wake
        self.held = self.asked = 0
        self.waits = False  # the receive may wait at the server
        self._idle = False  # the last answer was empty
        with limit._lock:
            limit._shares.append(self)

    def ask(self, wanted: int) -> int:
        """Returns how many messages the next receive may ask for. After 0, wake says when to ask again."""
        limit = self._limit
        with limit._lock:
            free, line = limit._free(), limit._line
            if self not in line:
                line.append(self)
            if wanted and (free <= 0 or line[0] is not self):
                return 0
            line.remove(self)
            self.asked = max(min(wanted, free, 1 if self._idle else wanted), 0)
            # A waiting receive keeps its place, so it must leave one for each other consumer.
            self.waits = self._idle and self.asked > 0 and free >= sum(not share.waits for share in limit._shares)
            limit._wake()
            return self.asked

    def patience(self, wait: float) -> float:
        """Returns how long the receive of the last ask may wait at the server."""
        if not self.waits:
            return 0
        return min(wait, SHARED_WAIT) if len(self._limit._shares) > 1 else wait

    def answered(self, held: int, empty: bool) -> bool:
        """Ends a receive. Reports whether the consumer must pause before the next one."""
        with self._limit._lock:
            pauses = empty and self._idle and not self.waits
            self.held, self.asked, self.waits, self._idle = held, 0, False, empty
            self._limit._wake()
            return pauses

    def holds(self, held: int) -> None:
        with self._limit._lock:
            self.held = held
            self._limit._wake()

    def exceeded(self) -> bool:
        with self._limit._lock:
            return self._limit._free() < 0

    def leave(self) -> None:
        with self._limit._lock:
            self._limit._shares.remove(self)
            self._limit._wake()
