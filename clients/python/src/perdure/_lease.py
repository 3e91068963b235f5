"""What both kinds of delivery know of their message and its lease."""

import math
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime
from typing import Literal, Protocol, TypeAlias

from ._message import Json, Received

Action: TypeAlias = Literal["ack", "nack", "release", "extend", "reject"]
Verdict: TypeAlias = tuple[Action, str | None, str | None]  # with the delay and the reason of its request

MIN_LEASE = 1.0  # that a request may ask for; a durable's ack_timeout can be shorter
MAX_LEASE = 12 * 3600.0
MAX_REASON = 1024  # a dead letter keeps no more


class Loss(Protocol):
    """The event Delivery.lost."""

    seen: bool  # the program has found it set

    def set(self) -> None: ...

    def clear(self) -> None: ...


class Leased(Received):
    def __init__(self, endpoint: str, json: Json, lease: float, loss: Loss) -> None:
        super().__init__(json)
        self.id = int(json["id"])
        self.stamp = datetime.fromisoformat(json["stamp"])
        self.receipt: str = json["receipt"]  # lets any client settle the message
        self.delivery_count: int = json["delivery_count"]  # above 0 if it may have been delivered before
        self.failed_deliveries: int = json["failed_deliveries"]
        self.is_request: bool = json.get("request", False)  # its sender waits for a reply
        self.lease = lease
        self.settled = False
        self._endpoint, self._loss = endpoint, loss
        self._given_back = False  # by a nack or a release, so it comes again
        self._settling = False  # the program waits for the answer to its settlement
        self._intent: Verdict | None = None  # how the program has last tried to settle the message
        # Times of the steady clock:
        self._received = time.monotonic()
        self._ends = self._received + lease  # of the lease, as far as the client knows
        self._expires: float = self._received + json.get("expires_ms", math.inf) / 1000  # no handler begins then
        self._renew = self._received + lease / 3  # consume extends the lease then
        self._asked = 0.0  # the end that the program has asked for
        self._limit = math.inf  # consume fails the delivery then, or at _asked if that is later
        # "doubted" is by the client's clock alone, and an extension can take it back.
        self._state: Literal["held", "doubted", "gone", "overdue"] = "held"

    def _extending(self, lease: float) -> None:
        """Notes a wish of the program before its request, so that no extension of consume cuts it short."""
        now = time.monotonic()
        self._asked, self._renew = now + lease, min(self._renew, now + lease / 3)

    def _extended(self, until: float) -> None:
        """Notes that the server has granted that wish. So the message is not lost, whatever the client presumed."""
        self._ends = until
        if self._state != "held" and time.monotonic() < until:
            self._state = "held"
            self._loss.clear()

    def _settled(self, action: Action) -> None:
        self.settled, self._given_back = True, action in ("nack", "release")


@contextmanager
def settling(deliveries: Iterable[Leased | str]) -> Iterator[None]:
    """Surrounds a settlement by the program. It ends the leases before its answer comes, and that is no loss."""
    leased = [d for d in deliveries if isinstance(d, Leased)]
    for d in leased:
        d._settling = True
    try:
        yield
    finally:
        for d in leased:
            d._settling = False


def note_intent(deliveries: Iterable[Leased | str], action: Action, options: Json) -> None:
    """Notes that the program begins a settlement. If that fails, consume repeats it, and sends no other verdict."""
    if action == "extend":
        return
    reason = reason_of(str(options["reason"])) if "reason" in options else None
    for d in deliveries:
        if isinstance(d, Leased):
            d._intent = action, options.get("delay"), reason


def reason_of(text: str) -> str:
    return text[:MAX_REASON].encode(errors="replace").decode()


def receipt_of(delivery: Leased | str) -> str:
    return delivery if isinstance(delivery, str) else delivery.receipt
