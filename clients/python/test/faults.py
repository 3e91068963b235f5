"""Tests the installed package against fake servers on loopback, which fail on demand.

A test waits for events, and never for time to pass. So a slow machine only makes it longer.
"""

import asyncio
import json
import logging
import os
import socket
import threading
import time
import unittest
import uuid
import warnings
from base64 import b64decode
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime
from email.message import Message as Headers
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from typing import Any
from unittest.mock import patch
from urllib.parse import parse_qs, urlsplit

import doors

import perdure
from perdure import Client, Limit, Message, NotDoneError, OutcomeUnknownError

PATIENCE = float(os.environ.get("PATIENCE", "90"))  # a test fails after it
LOST = (0, b"")  # the server closes the connection without an answer
CALLER: ContextVar[str] = ContextVar("caller")
Answer = tuple[int, Any]

logging.getLogger("perdure").addHandler(logging.NullHandler())


def refusal(reason: str, retryable: bool = False) -> Answer:
    error = {"reason": reason, "message": "says the test", "outcome": "not_done", "retryable": retryable}
    return 503 if retryable else 400, {"error": error}


def called_by(name: str, call: Callable[..., Any], *args: Any) -> Any:
    CALLER.set(name)
    return call(*args)


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > end:
            raise AssertionError("the condition has not come true")
        time.sleep(0.01)


@dataclass
class Call:
    route: str  # the last part of the path
    target: str
    body: Any
    headers: Headers
    port: int  # of the client


def no_path(call: Call) -> Answer:
    """Is the answer to an unknown path."""
    text = f'the API has no path "{urlsplit(call.target).path}"; docs/reference/routes.md lists the paths'
    return 404, {"error": refusal("NO_SUCH_PATH")[1]["error"] | {"message": text}}


class Fake(ThreadingHTTPServer):
    """A store with one durable, whose leases never end. A test replaces answer, and may call usual."""

    request_queue_size = 256

    def __init__(self, address: tuple[str, int] = ("127.0.0.1", 0)) -> None:
        super().__init__(address, Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.answer: Callable[[Call], Answer] = self.usual
        self.lock = threading.Lock()
        self.calls: list[Call] = []
        self.pending: list[dict[str, Any]] = []
        self.says: dict[str, Any] = {"lease_ms": 600_000}  # in the answer of a receive
        self.settled: list[tuple[str, str]] = []  # verbs with receipts
        self.stored: list[str] = []
        self.keys: dict[str, tuple[Any, dict[str, Any]]] = {}

    def handle_error(self, *_: object) -> None:
        """Clients leave in many tests."""

    def add(self, *bodies: str, **members: Any) -> None:
        usual = {"id": "1", "stamp": "2001-01-01T00:00:00Z", "delivery_count": 0, "failed_deliveries": 0}
        with self.lock:
            self.pending += [usual | {"receipt": b, "body": b, "fields": {}, "headers": {}} | members for b in bodies]

    def of(self, route: str) -> list[Call]:
        return [call for call in self.calls if call.route == route]

    def verdicts(self) -> list[tuple[str, str]]:
        return [entry for entry in self.settled if entry[0] != "extend"]

    def usual(self, call: Call) -> Answer:
        if call.route == "receive" and not self.pending:
            time.sleep(0.02)
        with self.lock:
            if call.route == "messages":
                return self.publish(call.body["messages"], call.headers["Idempotency-Key"])
            if call.route == "publishes":
                each = [self.publish(p["messages"], p.get("idempotency_key")) for p in call.body["publishes"]]
                return 200, {"results": [{"published": body} if status == 200 else body for status, body in each]}
            answer: dict[str, Any] = {}
            for verb in ("ack", "nack", "release", "reject", "extend"):
                if verb in call.body:
                    self.settled += [(verb, receipt) for receipt in call.body[verb]]
                    answer[verb] = ["NOT_OWNER" if receipt == "taken" else "OK" for receipt in call.body[verb]]
            if call.route == "receive":
                answer |= self.says | {"messages": self.pending[: call.body["max"]]}
                del self.pending[: call.body["max"]]
            return 200, answer

    def publish(self, messages: list[Any], key: str | None) -> Answer:
        if key in self.keys:
            content, answer = self.keys[key]
            return (200, answer | {"duplicate": True}) if content == messages else refusal("CONFLICT")
        if any(m.get("body") == "bad" for m in messages):
            return refusal("INVALID_ARGUMENT")
        ids = [str(len(self.stored) + i) for i in range(len(messages))]
        self.stored += [m.get("body") for m in messages]
        answer = {"ids": ids, "interested": any("fields" not in m for m in messages), "duplicate": False}
        if key:
            self.keys[key] = messages, answer
        return 200, answer


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Fake

    def do_POST(self) -> None:
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "{}")
        call = Call(urlsplit(self.path).path.split("/")[-1], self.path, body, self.headers, self.client_address[1])
        self.server.calls.append(call)
        status, answer = self.server.answer(call)
        if not status:
            self.close_connection = True
            return
        text = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_PATCH = do_DELETE = do_CONNECT = do_POST  # noqa: N815

    def log_message(self, *_: object) -> None:
        pass


class Base(unittest.TestCase):
    door: Any = Client

    def setUp(self) -> None:
        self.server = self.fake()
        self.client = self.connect(self.server.url, timeout=300)
        self.work = self.client.durable("e", "d")

    def fake(self, *address: Any) -> Fake:
        server = self.enterContext(Fake(*address))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.shutdown)
        return server

    def connect(self, addresses: str | list[str], **options: Any) -> Any:
        return self.enterContext(type(self).door(addresses, **{"timeout": 300} | options))

    def gate(self) -> threading.Event:
        gate = threading.Event()
        self.addCleanup(gate.set)
        return gate

    def beside(self, call: Callable[..., Any], *args: Any, **options: Any) -> Future[Any]:
        pool = ThreadPoolExecutor(1)
        future = pool.submit(call, *args, **options)
        pool.shutdown(wait=False)
        return future

    def first(self, route: str, *answers: Answer) -> None:
        """Gives these answers to the next calls of a route."""
        left = list(answers)
        self.server.answer = lambda call: left.pop(0) if left and call.route == route else self.server.usual(call)

    def clock(self) -> Callable[[float], None]:
        """Returns a function that moves the clock of the leases forward."""
        steps: list[float] = []
        clock = SimpleNamespace(monotonic=lambda: time.monotonic() + sum(steps))
        for module in ("_consumer", "_durable", "_lease"):
            self.enterContext(patch(f"perdure.{module}.time", clock))
        return steps.append

    @contextmanager
    def consuming(self, handler: Callable[[Any], object], call: str = "consume", **options: Any) -> Iterator[None]:
        stop = self.gate()
        ended = self.beside(getattr(self.work, call), handler, stop=stop, **options)
        yield
        stop.set()
        ended.result(PATIENCE)


class Consume(Base):
    def test_work_is_acknowledged_after_a_loss(self) -> None:
        begun = []
        self.server.add("taken")  # each extension is refused
        self.server.says["lease_ms"] = 1000
        with self.assertLogs("perdure") as logs:
            self.redeliver("taken")

            def handle(d: Any) -> None:
                begun.append(d)
                until(lambda: any("has lost its lease" in line for line in logs.output))

            with self.consuming(handle):
                until(lambda: ("ack", "taken") in self.server.settled)
        self.assertEqual(len(begun), 1)

    def redeliver(self, body: str) -> None:
        """On a slow machine a short lease can end before the handler begins. Then the message comes again."""
        answer = self.server.answer

        def again(call: Call) -> Answer:
            if body in call.body.get("release", []):
                self.server.add(body)
            return answer(call)

        self.server.answer = again

    def test_handler_that_has_seen_a_loss_may_have_given_up(self) -> None:
        self.server.add("taken")
        self.server.says["lease_ms"] = 1000
        with self.consuming(lambda d: d.lost.wait(PATIENCE)):
            until(self.server.verdicts)
        self.assertEqual(self.server.verdicts(), [("release", "taken")])

    def test_extension_takes_a_presumed_loss_back(self) -> None:
        back, begun = self.gate(), []
        self.server.add("a")
        self.server.says["lease_ms"] = 1000
        self.server.answer = lambda call: (
            refusal("NO_LEADER", True) if "extend" in call.body and not back.is_set() else self.server.usual(call)
        )
        self.redeliver("a")
        with self.assertLogs("perdure") as logs:

            def handle(d: Any) -> None:
                begun.append(d)
                until(lambda: any("may have lost" in line for line in logs.output))
                back.set()
                until(lambda: d._state == "held")  # a look at d.lost would count as seeing the loss

            with self.consuming(handle):
                until(lambda: ("ack", "a") in self.server.settled)
        self.assertEqual(len(begun), 1)

    def test_lease_stands_still_during_a_suspension(self) -> None:
        forward, told = self.clock(), []
        self.server.add("a")
        self.server.answer = lambda c: refusal("SUSPENDED", True) if "extend" in c.body else self.server.usual(c)

        def handle(d: Any) -> None:
            for _ in range(2):  # each time, two thirds of the lease pass
                forward(400)
                self.server.calls.clear()
                until(lambda: len(self.server.of("settle")) > 1)
            told.append(d.lost.is_set())

        with self.consuming(handle):
            until(self.server.verdicts)
        self.assertEqual((told, self.server.verdicts()), ([False], [("ack", "a")]))

    def test_no_handler_begins_without_a_lease(self) -> None:
        handled = []
        self.server.add("a", "taken")
        self.server.says["lease_ms"] = 1000

        def handle(d: Any) -> None:
            handled.append(d.text)
            until(lambda: self.server.settled.count(("extend", "a")) > 1)

        with self.consuming(handle, prefetch=1):
            until(lambda: ("release", "taken") in self.server.settled)
        self.assertNotIn("taken", handled)

    def test_extension_of_the_handler_is_not_cut_short(self) -> None:
        self.server.add("a")
        self.server.says["lease_ms"] = 1000
        self.redeliver("a")

        def leases() -> list[int]:
            return [int(c.body["lease"][:-2]) for c in self.server.of("settle") if "extend" in c.body]

        def handle(d: Any) -> None:
            d.extend(3600)
            count = len(leases())
            until(lambda: len(leases()) > count + 1)

        with self.consuming(handle):
            until(lambda: ("ack", "a") in self.server.settled)
        self.assertGreater(leases()[-1], 3_000_000)

    def test_own_settlement_is_no_loss(self) -> None:
        lost = []

        def refused() -> int:
            return sum("extend" in call.body for call in self.server.calls[committed[0] :])

        def answer(call: Call) -> Answer:
            if call.route == "transactions":  # its answer comes after that of an extension
                committed.append(len(self.server.calls))
                until(lambda: refused() > 1 or any("has lost" in line for line in logs.output))
                return 200, {"ids": [], "duplicate": False}
            return (200, {"extend": ["NOT_OWNER"]}) if committed and "extend" in call.body else self.server.usual(call)

        committed: list[int] = []
        self.server.add("a")
        self.server.says["lease_ms"] = 1000
        self.server.answer = answer
        self.redeliver("a")
        with self.assertLogs("perdure") as logs:
            logging.getLogger("perdure").warning("assertLogs needs one line")
            with self.consuming(lambda d: (self.client.transact(ack=[d]), lost.append(d._state == "gone"))):
                until(lambda: lost)
        self.assertEqual(lost, [False])

    def overdue(self, **options: Any) -> None:
        self.server.add("a")
        self.redeliver("a")
        with self.consuming(lambda _: until(lambda: ("nack", "a") in self.server.settled), **options):
            until(lambda: ("ack", "a") in self.server.settled)
        self.assertIn("time limit", next(c.body["reason"] for c in self.server.of("settle") if "nack" in c.body))

    def test_ack_timeout_fails_a_delivery_and_a_late_success_counts(self) -> None:
        self.server.says["ack_timeout_ms"] = 500
        self.overdue()

    def test_max_time_does_the_same(self) -> None:
        self.overdue(max_time=0.1)

    def test_leases_stay_whole_up_to_the_ack_timeout(self) -> None:
        advance = self.clock()
        self.server.add("a")
        self.server.says = {"lease_ms": 6_000_000, "ack_timeout_ms": 6_000_000}

        def handle(d: Any) -> None:
            for _ in range(2):
                ends = d._ends
                advance(2100)
                until(lambda ends=ends: d._ends > ends)

        with self.consuming(handle):
            until(self.server.verdicts)
        self.assertEqual([c.body["lease"] for c in self.server.calls if "extend" in c.body], ["6000000ms"] * 2)

    def test_longer_lease_takes_the_place_of_the_ack_timeout(self) -> None:
        advance = self.clock()
        self.server.add("a", "b")
        self.server.says = {"lease_ms": 6_000_000, "ack_timeout_ms": 1_000_000}

        def handle(d: Any) -> None:
            advance(2100 if d.text == "a" else 6100)
            until(lambda: {("extend", d.text), ("nack", d.text)} & set(self.server.settled))

        with self.assertLogs("perdure") as logs, self.consuming(handle, lease=6000):
            until(lambda: ("ack", "b") in self.server.settled)
        self.assertEqual(self.server.verdicts(), [("ack", "a"), ("nack", "b"), ("ack", "b")])
        self.assertEqual(sum("longer than the ack_timeout" in line for line in logs.output), 1)

    def test_failed_settlement_of_a_handler_is_repeated(self) -> None:
        calls = {
            "nack": lambda d: d.nack(5, "no cheese"),
            "release": lambda d: d.release(),
            "reject": lambda d: self.work.settle("reject", [d]),
        }
        self.server.add(*calls)

        def handle(d: Any) -> None:
            self.first("settle", refusal("PERMISSION_DENIED"))
            self.assertRaises(NotDoneError, calls[d.text], d)

        with self.consuming(handle):
            until(lambda: len(self.server.verdicts()) == 3)
        self.assertEqual(self.server.verdicts(), [(verb, verb) for verb in calls])
        nacks = [c.body for c in self.server.calls if "nack" in c.body]
        self.assertEqual(nacks, [{"nack": ["nack"], "delay": "5000ms", "reason": "no cheese"}] * 2)

    def test_failed_messages_count_against_the_prefetch(self) -> None:
        held = []
        self.server.add(*map(str, range(20)))

        def answer(call: Call) -> Answer:
            if call.route == "settle":
                time.sleep(0.02)  # lets receives overtake
            result = self.server.usual(call)
            with self.server.lock:
                held.append(20 - len(self.server.pending) - len(self.server.verdicts()))
            return result

        def handle(d: Any) -> None:
            raise KeyError(d.text)  # each text needs a request of its own

        self.server.answer = answer
        with self.consuming(handle, prefetch=4):
            until(lambda: len(self.server.verdicts()) == 20)
        self.assertEqual(max(held), 5)

    def test_prefetch_does_not_use_up_the_ack_timeout(self) -> None:
        finish = self.gate()
        self.server.add("a", "b")
        self.server.says["ack_timeout_ms"] = 2000
        with self.consuming(lambda _: finish.wait(), prefetch=1):
            until(lambda: ("release", "b") in self.server.settled)
            finish.set()

    def test_standard_durable_keeps_its_order(self) -> None:
        seen = []
        self.server.add(*"abcd")
        self.server.says["ordered"] = True

        def handle(d: Any) -> None:
            seen.append(d.text)
            time.sleep(0.02)  # lets other workers overtake
            if d.text == "b":
                raise RuntimeError("no cheese")

        with self.consuming(handle, workers=4):
            until(lambda: len(self.server.verdicts()) == 4)
        self.assertEqual(seen, ["a", "b"])
        self.assertEqual(
            [v for v in self.server.verdicts() if v[0] != "ack"], [("nack", "b"), ("release", "c"), ("release", "d")]
        )

    def test_passing_failures_do_not_end_it(self) -> None:
        self.server.add("a")
        self.first("receive", *[(404, b"<html>")] * 2, (200, b"{}"), (200, b"[]"), refusal("UNAUTHENTICATED"))
        with self.consuming(lambda _: None):
            until(self.server.verdicts)

    def test_acknowledgement_outlasts_failures(self) -> None:
        failures = [(404, b"<html>")] * 4
        self.server.add("a")
        self.server.answer = lambda c: failures.pop() if failures and "ack" in c.body else self.server.usual(c)
        with self.consuming(lambda _: None):
            until(self.server.verdicts)
        self.assertEqual(self.server.verdicts(), [("ack", "a")])

    def test_receive_takes_over_an_acknowledgement_that_has_failed(self) -> None:
        def answer(call: Call) -> Answer:
            if call.route == "settle":
                return 404, b"<html>"
            if not self.server.pending:
                until(lambda: self.server.of("settle"))
            return self.server.usual(call)

        self.server.add("a")
        self.server.answer = answer
        with self.consuming(lambda _: None, workers=2):
            until(self.server.verdicts)
            self.clock()(1)
            self.server.add("b")
            until(lambda: ("ack", "b") in self.server.settled)

    def test_broken_job_ends_the_call(self) -> None:
        self.server.add("a")
        self.server.answer = lambda c: (200, {"nack": []}) if "nack" in c.body else self.server.usual(c)
        ended = self.beside(self.work.consume, lambda _: 1 / 0, stop=self.gate())
        self.assertIsInstance(ended.exception(PATIENCE), ValueError)

    def test_handler_with_yield_loses_nothing(self) -> None:
        def handle(_: Any) -> Iterator[None]:
            yield

        self.server.add("a")
        with self.consuming(lambda d: handle(d)):  # noqa: PLW0108 - the lambda hides the yield
            until(self.server.verdicts)
        self.assertEqual(self.server.verdicts(), [("nack", "a")])
        self.assertRaisesRegex(TypeError, "yield", Client(self.server.url).durable("e", "d").consume, handle)

    def test_acknowledgements_go_with_the_next_receive(self) -> None:
        self.server.add(*map(str, range(20)))
        with self.consuming(lambda _: None):
            until(lambda: len(self.server.verdicts()) == 20)
        self.assertEqual(self.server.of("settle"), [])

    def test_prefetch_is_bounded_and_given_back(self) -> None:
        begun, stop = self.gate(), self.gate()
        self.server.add(*"abcdef")

        def handle(_: Any) -> None:
            begun.set()
            until(lambda: len(self.server.verdicts()) == 3)

        ended = self.beside(self.work.consume, handle, prefetch=3, stop=stop)
        begun.wait(PATIENCE)
        stop.set()
        ended.result(PATIENCE)
        self.assertEqual(self.server.verdicts(), [*(("release", r) for r in "bcd"), ("ack", "a")])

    def test_prefetch_returns_when_the_ack_timeout_is_gone(self) -> None:
        finish = self.gate()
        self.server.add("a", "b")
        self.server.says["ack_timeout_ms"] = 2000
        with self.consuming(lambda _: finish.wait(), prefetch=50):
            until(lambda: ("release", "b") in self.server.settled)
            del self.server.says["ack_timeout_ms"]
            self.server.add("c")
            finish.set()
            until(lambda: self.server.of("receive")[-1].body["max"] == 51 and len(self.server.verdicts()) > 1)

    def test_expired_message_goes_back_and_the_others_keep_their_order(self) -> None:
        advance, finish, seen = self.clock(), self.gate(), []
        self.server.add("a", "b")
        self.server.add("c", expires_ms=100_000)
        self.server.add("d", "e", expires_ms=10_000_000)

        def handle(d: Any) -> None:
            seen.append(d.text)
            finish.wait()

        with self.consuming(handle, prefetch=9):
            until(lambda: seen)
            advance(100)
            until(lambda: self.server.verdicts() == [("release", "c")])
            finish.set()
            until(lambda: len(self.server.verdicts()) == 5)
        self.assertEqual(seen, [*"abde"])

    def test_limit_falls_and_rises(self) -> None:
        limit, gates, begun = Limit(4), {name: self.gate() for name in "abcdefgh"}, set()
        self.server.add(*gates)

        def handle(d: Any) -> None:
            begun.add(d.text)
            gates[d.text].wait()

        with self.consuming(handle, workers=2, prefetch=10, limit=limit):
            until(lambda: len(begun) == 2)
            limit.messages = 0
            until(lambda: self.server.verdicts() == [("release", "c"), ("release", "d")])
            for gate in gates.values():
                gate.set()
            until(lambda: len(self.server.verdicts()) == 4)
            self.assertEqual([call.body["max"] for call in self.server.of("receive")], [4])
            limit.messages = 1
            until(lambda: len(self.server.verdicts()) == 8)
        self.assertEqual({call.body["max"] for call in self.server.of("receive")[1:]}, {1})
        self.assertRaises(ValueError, Limit, -1)

    def test_consumers_take_turns_at_a_shared_limit(self) -> None:
        limit, stop, held, seen = Limit(0), self.gate(), [], []
        servers = [self.fake(), self.fake(), self.server]  # the last one has no messages
        for server, name in zip(servers, "ab", strict=False):
            server.add(*[name] * 10)

        def handle(d: Any) -> None:
            seen.append(d.text)
            held.append(20 - sum(len(s.pending) + len(s.verdicts()) for s in servers))

        durables = [self.connect(server.url).durable("e", "d") for server in servers]
        ended = [self.beside(d.consume, handle, workers=4, limit=limit, stop=stop) for d in durables]
        until(lambda: len(limit._line) == 3)
        limit.messages = 1
        until(lambda: len(seen) == 20)
        stop.set()
        for call in ended:
            call.result(PATIENCE)
        self.assertEqual((max(held), set(seen[:2])), (1, {"a", "b"}))
        self.assertEqual({call.body["wait"] for call in self.server.of("receive")[:5]}, {"0ms"})  # it keeps no place
        self.assertEqual((limit._shares, limit._line), ([], []))

    def test_batches(self) -> None:
        batches = []
        self.server.add(*"abcd")
        self.server.add("e", failed_deliveries=1)
        self.server.add("f")

        def handle(batch: list[Any]) -> None:
            batches.append("".join(d.text for d in batch))
            if batch[0].text == "a":
                batch[0].ack()
                raise RuntimeError("no cheese")

        with self.consuming(handle, "consume_batches", size=3):
            until(lambda: len(self.server.verdicts()) == 6)
        self.assertEqual(batches, ["abc", "d", "e", "f"])
        self.assertEqual(sorted(r for verb, r in self.server.verdicts() if verb == "nack"), ["b", "c"])

    def test_watch_outlasts_passing_failures(self) -> None:
        expired = f"event: error\ndata: {json.dumps(refusal('UNAUTHENTICATED')[1])}\n\n".encode()
        ready = b"event: ready\ndata: {}\n\n"
        self.first("watch", (404, b"<html>"), *[(200, expired)] * 3, (200, ready), *[refusal("NO_SUCH_DURABLE")] * 2)
        with closing(self.client.map("e", "m").watch()) as watch:
            self.assertEqual(next(watch).kind, "ready")
            self.assertRaisesRegex(NotDoneError, "NO_SUCH_DURABLE", next, watch)

    def test_reply_reports_whether_it_is_confirmed(self) -> None:
        self.server.add("a", request=True)
        [request] = self.work.receive()
        self.first("replies", (200, {"confirmed": True}), (200, {"confirmed": False}))
        self.assertEqual([request.reply("b"), request.reply("b")], [True, False])

    def test_stop_ends_a_silent_watch(self) -> None:
        for module in ("_threads", "_tasks"):
            self.enterContext(patch(f"perdure.{module}.MAX_SILENCE", PATIENCE * 2))
        listener = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        stop = self.gate()
        watch = self.connect(f"http://127.0.0.1:{listener.getsockname()[1]}").map("e", "m").watch(stop=stop)
        first = self.beside(next, watch)
        connection = self.enterContext(listener.accept()[0])
        connection.recv(4096)
        connection.sendall(b"HTTP/1.1 200 OK\r\n\r\nevent: ready\ndata: {}\n\n")
        self.assertEqual(first.result(PATIENCE).kind, "ready")
        rest = self.beside(list, watch)
        stop.set()
        self.assertEqual(rest.result(PATIENCE), [])

    def test_stop_ends_a_watch_between_two_events(self) -> None:
        self.first("watch", (200, b"event: reset\ndata: {}\n\nevent: ready\ndata: {}\n\n"))
        stop = self.gate()
        watch = self.client.map("e", "m").watch(stop=stop)
        self.assertEqual(next(watch).kind, "reset")
        stop.set()
        self.assertEqual(list(watch), [])

    def test_stop_ends_a_watch_in_an_outage(self) -> None:
        self.server.answer = lambda _: refusal("NO_LEADER", True)
        stop = self.gate()
        changes = self.beside(list, self.client.map("e", "m").watch(stop=stop))
        until(lambda: len(self.server.calls) > 1)
        stop.set()
        self.assertEqual(changes.result(PATIENCE), [])


class Join(Base):
    def test_wait_for_room_is_logged_once(self) -> None:
        self.first("messages", *[refusal("STORE_FULL", True)] * 3)
        with self.assertLogs("perdure", logging.WARNING) as logged:
            self.client.publish("e", "a")
        self.assertEqual(logged.output, ["WARNING:perdure:a call waits for room: STORE_FULL: says the test"])

    def test_publishes_go_alone_on_request(self) -> None:
        self.alone(self.connect(self.server.url, join=False))

    def test_each_caller_keeps_its_token(self) -> None:
        self.server.add(*"abc")
        client, go = self.connect(self.server.url, token=lambda: CALLER.get("nobody")), self.gate()
        deliveries = client.durable("e", "d").receive(3)
        self.enterContext(patch("perdure._join.MAX_DELAY", PATIENCE * 2))
        self.server.answer = lambda call: go.wait() and self.server.usual(call)
        futures = [self.beside(called_by, d.text, d.ack) for d in deliveries]
        futures += [self.beside(called_by, name, client.publish, "e", name) for name in "abc"]
        until(lambda: len(self.server.calls) == 7)
        go.set()
        for future in futures:
            future.result(PATIENCE)
        for call in self.server.calls[1:]:
            [name] = call.body.get("ack") or [m["body"] for m in call.body["messages"]]
            self.assertEqual(call.headers["Authorization"], f"Bearer {name}")

    def test_function_for_tokens_joins_on_request(self) -> None:
        self.client = self.connect(self.server.url, token=lambda: "same", join=True)
        self.publishes(*"abc")
        self.assertEqual(len(self.server.calls), 2)

    def test_stuck_request_delays_only_one_group(self) -> None:
        never = self.gate()
        self.server.answer = lambda call: ("stuck" not in str(call.body) or never.wait()) and self.server.usual(call)
        stuck = self.beside(self.client.publish, "e", "stuck")
        until(lambda: self.server.calls)
        self.client.publish("e", "a")
        with patch("perdure._join.MAX_DELAY", PATIENCE * 2):
            self.beside(self.client.publish, "e", "b").result(PATIENCE)
        never.set()
        stuck.result(PATIENCE)

    def test_slow_commits_overlap(self) -> None:
        self.enterContext(patch("perdure._join.SLOW_COMMIT", 0))
        held = self.gate()

        def hold(call: Call) -> Answer:
            if '"c"' not in json.dumps(call.body):  # c finds the request of b in flight, and does not wait for it
                self.beside(self.client.publish, "e", "c").add_done_callback(lambda _: held.set())
                held.wait()
            return self.server.usual(call)

        self.publishes(*"ab", then=hold)
        self.assertEqual(self.server.stored, list("acb"))

    def test_publish_is_not_repeated_after_its_timeout(self) -> None:
        passed = [0]
        self.enterContext(
            patch("perdure._publish.time", SimpleNamespace(monotonic=lambda: time.monotonic() + passed[0]))
        )

        def full(_: Call) -> Answer:
            passed[0] = 300
            error = refusal("STORE_FULL", True)[1]["error"]
            named = error | {"cause": "durable-limit", "durable": "work"}
            return 200, {"results": [{"error": named}, {"error": error}]}

        _, b, c = (f.exception() for f in self.publishes(*"abc", then=full))
        self.assertEqual((b.reason, c.reason, len(self.server.calls)), ("STORE_FULL", "STORE_FULL", 2))
        self.assertEqual({(e.cause, e.durable) for e in (b, c)}, {("durable-limit", "work"), (None, None)})

    def alone(self, client: Any) -> None:
        go, before = self.gate(), len(self.server.calls)
        self.enterContext(patch("perdure._join.MAX_DELAY", PATIENCE * 2))
        self.server.answer = lambda call: go.wait() and self.server.usual(call)
        futures = [self.beside(client.publish, "e", body) for body in "abc"]
        until(lambda: len(self.server.calls) == before + 3)
        go.set()
        self.assertEqual([self.server.stored[i] for f in futures for i in f.result().ids], list("abc"))

    def together(self, *calls: Callable[[], Any], then: Callable[[Call], Answer] | None = None) -> list[Future[Any]]:
        """Holds the request of the first call until the others wait in one group. then answers that group."""
        self.enterContext(patch("perdure._join.MAX_DELAY", PATIENCE))
        go, before = self.gate(), len(self.server.calls)

        def answer(call: Call) -> Answer:
            if go.is_set():
                return (then or self.server.usual)(call)
            go.wait()
            return self.server.usual(call)

        def waiting() -> int:
            lanes = [lane for local in self.client._transport._locals.values() for lane in local.joiner._lanes.values()]
            return sum(len(group.members) for lane in lanes if (group := lane.open))

        self.server.answer = answer
        futures = [self.beside(calls[0])]
        until(lambda: len(self.server.calls) > before)
        for i, call in enumerate(calls[1:], 1):
            futures.append(self.beside(call))
            until(lambda i=i: waiting() == i)
        go.set()
        for future in futures:
            future.exception(PATIENCE)
        self.server.answer = self.server.usual
        return futures

    def publishes(self, *bodies: str, **options: Any) -> list[Future[Any]]:
        return self.together(*(lambda body=body: self.client.publish("e", body) for body in bodies), **options)

    def test_each_publish_has_its_id(self) -> None:
        futures = self.publishes(*"abcd")
        self.assertEqual([self.server.stored[i] for f in futures for i in f.result().ids], list("abcd"))
        self.assertEqual(len(self.server.calls), 2)

    def test_bad_message_fails_only_its_call(self) -> None:
        futures = self.publishes("a", "b", "bad", "c")
        self.assertEqual([f.exception() is None for f in futures], [True, True, False, True])
        self.assertEqual(sorted(self.server.stored), list("abc"))

    def test_full_store_takes_what_fits(self) -> None:
        def full(call: Call) -> Answer:
            if call.route == "messages":
                return self.server.usual(call)
            del call.body["publishes"][1:]
            return 200, {"results": [*self.server.usual(call)[1]["results"], refusal("STORE_FULL", True)[1]]}

        futures = self.publishes(*"abc", then=full)
        self.assertEqual([self.server.stored[i] for f in futures for i in f.result().ids], list("abc"))
        self.assertEqual([call.route for call in self.server.calls], ["messages", "publishes", "messages"])

    def test_publishes_go_alone_to_an_earlier_server(self) -> None:
        def earlier(call: Call) -> Answer:
            return no_path(call) if call.route == "publishes" else self.server.usual(call)

        self.publishes(*"abc", then=earlier)
        self.assertEqual(sorted(self.server.stored), list("abc"))
        self.alone(self.client)
        self.client._transport._locals.copy().popitem()[1].alone_until -= 61
        self.publishes(*"abc")
        self.assertEqual(len(self.server.calls[-1].body["publishes"]), 2)

    def test_other_fields_and_options_join(self) -> None:
        futures = self.together(
            lambda: self.client.publish("e", "a"),
            lambda: self.client.publish("e", Message("b", fields={"n": 1}), delay=1),
            lambda: self.client.publish("e", "c", idempotency_key='order "17"'),
        )
        b, c = self.server.calls[1].body["publishes"]
        self.assertEqual([f.result().interested for f in futures], [True, False, True])
        self.assertEqual((b["delay"], c.get("delay"), c["idempotency_key"]), ("1000ms", None, 'order "17"'))

    def test_group_without_keys_is_not_repeated(self) -> None:
        self.client = self.connect(self.server.url, auto_keys=False)
        _, b, c = (f.exception() for f in self.publishes(*"abc", then=lambda call: self.server.usual(call) and LOST))
        self.assertEqual((b.reason, c.idempotency_key, self.server.stored), ("OUTCOME_UNKNOWN", None, list("abc")))

    def test_forgotten_key_is_replaced_only_if_it_is_new(self) -> None:
        forgotten = 504, {"error": refusal("KEY_FORGOTTEN")[1]["error"] | {"outcome": "unknown"}}
        self.first("messages", LOST, forgotten, forgotten, forgotten)
        with self.assertRaises(OutcomeUnknownError) as caught:
            self.client.publish("e", "a")
        key = caught.exception.idempotency_key
        self.assertRegex(key, r"^perdure-auto:\d{13}:")
        self.assertRaises(OutcomeUnknownError, self.client.publish, "e", "a", idempotency_key=key)
        self.client.publish("e", "b")
        self.assertEqual(self.server.stored, ["b"])
        self.assertNotIn("perdure-auto", self.server.calls[-1].headers["Idempotency-Key"])

    def doubtful(self, stored: bool) -> None:
        answers = [LOST]

        def lose(call: Call) -> Answer:
            if stored and answers:
                self.server.usual(call)
            return answers.pop() if answers else refusal("PERMISSION_DENIED")

        _, b, c = (f.exception() for f in self.publishes(*"abc", then=lose))
        other = self.connect(self.server.url)  # it knows only the keys, as another process does
        again = [other.publish("e", body, idempotency_key=e.idempotency_key) for body, e in (("b", b), ("c", c))]
        self.assertEqual([(p.ids, p.duplicate) for p in again], [([1], stored), ([2], stored)])
        self.assertEqual(self.server.stored, list("abc"))

    def test_repeat_of_a_stored_group_stores_nothing(self) -> None:
        self.doubtful(stored=True)

    def test_repeat_of_a_lost_group_stores_each_once(self) -> None:
        self.doubtful(stored=False)

    def test_each_settlement_has_its_result(self) -> None:
        self.server.add("a", "b", "taken", "c")
        deliveries = self.work.receive(4)
        futures = self.together(*(d.ack for d in deliveries))
        self.assertEqual([f.exception() and f.exception().reason for f in futures], [None, None, "NOT_OWNER", None])
        self.assertEqual([d.settled for d in deliveries], [True, True, False, True])
        self.assertEqual(len(self.server.of("settle")), 2)


class Hosts(Base):
    def names(self, *hosts: str) -> None:
        """Gives perdure.invalid these addresses. No test asks a name server."""
        lookup = socket.getaddrinfo

        def fake(name: str, *args: Any, **options: Any) -> list[Any]:
            found = hosts if name == "perdure.invalid" else ["127.0.0.1"]
            return [entry for host in found for entry in lookup(host, *args, **options)]

        self.enterContext(patch("socket.getaddrinfo", fake))

    def test_client_names_itself(self) -> None:
        self.connect(self.server.url, name="bill ü").publish("e", "a")
        self.client.publish("e", "a")
        named, plain = (call.headers["Perdure-Client"] for call in self.server.calls)
        self.assertRegex(named, "^[0-9a-f]{16} bill%20%C3%BC$")
        self.assertEqual(plain, named[:17] + "faults.py")

    def test_path_has_nothing_that_a_proxy_could_misread(self) -> None:
        for key in ("users/17", "a:b ü", "..", "../../d", "a//b", "a/", "~%2F?#", "a\\b", "a;b", "a\nb", ""):
            self.client.map("e", "m").delete(key)
        self.client.map("e", "m/keys").delete("a")
        self.client.durable("e", "x/../d").delete()
        plain, safe = "/v1/endpoints/e/maps/m/keys/", "/v1/~/endpoints/e/"
        encoded = ("..~2F..~2Fd", "a~2F~2Fb", "a~2F", "~7E~252F~3F~23", "a~5Cb", "a~3Bb", "a~0Ab", "~")
        self.assertEqual(
            [urlsplit(call.target).path for call in self.server.calls],
            [plain + key for key in ("users%2F17", "a%3Ab%20%C3%BC", "_..")]
            + [f"{safe}maps/m/keys/{key}" for key in encoded]
            + [safe + "maps/m~2Fkeys/keys/a", safe + "durables/x~2F..~2Fd"],
        )

    def test_unknown_path_is_not_a_missing_key(self) -> None:
        self.server.answer = no_path
        self.assertRaisesRegex(NotDoneError, "NO_SUCH_PATH", self.client.map("e", "m").get, "a")

    def test_rules_travel_with_the_units_of_the_api(self) -> None:
        self.server.answer = lambda _: (200, {})
        self.work.create(rules={"backoff": [0.5, 2]})
        self.work.change(subjects="a")
        self.assertEqual(
            [call.body.get("rules") for call in self.server.calls], [{"backoff": ["500ms", "2000ms"]}, None]
        )

    def test_limit_of_a_proxy_is_named(self) -> None:
        self.server.answer = lambda _: (413, b"<html>")
        self.assertRaisesRegex(NotDoneError, "MESSAGE_TOO_LARGE", self.client.publish, "e", "a")

    def test_call_has_its_own_timeout(self) -> None:
        never = self.gate()
        self.server.answer = lambda _: never.wait() and LOST
        failure = self.beside(self.client.publish, "e", "a", timeout=0.2).exception(PATIENCE)
        self.assertIsInstance(failure, perdure.Error)

    def test_attempt_outlasts_the_shortest_timeout_of_a_server(self) -> None:
        clock = SimpleNamespace(monotonic=lambda: 0, time=lambda: 0)
        with patch("perdure._transport.time", clock):
            self.connect(self.server.url, timeout=2).publish("e", "a")
        self.assertEqual(parse_qs(urlsplit(self.server.calls[0].target).query)["timeout"], ["1000ms"])

    def test_lost_answer_is_not_repeated_without_a_key(self) -> None:
        client = self.connect(self.server.url, auto_keys=False)
        client.publish("e", "a")
        self.first("k", LOST)
        self.assertRaises(OutcomeUnknownError, client.map("e", "m").delete, "k")

    def test_failure_drops_the_idle_connections(self) -> None:
        all_in = threading.Barrier(3)
        self.server.answer = lambda call: (all_in.wait(PATIENCE), self.server.usual(call))[1]
        for future in [self.beside(self.client.publish, "e", "a", "b") for _ in range(3)]:
            future.result()
        old = {call.port for call in self.server.calls}
        self.first("messages", LOST)
        self.client.publish("e", "c")
        self.assertNotIn(self.server.calls[-1].port, old)

    def test_old_connection_is_not_used(self) -> None:
        with patch("perdure._threads.MAX_IDLE_TIME", 0.001), patch("perdure._tasks.MAX_IDLE_TIME", 0.001):
            for _ in range(2):
                self.client.publish("e", "a")
                time.sleep(0.01)
        self.assertNotEqual(*(call.port for call in self.server.calls))

    def test_retry_takes_another_address_of_the_name(self) -> None:
        healthy = self.fake(("127.0.0.2", self.server.server_port))
        self.server.answer = lambda _: refusal("NO_LEADER", True)
        self.names("127.0.0.1", "127.0.0.2")
        self.connect(f"http://perdure.invalid:{healthy.server_port}", proxy=False, timeout=PATIENCE).publish("e", "a")
        self.assertEqual(healthy.stored, ["a"])

    def test_foreign_answer_leads_to_the_next_address(self) -> None:
        ingress = self.fake()
        ingress.answer = lambda _: (404, b"<html>")
        self.connect([ingress.url, self.server.url]).publish("e", "a")
        self.assertEqual(self.server.stored, ["a"])

    def test_proxy_of_the_environment(self) -> None:
        proxy, port = self.fake(), self.server.server_port
        self.names("127.0.0.1")
        url = proxy.url.replace("//", "//ada:a%20b@")
        with patch.dict(os.environ, http_proxy=url, https_proxy=url, no_proxy=""):
            self.connect(f"http://perdure.invalid:{port}").publish("e", "a")
            self.connect(self.server.url).publish("e", "loopback")
            self.connect(f"http://perdure.invalid:{port}", proxy=False).publish("e", "no proxy")
            proxy.answer = lambda _: (403, b"")
            secure = self.connect(f"https://perdure.invalid:{port}", token="secret", timeout=0.5)
            until(lambda: self.assertRaises(NotDoneError, secure.publish, "e", "b") or len(proxy.calls) > 1)
            os.environ["no_proxy"] = "perdure.invalid"
            self.connect(f"http://perdure.invalid:{port}").publish("e", "excepted")
        self.assertEqual((proxy.stored, self.server.stored), (["a"], ["loopback", "no proxy", "excepted"]))
        plain, tunnel = proxy.calls[:2]
        self.assertRegex(plain.target, f"^http://perdure.invalid:{port}/v1/")
        self.assertEqual((tunnel.target, tunnel.headers["Authorization"]), (f"perdure.invalid:{port}", None))
        self.assertEqual({call.headers["Proxy-Authorization"] for call in proxy.calls}, {"Basic YWRhOmEgYg=="})

    def test_burst_is_bounded_and_settling_passes_it(self) -> None:
        go = self.gate()
        self.server.answer = lambda call: (call.route == "settle" or go.wait()) and self.server.usual(call)
        futures = [self.beside(self.client.publish, "e", "a", "b") for _ in range(80)]
        until(lambda: len(self.server.calls) >= 64)
        self.assertEqual(self.work.settle("ack", ["r"]), ["OK"])
        self.assertRaisesRegex(NotDoneError, "OVERLOADED", self.client.publish, "e", "late", timeout=0.2)
        self.assertEqual(len(self.server.of("messages")), 64)
        go.set()
        self.assertEqual(sum(len(f.result().ids) for f in futures), 160)

    def passes(self, stuck: Callable[[int], object], count: int, *others: Callable[[], object]) -> None:
        """Makes calls that the server holds until each has a place or waits for one. Then the others must end."""
        go, held, usual = self.gate(), [], self.server.usual
        self.server.answer = lambda call: (held.append(call), go.wait(), refusal("SUSPENDED"))[2]
        futures = [self.beside(stuck, i) for i in range(count)]

        def waiting() -> int:
            places = [p for local in self.client._transport._locals.values() for p in local.places.values()]
            return sum(len(queue) for p in places for queue in list(p._queues.values()))

        until(lambda: len(held) + waiting() == count)
        self.assertLess(len(held), count)
        more = {"ids": ["1"], "duplicate": False, "version": "1"}
        self.server.answer = lambda call: (200, more | usual(call)[1])
        for other in others:
            self.beside(other).result(PATIENCE)
        self.server.answer = lambda _: refusal("SUSPENDED")
        go.set()
        self.assertEqual({future.exception(PATIENCE).reason for future in futures}, {"SUSPENDED"})

    def test_stuck_stores_delay_no_other(self) -> None:
        c = self.client
        others = (lambda: c.publish("e", "a"), lambda: c.publish_to("a.b", "a"), lambda: c.map("s0", "m").put("k", "v"))
        self.passes(lambda i: c.publish(f"s{i % 20}", "a", "b"), 260, *others)

    def test_stuck_subjects_delay_no_other(self) -> None:
        c = self.client
        others = (lambda: c.publish_to("orders.us.1", "a"), lambda: c.publish("e", "a"))
        self.passes(lambda i: c.publish_to(f"orders.eu.{i}", "a", "b"), 130, *others)

    def test_stuck_map_delays_no_other(self) -> None:
        self.passes(lambda i: self.client.map("s", "m").get(f"{i}"), 70, lambda: self.client.map("e", "m").put("k", ""))

    def test_stuck_transactions_delay_no_other(self) -> None:
        self.server.add("a")
        stuck, transact = self.client.durable("s", "d").receive(), self.client.transact
        self.passes(lambda _: transact(publish={"e": "a"}, ack=stuck), 70, lambda: transact(publish={"e": "a"}))

    def test_stuck_settlements_delay_no_other(self) -> None:
        stuck = self.client.durable("s", "d")
        self.passes(lambda _: stuck.settle("ack", ["r"]), 30, lambda: self.work.settle("ack", ["r"]))

    def test_stuck_requests_delay_no_receive(self) -> None:
        self.passes(lambda _: self.client.request("e", "a"), 260, self.work.receive)


class Values(Base):
    def test_message_that_is_passed_on_stays_as_it_was(self) -> None:
        nested = {"at": {"_time": "2001-01-02T03:04:05.123456789Z"}, "n": 1}
        fields = {"none": {"_empty": "int64"}, "nan": {"_float64": "7ff8000000000123"}, "nested": nested}
        self.server.add("a", fields=fields, ttl="1h0m0s", headers={"_perdure-reason": "no", "h": "v"})
        [d] = self.work.receive()
        d.fields["nested"]["n"] = 1.0
        self.client.publish("e", d)
        fields["nested"] = nested | {"n": 1.0}
        [sent] = self.server.calls[-1].body["messages"]
        self.assertEqual(sent, {"body_base64": "YQ==", "fields": fields, "ttl": "1h0m0s", "headers": {"h": "v"}})
        self.assertIsInstance(sent["fields"]["nested"]["n"], float)

    def test_life_of_a_message_does_not_begin_again(self) -> None:
        self.server.add("a", "b", ttl="2h30m0s", ttl_left_ms=5_400_000, expires_ms=9000)  # its stamp is years old
        a, b = self.work.receive(2)
        self.client.publish("e", a)
        self.client.publish("e", a, idempotency_key=self.server.calls[-1].headers["Idempotency-Key"])
        self.client.publish("e", b, idempotency_key="chosen")
        first, repeat, chosen = (call.body["messages"][0]["ttl"] for call in self.server.of("messages"))
        self.assertEqual(first, "5400000ms")
        self.assertEqual((repeat, chosen), (first, "2h30m0s"))

    def test_long_text_with_many_escapes_goes_as_base64(self) -> None:
        lines, plain, short = "1\n" * 300_000, "a line\n" * 90_000, "\0" * 1000
        self.client.publish("e", lines, Message(lines), plain, "\n")
        self.client.publish("e", *[short] * 1000)
        first, second = (call.body["messages"] for call in self.server.calls)
        self.assertEqual(
            [list(m) for m in (*first, second[0])], [["body_base64"]] * 2 + [["body"]] * 2 + [["body_base64"]]
        )
        self.assertEqual(b64decode(first[0]["body_base64"]), lines.encode())

    def test_dict_is_json(self) -> None:
        self.client.publish("e", {"n": 1}, Message({"n": 2}, key="k"))
        self.server.add(*self.server.stored)
        self.assertEqual([d.json() for d in self.work.receive(2)], [{"n": 1}, {"n": 2}])

    def test_wrong_type_is_named(self) -> None:
        with self.assertRaisesRegex(TypeError, r"fields\['order'\] has the type UUID"):
            self.client.publish("e", Message(fields={"order": uuid.uuid4()}))
        self.assertRaisesRegex(TypeError, "key is a str", self.client.publish, "e", Message("a", key=42))

    def test_time_without_a_zone_gets_a_warning(self) -> None:
        with self.assertLogs("perdure"):
            self.client.publish("e", Message("a", fields={"at": datetime(2001, 1, 1)}))  # noqa: DTZ001


class Forks(Base):
    def test_child_uses_nothing_of_its_parent(self) -> None:
        self.client.publish("e", "parent")
        local = self.client._transport.local()
        with local.host._lock, local.joiner._lock, local.sites._lock, warnings.catch_warnings(action="ignore"):
            if not (child := os.fork()):
                try:
                    self.beside(self.client.publish, "e", "child").result(PATIENCE)
                finally:
                    os._exit(0)
        os.waitpid(child, 0)
        self.client.publish("e", "parent")
        self.assertEqual(self.server.stored, ["parent", "child", "parent"])
        instances = [call.headers["Perdure-Client"] for call in self.server.calls]
        self.assertEqual([i == instances[0] for i in instances], [True, False, True])


class AsyncConsume(Consume):
    door = doors.looped

    def blocking(self, seconds: float, **options: Any) -> dict[str, list[tuple[str, str]]]:
        """Runs handlers that block the event loop. Returns what the server had got when each began."""
        advance, stop, known = self.clock(), self.gate(), {}
        self.server.add(*"abc")

        def answer(call: Call) -> Answer:
            if call.route == "receive" and not self.server.pending:
                stop.wait()
            return self.server.usual(call)

        async def handle(d: Any) -> None:
            known[d.text] = list(self.server.settled)
            advance(seconds)

        self.server.answer = answer
        ended = self.beside(doors.wait, self.work.inner.consume(handle, stop=stop, **options))
        until(lambda: len(known) == 3)
        stop.set()
        ended.result(PATIENCE)
        return known

    def test_blocking_handlers_let_extensions_pass(self) -> None:
        self.assertIn(("extend", "b"), self.blocking(250, workers=10)["b"])

    def test_blocking_handlers_let_acknowledgements_pass(self) -> None:
        self.assertIn(("ack", "a"), self.blocking(1, prefetch=10)["c"])


class AsyncJoin(Join):
    door = doors.looped


class AsyncHosts(Hosts):
    door = doors.looped


class Cancellation(Base):
    door = doors.looped

    def start(self, job: Any) -> asyncio.Task[Any]:
        async def create() -> asyncio.Task[Any]:
            return asyncio.create_task(job)

        return doors.wait(create())

    def cancel(self, task: asyncio.Task[Any]) -> None:
        async def cancel() -> None:
            task.cancel()
            for _ in range(3):  # the task handles it
                await asyncio.sleep(0)

        doors.wait(cancel())

    def test_consume_lets_its_handlers_finish(self) -> None:
        begun, finish = self.gate(), asyncio.Event()
        self.server.add("a")
        task = self.start(self.work.inner.consume(lambda _: begun.set() or finish.wait()))
        begun.wait(PATIENCE)
        self.cancel(task)
        doors.loop.call_soon_threadsafe(finish.set)
        until(task.cancelled)
        self.assertEqual(self.server.verdicts(), [("ack", "a")])

    def test_second_one_reaches_the_handlers(self) -> None:
        begun = self.gate()
        self.server.add("a")
        task = self.start(self.work.inner.consume(lambda _: begun.set() or asyncio.Event().wait()))
        begun.wait(PATIENCE)
        self.cancel(task)
        self.cancel(task)
        until(task.cancelled)
        self.assertEqual(self.server.verdicts(), [("nack", "a")])

    def test_cancellation_within_a_handler_is_its_failure(self) -> None:
        async def handle(d: Any) -> None:
            if d.text == "a":
                raise asyncio.CancelledError

        self.server.add("a", "b")
        task = self.start(self.work.inner.consume(handle))
        until(lambda: sorted(self.server.verdicts()) == [("ack", "b"), ("nack", "a")])
        self.cancel(task)
        until(task.cancelled)

    def test_group_goes_without_its_cancelled_leader(self) -> None:
        go = self.gate()
        self.enterContext(patch("perdure._join.MAX_DELAY", PATIENCE))
        self.server.answer = lambda call: go.wait() and self.server.usual(call)
        client = self.connect(self.server.url)
        _, leader, follower = (self.start(client.inner.publish("e", body)) for body in "abc")
        self.cancel(leader)
        go.set()
        until(follower.done)
        self.assertEqual((follower.result().ids, self.server.stored), ([1], ["a", "c"]))

    def cancel_last(self, jobs: list[Any]) -> list[asyncio.Task[Any]]:
        """The last two of three calls share a request. Its answer is lost after the last call is cancelled."""
        go, before = self.gate(), len(self.server.calls)

        def answer(call: Call) -> Answer:
            shared = len(call.body.get("publishes") or call.body.get("ack", [])) == 2
            if shared and not go.is_set():
                go.wait()
                return LOST
            return self.server.usual(call)

        async def start() -> list[asyncio.Task[Any]]:
            return [asyncio.create_task(job) for job in jobs]

        self.server.answer = answer
        tasks = doors.wait(start())
        until(lambda: len(self.server.calls) == before + 2)
        self.cancel(tasks[2])
        go.set()
        until(lambda: all(task.done() for task in tasks))
        return tasks

    def test_cancelled_publish_is_not_repeated_with_its_group(self) -> None:
        _, b, _ = self.cancel_last([self.client.inner.publish("e", body) for body in "abc"])
        self.assertEqual((self.server.stored[b.result().ids[0]], sorted(self.server.stored)), ("b", ["a", "b"]))
        key = self.server.of("publishes")[0].body["publishes"][0]["idempotency_key"]
        self.assertIn(key, self.server.keys)

    def test_cancelled_settlement_is_not_repeated_with_its_group(self) -> None:
        self.server.add("a", "taken", "c")
        _, taken, _ = self.cancel_last([d.inner.ack() for d in self.work.receive(3)])
        self.assertEqual(sorted(self.server.settled), [("ack", "a"), ("ack", "taken")])
        self.assertIsInstance(taken.exception(), OutcomeUnknownError)  # the lost attempt may have settled it

    def test_client_serves_one_loop_after_another(self) -> None:
        client = perdure.AsyncClient(self.server.url, token=lambda: asyncio.sleep(0, "late"), timeout=300)

        async def publish() -> None:
            async with client:
                await client.publish("e", "a")

        for _ in range(2):
            asyncio.run(publish())
        self.assertEqual([call.headers["Authorization"] for call in self.server.calls], ["Bearer late"] * 2)


if __name__ == "__main__":
    unittest.main(warnings="error")
