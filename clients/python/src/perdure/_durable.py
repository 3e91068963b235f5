"""Standard and shared durables, and the messages that they deliver."""

import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from typing import Literal, Self, TypeAlias

from ._consumer import Consumer
from ._errors import NotDoneError, unknown
from ._message import Json, Received, Sendable, duration, encode, given, moment
from ._transport import MAX_TIMEOUT, Request, Transport, path

Action: TypeAlias = Literal["ack", "nack", "release", "extend", "reject"]
Kind: TypeAlias = Literal["standard", "shared"]
Matcher: TypeAlias = str | Mapping[str, object]
Start: TypeAlias = Literal["new", "earliest"] | int | datetime

MIN_LEASE = 1.0  # that a request may ask for; a durable's ack_timeout can be shorter


class Delivery(Received):
    """A message under a lease. Settle it before the lease ends, or the durable delivers it again."""

    def __init__(self, durable: "Durable", json: Json, lease: float) -> None:
        super().__init__(json)
        self.id = int(json["id"])
        self.stamp = datetime.fromisoformat(json["stamp"])
        self.receipt: str = json["receipt"]  # lets any client settle the message
        self.delivery_count: int = json["delivery_count"]  # above 0 if it may have been delivered before
        self.failed_deliveries: int = json["failed_deliveries"]
        self.is_request: bool = json.get("request", False)  # its sender waits for a reply
        self.lease = lease
        self.settled = False
        self.lost = threading.Event()  # consume sets it if it could not extend the lease
        self._durable = durable
        self._expires = time.monotonic() + lease

    def ack(self) -> None:
        self._settle("ack")

    def nack(self, delay: float | None = None, reason: str | None = None) -> None:
        """Gives the message back as a failed delivery. If it becomes a dead letter, that has the reason."""
        self._settle("nack", delay=delay, reason=reason)

    def release(self) -> None:
        """Gives the message back without a failure."""
        self._settle("release")

    def reject(self, reason: str | None = None) -> None:
        """Gives the message up as a dead letter. A durable without the rule dead_letter deletes it."""
        self._settle("reject", reason=reason)

    def extend(self, lease: float | None = None) -> None:
        """Begins the lease again."""
        self._settle("extend", lease=max(self.lease, MIN_LEASE) if lease is None else lease)

    def reply(self, message: Sendable) -> None:
        """Answers a request. Acknowledge it afterwards."""
        body = {"receipt": self.receipt, "message": encode(message)}
        self._durable._transport.call(Request("POST", path(self._durable.endpoint, "replies"), body))

    def _settle(
        self, action: Action, delay: float | None = None, lease: float | None = None, reason: str | None = None
    ) -> None:
        [result] = self._durable.settle(action, [self], delay=delay, lease=lease, reason=reason)
        if result == "OUTCOME_UNKNOWN":
            raise unknown(f"{action} of message {self.id} may have failed; expect it again", retryable=False)
        if result != "OK":
            raise NotDoneError(result, f"{action} of message {self.id} was refused; stop working on it")


def receipt_of(delivery: Delivery | str) -> str:
    return delivery if isinstance(delivery, str) else delivery.receipt


def describe(kind: Kind, matcher: Matcher | None, subjects: str | Sequence[str] | None, start: Start) -> Json:
    """Returns the body of a request that creates a durable."""
    body = given(
        kind=kind,
        matcher=dict(matcher) if isinstance(matcher, Mapping) else matcher,
        subjects=subjects if subjects is None or isinstance(subjects, str) else list(subjects),
    )
    body["from"] = moment(start) if isinstance(start, datetime) else str(start)
    return body


class Durable:
    """A standard or shared durable. The handle has no state on any server."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self._transport = transport
        self._path = path(endpoint, "durables", name)

    def create(
        self,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        subjects: str | Sequence[str] | None = None,
        start: Start = "new",
    ) -> Self:
        """Creates the durable unless it exists. Several workers need a shared one.

        subjects are patterns, such as "orders.*.new" or "orders.>". A message must match one of them, and the matcher.
        """
        self._transport.call(Request("PUT", self._path, describe(kind, matcher, subjects, start)))
        return self

    def delete(self) -> None:
        """Deletes the durable with its messages."""
        self._transport.call(Request("DELETE", self._path))

    def receive(self, limit: int = 1, *, wait: float = 20, lease: float | None = None) -> list[Delivery]:
        """Waits for a message, and returns up to limit of them. The list is empty if none has come.

        The default lease is the durable's ack_timeout, or else 30 s. The messages of a lost answer return after it.
        """
        return self._receive(limit, wait, lease, threading.Event())

    def settle(
        self,
        action: Action,
        deliveries: Iterable[Delivery | str],
        *,
        delay: float | None = None,
        lease: float | None = None,
        reason: str | None = None,
    ) -> list[str]:
        """Settles up to 1,000 deliveries or receipts. Returns "OK" or an error reason for each."""
        return self._settle(
            action, list(deliveries), given(delay=duration(delay), lease=duration(lease), reason=reason)
        )

    def consume(
        self,
        handler: Callable[[Delivery], object],
        *,
        workers: int = 1,
        lease: float | None = None,
        wait: float = 2,
        stop: threading.Event | None = None,
    ) -> None:
        """Calls handler for each message, in up to workers threads, until stop is set or Ctrl-C is pressed.

        It extends the lease while the handler runs. Unless the handler has settled the message, it acknowledges
        it after a return, and gives it back after an exception or if Delivery.lost is set. The logger "perdure"
        reports all failures. Only a permanent error, such as NO_SUCH_DURABLE, ends the call.

        Before it returns, it lets the handlers finish, and also its last receive, which takes up to wait.
        After Ctrl-C it then raises KeyboardInterrupt.
        """
        Consumer(self, handler, workers, lease, wait, stop or threading.Event()).run()

    def _receive(self, limit: int, wait: float, lease: float | None, stop: threading.Event) -> list[Delivery]:
        body = given(max=limit, wait=duration(wait), lease=duration(lease))
        request = Request("POST", self._path + "/receive", body, repeat="reads", wait=wait, stop=stop)
        answer = self._transport.call(request)
        return [Delivery(self, m, answer["lease_ms"] / 1000) for m in answer["messages"]]

    def _settle(
        self, action: Action, deliveries: list[Delivery | str], options: Json, timeout: float = MAX_TIMEOUT
    ) -> list[str]:
        if not deliveries:
            return []
        body = options | {action: [receipt_of(d) for d in deliveries]}
        request = Request("POST", self._path + "/settle", body, timeout=timeout)
        results: list[str] = self._transport.call(request)[action]
        if action == "extend":
            return results
        for delivery, result in zip(deliveries, results, strict=True):
            if isinstance(delivery, Delivery) and result == "OK":
                delivery.settled = True
        # If an attempt without an answer has settled a message, the server refuses the repeat.
        return ["OUTCOME_UNKNOWN" if request.doubtful and result != "OK" else result for result in results]
