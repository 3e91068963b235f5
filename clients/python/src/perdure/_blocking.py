"""The classes for threads. Each call runs the coroutine of the class for asyncio, on a host that blocks."""

import ssl
import threading
from collections.abc import AsyncGenerator, Callable, Generator, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Any, Self, TypeVar

from ._client import Calls, Transacted, program
from ._consumer import Consumer, Options
from ._durable import AsyncDurable, Kind, Matcher, Start
from ._host import run
from ._lease import Action, Leased
from ._limit import Limit
from ._map import AsyncMap, Change, Entry
from ._message import OMITTED, Json, Omitted, Publishable, Received, Sendable, duration, given
from ._publish import Published
from ._rules import Rules
from ._threads import Threads
from ._transport import Transport

T = TypeVar("T")


class _Loss(threading.Event):
    seen = False

    def is_set(self) -> bool:
        lost = super().is_set()
        self.seen |= lost
        return lost

    def wait(self, timeout: float | None = None) -> bool:
        lost = super().wait(timeout)
        self.seen |= lost
        return lost


class Delivery(Leased):
    """A message under a lease. Settle it before the lease ends, or the durable delivers it again."""

    def __init__(self, durable: AsyncDurable, json: Json, lease: float) -> None:
        loss = _Loss()
        super().__init__(durable.endpoint, json, lease, loss)
        self.lost: threading.Event = loss  # consume sets it while the lease may be lost, and at the time limit
        self._durable = durable

    def ack(self, *, timeout: float | None = None) -> None:
        run(self._durable._settle_one("ack", self, {}, timeout))

    def nack(self, delay: float | None = None, reason: str | None = None, *, timeout: float | None = None) -> None:
        """Gives the message back as a failed delivery. If it becomes a dead letter, that has the reason."""
        run(self._durable._settle_one("nack", self, given(delay=duration(delay), reason=reason), timeout))

    def release(self, *, timeout: float | None = None) -> None:
        """Gives the message back without a failure."""
        run(self._durable._settle_one("release", self, {}, timeout))

    def reject(self, reason: str | None = None, *, timeout: float | None = None) -> None:
        """Gives the message up as a dead letter. A durable without the rule dead_letter deletes it."""
        run(self._durable._settle_one("reject", self, given(reason=reason), timeout))

    def extend(self, lease: float | None = None, *, timeout: float | None = None) -> None:
        """Begins the lease again. That also gives a handler time beyond ack_timeout and max_time."""
        run(self._durable._extend(self, lease, timeout))

    def reply(self, message: Publishable, *, timeout: float | None = None) -> bool:
        """Answers a request. Acknowledge it afterwards.

        Reports whether the caller's client has confirmed the reply. False means that this client is gone.
        A client also confirms a reply that comes too late, and drops it. For a caller over HTTP, its server confirms.
        """
        return run(self._durable._reply(self, message, timeout))


class Durable:
    """A standard or shared durable. The handle has no state on any server."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self._calls = AsyncDurable(transport, endpoint, name)

    @property
    def rules(self) -> Rules:
        """The rules in force, as of the last create or change."""
        return self._calls.rules

    def create(
        self,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        subjects: str | Sequence[str] | None = None,
        rules: Rules | None = None,
        start: Start = "new",
        timeout: float | None = None,
    ) -> Self:
        """Creates the durable unless it exists. Several workers need a shared one.

        subjects are patterns, such as "orders.*.new" or "orders.>". A message must match one of them, and the matcher.
        rules lie over those of the endpoint's template. If the durable exists with other subjects or rules, the call
        fails with MATCHER_MISMATCH or RULES_MISMATCH.
        """
        run(self._calls.create(kind, matcher=matcher, subjects=subjects, rules=rules, start=start, timeout=timeout))
        return self

    def change(
        self,
        *,
        matcher: Matcher | None = None,
        subjects: str | Sequence[str] | None = None,
        rules: Rules | None = None,
        allow_delete: bool = False,
        timeout: float | None = None,
    ) -> Self:
        """Changes a durable that a program has created. Its backlog stays, and its consumers continue.

        matcher and subjects together replace the earlier ones, for later messages. To add a pattern, give all of them.
        rules replace those that a program has given before. If they may delete waiting messages, the call fails with
        WOULD_DELETE, unless allow_delete is true.
        """
        change = self._calls.change
        run(change(matcher=matcher, subjects=subjects, rules=rules, allow_delete=allow_delete, timeout=timeout))
        return self

    def delete(self, *, timeout: float | None = None) -> None:
        """Deletes the durable with its messages. It fails with ALREADY_SUBSCRIBED while a worker holds some of them."""
        run(self._calls.delete(timeout=timeout))

    def receive(
        self, limit: int = 1, *, wait: float = 20, lease: float | None = None, timeout: float | None = None
    ) -> list[Delivery]:
        """Waits for a message, and returns up to limit of them. The list is empty if none has come.

        The default lease is the durable's ack_timeout, or else 30 s. The messages of a lost answer return after it.
        """
        body = given(max=limit, lease=duration(lease))
        return run(self._calls._receive(body, wait, partial(Delivery, self._calls), timeout))[0]

    def settle(
        self,
        action: Action,
        deliveries: Iterable[Delivery | str],
        *,
        delay: float | None = None,
        lease: float | None = None,
        reason: str | None = None,
        timeout: float | None = None,
    ) -> list[str]:
        """Settles up to 1,000 deliveries or receipts. Returns "OK" or an error reason for each."""
        return run(self._calls.settle(action, deliveries, delay=delay, lease=lease, reason=reason, timeout=timeout))

    def consume(
        self,
        handler: Callable[[Delivery], object],
        *,
        workers: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        wait: float = 2,
        max_time: float | None = None,
        limit: Limit | None = None,
        stop: threading.Event | None = None,
    ) -> None:
        """Calls handler for each message, in up to workers threads, until stop is set or Ctrl-C is pressed.

        Up to prefetch further messages wait for a worker. The handlers of a standard durable run one after the other.
        A limit bounds all these messages together. It can change meanwhile, and other consumers can share it.

        It extends the lease while the handler runs, and fails the delivery after max_time or the durable's ack_timeout.
        A longer lease takes the place of ack_timeout. If a settlement by the handler has failed, it repeats that.
        Without one, it acknowledges the message after a return, and gives it back after an exception.
        It also gives it back if the handler has found Delivery.lost set. The logger "perdure" reports all failures.
        Only a refusal by Perdure itself, such as NO_SUCH_DURABLE, ends the call.

        Before it returns, it lets the handlers finish, and also its last receive, which takes up to wait.
        After Ctrl-C it then raises KeyboardInterrupt.
        """
        self._consume(Options(handler, None, workers, prefetch, lease, wait, max_time, limit), stop)

    def consume_batches(
        self,
        handler: Callable[[list[Delivery]], object],
        *,
        size: int = 100,
        workers: int = 1,
        prefetch: int = 0,
        lease: float | None = None,
        wait: float = 2,
        max_time: float | None = None,
        limit: Limit | None = None,
        stop: threading.Event | None = None,
    ) -> None:
        """Is consume with a handler for up to size messages. It does not wait for a batch to fill.

        An exception fails each message that the handler has not settled. A message that has failed comes alone.
        """
        self._consume(Options(handler, size, workers, prefetch, lease, wait, max_time, limit), stop)

    def _consume(self, options: Options, stop: threading.Event | None) -> None:
        stop = stop or threading.Event()
        host, new = self._calls._transport.local().host, partial(Delivery, self._calls)
        consumer = Consumer(host, self._calls, new, options, stop.is_set, awaits=False)
        done, failures = threading.Event(), []

        def supervise() -> None:
            try:
                run(consumer.run())
            except BaseException as e:  # noqa: BLE001 - raised below
                failures.append(e)
            done.set()

        # The caller's thread only waits, so Ctrl-C cannot interrupt a receive and lose its messages.
        supervisor = threading.Thread(target=supervise, name="perdure-receive")
        try:
            supervisor.start()
            done.wait()
        except BaseException:
            stop.set()
            if supervisor.is_alive():
                done.wait()
            raise
        if failures:
            raise failures[0]


class Map:
    """A map. You can also read and watch a last-value durable through it."""

    def __init__(self, transport: Transport, endpoint: str, name: str) -> None:
        self.endpoint = endpoint
        self.name = name
        self._calls = AsyncMap(transport, endpoint, name)

    def create(self, *, timeout: float | None = None) -> Self:
        """Creates the map unless it exists. The first put does that, too; reads fail until then."""
        run(self._calls.create(timeout=timeout))
        return self

    def get(self, key: str, *, timeout: float | None = None) -> Entry | None:
        return run(self._calls.get(key, timeout=timeout))

    def put(
        self,
        key: str,
        value: str | bytes | dict[str, Any],
        *,
        if_version: str | Omitted | None = OMITTED,
        if_absent: bool = False,
        ttl: float | None = None,
        timeout: float | None = None,
    ) -> str:
        """Sets a key, and returns its new version. A condition that does not hold gives CONFLICT.

        With if_version, the key must have that version. None means that the key must be absent, as if_absent does.
        """
        return run(self._calls.put(key, value, if_version=if_version, if_absent=if_absent, ttl=ttl, timeout=timeout))

    def delete(self, key: str, *, if_version: str | Omitted | None = OMITTED, timeout: float | None = None) -> None:
        """Deletes a key if it exists. if_version is as in put: with None, an existing key gives CONFLICT."""
        run(self._calls.delete(key, if_version=if_version, timeout=timeout))

    def entries(self, prefix: str = "", *, timeout: float | None = None) -> Iterator[Entry]:
        """Yields the entries in the order of their keys. It reads pages, and each page shows its own moment."""
        return _iterate(self._calls.entries(prefix, timeout=timeout))

    def watch(
        self, prefix: str = "", *, position: str | None = None, stop: threading.Event | None = None
    ) -> Generator[Change, None, None]:
        """Yields the present values, and then the changes, until stop is set.

        It outlasts all failures but a refusal by Perdure itself.
        If a server has not begun to answer, the stop waits for that attempt: up to a third of the client's timeout.
        """
        return _iterate(self._calls._watch(prefix, position, stop.is_set if stop else None))


def _iterate(source: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    try:
        while True:
            yield run(source.asend(None))
    except StopAsyncIteration:
        return
    finally:
        run(source.aclose())


class Client:
    """Talks to the servers of one realm. Threads and forked processes may share a client. Durations are in seconds.

    addresses are URLs of servers or load balancers: a list, or a text with commas between. The client uses one until
    it fails. After a temporary failure it repeats a call, until timeout has passed. Each call can have its own.

    password and token may be functions, which the client calls for each request.
    tls has the authority and a client certificate.
    plain_login sends a password to another machine also without TLS. Its default is PERDURE_CLIENT_PLAIN_LOGIN.

    With auto_keys, each change has an idempotency key, so that the client can repeat it if the answer is lost.
    Concurrent publishes share requests, unless join is False. Each keeps its own key, result and error.
    If token is a function, calls share requests only if join is True. Then it must give all callers the same login.

    Operators see the client under its name, by default that of the program.
    proxy is the URL of an HTTP proxy, or False for none. By default it comes from the environment.
    """

    def __init__(
        self,
        addresses: str | Sequence[str],
        *,
        user: str | None = None,
        password: str | Callable[[], str] = "",
        token: str | Callable[[], str] | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 30,
        auto_keys: bool = True,
        name: str | None = None,
        proxy: str | bool = True,
        join: bool | None = None,
        plain_login: bool | None = None,
    ) -> None:
        self._transport = Transport(
            Threads,
            lambda: None,
            addresses,
            user=user,
            password=password,
            token=token,
            tls=tls,
            timeout=timeout,
            auto_keys=auto_keys,
            name=name or program(),
            proxy=proxy,
            join=join,
            plain_login=plain_login,
        )
        self._calls = Calls(self._transport)

    def close(self) -> None:
        """Closes the idle connections."""
        run(self._calls.close())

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
        *messages: Publishable,
        idempotency_key: str | None = None,
        delay: float | None = None,
        if_last: int | Omitted | None = OMITTED,
        must_be_wanted: bool = False,
        timeout: float | None = None,
    ) -> Published:
        """Stores up to 1,000 messages, all or none. With if_last, the store's newest message must have that id.

        if_last=None means that the store must never have had a message.
        Give an idempotency_key that your program finds again after a restart, such as the number of an order.
        With must_be_wanted, the call fails with UNWANTED if no durable wants one of the messages.
        """
        return run(
            self._calls.publish(
                endpoint,
                *messages,
                idempotency_key=idempotency_key,
                delay=delay,
                if_last=if_last,
                must_be_wanted=must_be_wanted,
                timeout=timeout,
            )
        )

    def publish_to(
        self,
        subject: str,
        *messages: Publishable,
        idempotency_key: str | None = None,
        delay: float | None = None,
        must_be_wanted: bool = False,
        timeout: float | None = None,
    ) -> Published:
        """Is publish to the endpoint that has a subject, such as "orders.eu.new". Each message gets that subject."""
        return run(
            self._calls.publish_to(
                subject,
                *messages,
                idempotency_key=idempotency_key,
                delay=delay,
                must_be_wanted=must_be_wanted,
                timeout=timeout,
            )
        )

    def subscribe_to(
        self,
        subjects: str | Sequence[str],
        name: str,
        kind: Kind = "standard",
        *,
        matcher: Matcher | None = None,
        rules: Rules | None = None,
        start: Start = "new",
        timeout: float | None = None,
    ) -> Durable:
        """Is Durable.create at the endpoint that has all subjects of these patterns, such as "orders.*.new"."""
        created = run(
            self._calls.subscribe_to(subjects, name, kind, matcher=matcher, rules=rules, start=start, timeout=timeout)
        )
        durable = self.durable(created.endpoint, name)
        durable._calls = created
        return durable

    def transact(
        self,
        *,
        publish: Mapping[str, Sendable | Sequence[Sendable]]
        | Mapping[str, Publishable | Sequence[Publishable]]
        | None = None,
        ack: Iterable[Delivery | str] = (),
        expect_last: Mapping[str, int | None] | None = None,
        must_be_wanted: bool = False,
        idempotency_key: str | None = None,
        timeout: float | None = None,
    ) -> Transacted:
        """Publishes to endpoints and acknowledges deliveries in one step.

        expect_last has the if_last of publish for each endpoint.
        After CONFLICT, nothing was done. With the cause "delivery-gone", no further try can succeed.
        """
        return run(
            self._calls.transact(
                publish=publish,
                ack=ack,
                expect_last=expect_last,
                must_be_wanted=must_be_wanted,
                idempotency_key=idempotency_key,
                timeout=timeout,
            )
        )

    def request(
        self, endpoint: str, message: Publishable, *, wait: float = 30, timeout: float | None = None
    ) -> Received:
        """Publishes a message, and waits for the first Delivery.reply. Without one, the outcome is unknown."""
        return run(self._calls.request(endpoint, message, wait=wait, timeout=timeout))

    def request_to(
        self, subject: str, message: Publishable, *, wait: float = 30, timeout: float | None = None
    ) -> Received:
        """Is request to the endpoint that has a subject, such as "prices.eu". The message gets that subject."""
        return run(self._calls.request_to(subject, message, wait=wait, timeout=timeout))
