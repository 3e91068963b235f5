"""The client, with the calls that need no durable."""

import ssl
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Self

from ._durable import Delivery, Durable, Kind, Matcher, Start, describe, receipt_of
from ._map import Map
from ._message import Json, Received, Sendable, duration, encode, given
from ._transport import Request, Transport, path, route


@dataclass(frozen=True)
class Published:
    ids: list[int]
    interested: bool  # a durable wants the messages; otherwise the store has dropped them
    duplicate: bool  # an earlier request with the same idempotency key has stored them


@dataclass(frozen=True)
class Transacted:
    ids: dict[str, list[int]]  # by endpoint
    duplicate: bool


class Client:
    """Talks to the servers of one realm. Threads may share a client. All durations are in seconds.

    addresses are URLs of servers or load balancers: a list, or a text with commas between. The client uses one until
    it fails. After a temporary failure it repeats a call, but begins no attempt later than timeout after the first.

    token may be a function, which the client calls for each request. tls has the authority and a client certificate.

    With auto_keys, each change has an idempotency key, so that the client can repeat it if the answer is lost.
    """

    def __init__(
        self,
        addresses: str | Sequence[str],
        *,
        user: str | None = None,
        password: str = "",
        token: str | Callable[[], str] | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        auto_keys: bool = True,
    ) -> None:
        if user is not None and token is not None:
            raise ValueError("give a user or a token, not both")
        self._transport = Transport(addresses, token if user is None else (user, password), tls, timeout, auto_keys)

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def durable(self, endpoint: str, name: str) -> Durable:
        """Returns a handle, without asking a server."""
        return Durable(self._transport, endpoint, name)

    def map(self, endpoint: str, name: str) -> Map:
        """Returns a handle, without asking a server."""
        return Map(self._transport, endpoint, name)

    def publish(
        self,
        endpoint: str,
        *messages: Sendable,
        idempotency_key: str | None = None,
        delay: float | None = None,
        if_last: int | None = None,
    ) -> Published:
        """Stores up to 1,000 messages, all or none. With if_last, the store's newest message must have that id.

        Give an idempotency_key that your program finds again after a restart, such as the number of an order.
        """
        last = None if if_last is None else str(if_last)
        body = given(messages=[encode(m) for m in messages], delay=duration(delay), if_last=last)
        return self._publish(path(endpoint, "messages"), body, idempotency_key)

    def publish_to(
        self, subject: str, *messages: Sendable, idempotency_key: str | None = None, delay: float | None = None
    ) -> Published:
        """Is publish to the endpoint that has a subject, such as "orders.eu.new". Each message gets that subject."""
        body = given(messages=[encode(m) for m in messages], delay=duration(delay))
        return self._publish(route("subjects", subject, "messages"), body, idempotency_key)

    def subscribe_to(
        self,
        subjects: str | Sequence[str],
        name: str,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        start: Start = "new",
    ) -> Durable:
        """Is Durable.create at the endpoint that has all subjects of these patterns, such as "orders.*.new"."""
        request = Request("PUT", route("durables", name), describe(kind, matcher, subjects, start))
        return self.durable(self._transport.call(request)["endpoint"], name)

    def _publish(self, to: str, body: Json, idempotency_key: str | None) -> Published:
        answer = self._transport.change(Request("POST", to, body), idempotency_key)
        return Published([int(i) for i in answer["ids"]], answer["interested"], answer["duplicate"])

    def transact(
        self,
        *,
        publish: Mapping[str, Sendable | Sequence[Sendable]] | None = None,
        ack: Iterable[Delivery | str] = (),
        expect_last: Mapping[str, int] | None = None,
        idempotency_key: str | None = None,
    ) -> Transacted:
        """Publishes to endpoints and acknowledges deliveries in one step. After CONFLICT, nothing was done."""
        batches = {e: [m] if isinstance(m, Sendable) else m for e, m in (publish or {}).items()}
        acked = list(ack)
        body = given(
            publish=[{"endpoint": e, "messages": [encode(m) for m in ms]} for e, ms in batches.items() if ms] or None,
            ack=[receipt_of(d) for d in acked] or None,
            expect_last=[{"endpoint": e, "id": str(last)} for e, last in (expect_last or {}).items()] or None,
        )
        answer = self._transport.change(Request("POST", "/v1/transactions", body), idempotency_key)
        for delivery in acked:
            if isinstance(delivery, Delivery):
                delivery.settled = True
        ids = (int(i) for i in answer["ids"])
        return Transacted({e: list(islice(ids, len(ms))) for e, ms in batches.items()}, answer["duplicate"])

    def request(self, endpoint: str, message: Sendable, *, wait: float = 30) -> Received:
        """Publishes a message, and waits for the first Delivery.reply. Without one, the outcome is unknown."""
        body, query = {"message": encode(message)}, {"timeout": duration(wait)}
        request = Request("POST", path(endpoint, "requests"), body, query, repeat="unsafe", wait=wait)
        return Received(self._transport.call(request)["message"])
