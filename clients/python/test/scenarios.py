"""Tests the installed package against real servers. TestScenarios in integration/clients starts them and this file.

clients/typescript/test/scenarios.js has the same scenarios.
"""

import json
import math
import os
import select
import socket
import ssl
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from unittest import mock
from urllib.request import Request, urlopen

import doors

from perdure import Client, Error, Message, NotDoneError, OutcomeUnknownError

rig = SimpleNamespace(**json.loads(os.environ["RIG"]))
ORDERS, BILLS, SEATS = "python-orders", "python-bills", "python-seats"


def remove(store, durable):
    """Deletes a durable as an operator does, also while its messages are leased."""
    urlopen(Request(f"{rig.admin}/stores/{store}/durables/{durable}", method="DELETE")).close()


class Scenarios(unittest.TestCase):
    door, mark = Client, ""  # the mark keeps the keys of both clients apart

    def setUp(self):
        self.client = self.connect(rig.servers)
        self.work = self.durable(ORDERS)

    def connect(self, addresses, **options):
        return self.enterContext(type(self).door(addresses, **options))

    def behind(self, *faults, **options):
        """Returns a client whose first addresses have these faults, and whose last one works."""
        return self.connect([f"{rig.proxy}/{fault}" for fault in faults] + rig.servers[:1], **options)

    def durable(self, endpoint):
        durable = self.client.durable(endpoint, self._testMethodName).create("shared")
        self.addCleanup(remove, endpoint, self._testMethodName)
        return durable

    def drain(self, durable):
        deliveries = durable.receive(1000, wait=0)
        durable.settle("ack", deliveries)
        return [d.text for d in deliveries]

    @contextmanager
    def fails(self, kind, reason):
        with self.assertRaises(kind) as caught:
            yield caught
        self.assertEqual(caught.exception.reason, reason, caught.exception)

    @contextmanager
    def consuming(self, handler, stop, **options):
        """Runs consume beside the block, and then until stop is set."""
        with ThreadPoolExecutor() as pool:
            ended = pool.submit(self.work.consume, handler, stop=stop, **{"wait": 0.1} | options)
            try:
                yield
            except BaseException:
                stop.set()
                raise
            ended.result()

    def test_new_rules_delete_messages_only_if_allowed(self):
        self.client.publish(ORDERS, "waits")
        with self.fails(NotDoneError, "WOULD_DELETE"):
            self.work.change(rules={"message_ttl": 3600})
        self.work.change(rules={"message_ttl": 3600}, allow_delete=True)

    def test_values_stay_exact(self):
        fields = {
            "most": 2**63 - 1,
            "least": -(2**63),
            "odd": [2**53 + 1, 0],
            "floats": [0.5, 1e21, 2.0**63],
            "infinite": -math.inf,
            "text": 'say "12" \\ 34 ü😀',
            "yes": True,
            "bytes": b"\x00\xff",
            "time": datetime(2001, 1, 2, 3, 4, 5, 678000, UTC),
            "none": [],
            "nested": {"n": 7},
        }
        [d] = self.client.durable("values", "python").create(start="earliest").receive()
        self.assertEqual((d.id, d.key, d.headers, d.body), (1, "k", {"h": "v"}, b"\xff\x00"))
        self.assertEqual(repr(d.fields), repr(fields))  # == takes 7.0 for 7
        self.client.publish("values", Message(b"\xff\x00", key="k", fields=fields, headers={"h": "v"}))

    def test_bad_input_changes_nothing(self):
        with self.fails(NotDoneError, "NO_SUCH_ENDPOINT"):
            self.client.publish("nowhere", "a")
        with self.fails(NotDoneError, "INVALID_ARGUMENT"):
            self.client.publish(ORDERS, "a", Message(fields={"n": 2**63}))
        with self.fails(NotDoneError, "INVALID_ARGUMENT"):
            self.client.publish(ORDERS, "a", idempotency_key="")
        with self.fails(NotDoneError, "MESSAGE_TOO_LARGE"):
            self.client.publish(ORDERS, bytes(100_000))
        self.assertRaises(TypeError, self.client.publish, ORDERS, ["pizza"])
        self.assertRaises(ValueError, Client, "127.0.0.1:1")
        self.assertRaises(TypeError, Client, rig.secured, tls=rig.ca)
        with self.assertRaisesRegex(NotDoneError, "--listen-http"):
            self.connect(f"{rig.proxy}/grpc").publish(ORDERS, "a")
        self.assertRaises(ValueError, Client, rig.servers, timeout=600)
        self.assertRaises(ValueError, Client, "http://perdure.invalid", token="secret")
        self.assertEqual(self.drain(self.work), [])

    def test_subjects(self):
        new = self.client.subscribe_to("python.*.new", "new", "shared")
        self.addCleanup(remove, BILLS, "new")
        both = self.client.durable(BILLS, "both").create("shared", subjects=["python.eu.>", "python.a/b ü"])
        self.addCleanup(remove, BILLS, "both")
        self.assertEqual(new.endpoint, "python-news")
        self.behind("lose").publish_to("python.eu.new", "a", "b")
        self.client.publish_to("python.a/b ü", "c")
        self.assertFalse(self.client.publish_to("python.us.old", "d").interested)
        with self.fails(NotDoneError, "UNWANTED"):
            self.client.publish_to("python.us.old", "d", must_be_wanted=True)
        with self.fails(NotDoneError, "UNWANTED"):
            self.client.publish(BILLS, "d", must_be_wanted=True)
        with self.fails(NotDoneError, "UNWANTED"):
            self.client.transact(publish={BILLS: "d"}, must_be_wanted=True)
        with self.assertLogs("perdure") as logged:
            self.addCleanup(self.client.subscribe_to("python.#", "hash", "shared").delete)
            self.addCleanup(self.client.durable(BILLS, "plus").create("shared", subjects="python.+").delete)
        self.assertEqual([line.split("write ")[-1] for line in logged.output], ['"python.>"', '"python.*"'])
        self.assertEqual([d.subject for d in new.receive(10, wait=0)], ["python.eu.new"] * 2)
        self.assertEqual(self.drain(both), ["a", "b", "c"])
        with self.fails(NotDoneError, "NO_SUCH_ENDPOINT"):
            self.client.publish_to("nowhere", "a")
        with self.fails(NotDoneError, "INVALID_ARGUMENT"):
            self.client.publish_to("python.*", "a")
        with self.fails(NotDoneError, "INVALID_ARGUMENT"):
            self.client.subscribe_to("*.eu.new", "all")

    def test_publish_once(self):
        key = "order 17" + self.mark
        first = self.client.publish(ORDERS, "a", "b", idempotency_key=key)
        again = self.connect(rig.servers[1]).publish(ORDERS, "a", "b", idempotency_key=key)
        self.assertEqual((again.ids, again.interested, again.duplicate), (first.ids, True, True))
        with self.fails(NotDoneError, "CONFLICT"):
            self.client.publish(ORDERS, "c", idempotency_key=key)
        with self.fails(NotDoneError, "CONFLICT"):
            self.client.publish(ORDERS, "c", if_last=first.ids[0])
        self.client.publish(ORDERS, "d", if_last=first.ids[1])
        self.client.publish(ORDERS, "later", delay=3600)
        far = datetime(2200, 1, 1, tzinfo=UTC)
        self.client.publish(ORDERS, Message("later", deliver_at=far))
        with self.fails(NotDoneError, "INVALID_ARGUMENT"):
            self.client.publish(ORDERS, Message("never", ttl=3600, deliver_at=far))
        self.assertEqual(self.drain(self.work), ["a", "b", "d"])

    def test_concurrent_calls_keep_their_results(self):
        client, bodies = self.connect(rig.servers), [str(i) for i in range(40)]
        with ThreadPoolExecutor(20) as pool:
            bad = pool.submit(client.publish, ORDERS, Message(headers={"_perdure": "reserved"}))
            ids = list(pool.map(lambda body: client.publish(ORDERS, body).ids[0], bodies))
            deliveries = self.work.receive(100)
            list(pool.map(lambda d: d.ack(), deliveries))
        self.assertEqual(bad.exception().reason, "INVALID_ARGUMENT")
        self.assertEqual(sorted((d.id, d.text) for d in deliveries), sorted(zip(ids, bodies, strict=True)))

    def test_consume_keeps_the_order_of_a_standard_durable(self):
        ledger = self.client.durable(BILLS, "ledger").create()
        self.addCleanup(ledger.delete)
        self.client.publish(BILLS, *"abcdef")
        stop, done = threading.Event(), []

        def handle(d):
            if d.text == "c" and not d.failed_deliveries:
                d.nack(0)  # others would overtake it during a delay
                return
            done.append(d.text)
            if len(done) == 6:
                stop.set()

        ledger.consume(handle, workers=4, prefetch=4, wait=0.1, stop=stop)
        self.assertEqual(done, list("abcdef"))

    def test_failover_stores_once(self):
        self.connect([rig.dead, *rig.servers], auto_keys=False).publish(ORDERS, "a")
        self.behind("stopping", auto_keys=False).publish(ORDERS, "b")
        self.assertTrue(self.behind("lose", "bad-gateway").publish(ORDERS, "c").duplicate)
        self.assertTrue(self.behind("lose").transact(publish={ORDERS: "d"}).duplicate)
        self.behind("lose").map(SEATS, "seats").put("failover" + self.mark, "e", if_absent=True)
        self.assertEqual(self.drain(self.work), ["a", "b", "c", "d"])

    def test_silent_server_is_left(self):
        client = self.behind("silent", timeout=1.5)
        while True:  # on a busy machine, the server that works can be too slow as well
            try:
                client.publish(ORDERS, "a", idempotency_key="silent" + self.mark)
                break
            except Error as e:
                self.assertTrue(e.retryable, e)
        self.assertEqual(self.drain(self.work), ["a"])

    def test_outcomes_are_told_apart(self):
        with self.fails(NotDoneError, "UNAVAILABLE"):
            self.connect(rig.dead, timeout=0.1).publish(ORDERS, "never")
        with self.fails(OutcomeUnknownError, "OUTCOME_UNKNOWN"):
            self.behind("lose", auto_keys=False).publish(ORDERS, "a")
        with self.fails(OutcomeUnknownError, "OUTCOME_UNKNOWN") as caught:
            self.behind("lose", "denied").publish(ORDERS, "b")
        self.assertTrue(self.client.publish(ORDERS, "b", idempotency_key=caught.exception.idempotency_key).duplicate)
        self.assertEqual(self.drain(self.work), ["a", "b"])

    def test_settle(self):
        self.client.publish(ORDERS, "ack", "nack", "release", "reject")
        acked, nacked, released, rejected = self.work.receive(10)
        acked.extend()
        self.assertEqual(self.behind("lose").durable(ORDERS, self.work.name).settle("ack", [acked.receipt]), ["OK"])
        nacked.nack(0)
        released.release()
        rejected.reject("no")
        again = self.work.receive(10)
        self.assertEqual([(d.text, d.failed_deliveries) for d in again], [("nack", 1), ("release", 0)])
        with self.fails(NotDoneError, "NOT_OWNER"):
            released.ack()

    def test_transaction(self):
        bills = self.durable(BILLS)
        self.client.publish(ORDERS, "a")
        [d] = self.work.receive()
        done = self.client.transact(publish={BILLS: ["1", "2"], ORDERS: "b"}, ack=[d], expect_last={ORDERS: d.id})
        self.assertEqual((len(done.ids[BILLS]), done.ids[ORDERS], d.settled), (2, [d.id + 1], True))
        with self.assertRaises(NotDoneError) as gone:
            self.client.transact(publish={BILLS: "3"}, ack=[d.receipt])
        with self.assertRaises(NotDoneError) as changed:
            self.client.transact(publish={BILLS: "3"}, expect_last={ORDERS: d.id})
        self.assertEqual((gone.exception.reason, gone.exception.cause), ("CONFLICT", "delivery-gone"))
        self.assertEqual((changed.exception.reason, changed.exception.cause), ("CONFLICT", None))
        self.assertEqual((self.drain(bills), self.drain(self.work)), (["1", "2"], ["b"]))

    def test_password_without_tls_needs_consent(self):
        far, login = "http://broker.invalid:7403", {"user": "shop", "password": "secret"}  # nothing is sent
        with self.assertRaisesRegex(ValueError, "plain_login=True or PERDURE_CLIENT_PLAIN_LOGIN=true"):
            Client(far, **login)
        Client(far, **login, plain_login=True).close()
        with mock.patch.dict(os.environ, PERDURE_CLIENT_PLAIN_LOGIN="true"):
            Client(far, **login).close()
            self.assertRaises(ValueError, Client, far, **login, plain_login=False)
            self.assertRaises(ValueError, Client, far, token="token")

    def test_delivery_can_be_published(self):
        self.client.publish(ORDERS, Message("a", key="k", fields={"n": 7}, headers={"h": "v"}))
        [d] = self.work.receive()
        self.client.transact(publish={ORDERS: d}, ack=[d])
        [copy] = self.work.receive()
        self.assertEqual((copy.text, copy.key, copy.fields, copy.headers), ("a", "k", {"n": 7}, {"h": "v"}))

    def test_map(self):
        seats = self.client.map(SEATS, "seats").create()
        for key in ("a/b c?%#+ü", "..", "_.", "_x", "a/b", "../~", "/"):
            self.assertIsNone(seats.get(key))
            version = seats.put(key, b"\xff", if_absent=True, ttl=3600)
            entry = seats.get(key)
            self.assertEqual((entry.key, entry.body, entry.version), (key, b"\xff", version))
            newer = seats.put(key, "", if_version=version)
            with self.fails(NotDoneError, "CONFLICT"):
                seats.put(key, "c", if_absent=True)
            with self.fails(NotDoneError, "CONFLICT"):
                seats.delete(key, if_version=version)
            seats.delete(key, if_version=newer)
            self.assertIsNone(seats.get(key))
        keys = [f"row+{i:03}" for i in range(101)]  # one more than a page
        self.client.publish(SEATS, *(Message(key=key) for key in [*keys, "stage"]))
        self.assertEqual([entry.key for entry in seats.entries("row+")], keys)

    def test_missing_version_means_absent(self):
        seats, key = self.client.map(SEATS, "seats").create(), "12A" + self.mark
        seats.delete(key, if_version=None)
        seats.put(key, "Ada", if_version=None)
        with self.fails(NotDoneError, "CONFLICT"):
            seats.put(key, "Bob", if_version=None)
        with self.fails(NotDoneError, "CONFLICT"):
            seats.delete(key, if_version=None)
        self.assertEqual(seats.get(key).text, "Ada")
        seats.put(key, "Bob")
        self.assertEqual(seats.get(key).text, "Bob")
        seats.delete(key)
        self.assertIsNone(seats.get(key))

    def test_missing_last_id_means_no_message(self):
        self.client.transact(publish={ORDERS: "a"}, expect_last={"unused": None})
        with self.fails(NotDoneError, "CONFLICT"):
            self.client.publish(ORDERS, "b", if_last=None)
        with self.fails(NotDoneError, "CONFLICT"):
            self.client.transact(publish={ORDERS: "c"}, expect_last={ORDERS: None})
        self.assertEqual(self.drain(self.work), ["a"])

    def test_watch_continues(self):
        seats = self.client.map(SEATS, "seats")
        self.addCleanup(seats.delete, "w2")
        seats.put("w1", "a")
        # The proxy ends each stream after an event that has an id.
        with closing(self.connect(f"{rig.proxy}/cut").map(SEATS, "seats").watch("w")) as watch:
            seen = [next(watch) for _ in range(3)]
            seats.put("w2", "b")
            seen.append(next(watch))
        seats.delete("w1")
        with closing(seats.watch("w", position=seen[-1].position)) as watch:
            seen.append(next(watch))
        self.assertEqual(
            [(c.kind, c.key, c.entry and c.entry.text) for c in seen],
            [("reset", "", None), ("put", "w1", "a"), ("ready", "", None), ("put", "w2", "b"), ("delete", "w1", None)],
        )

    def test_stop_ends_a_quiet_watch(self):
        stop = threading.Event()
        watch = self.client.map(SEATS, "seats").create().watch("quiet", stop=stop)
        self.assertEqual([next(watch).kind, next(watch).kind], ["reset", "ready"])
        threading.Timer(0.2, stop.set).start()
        self.assertEqual(list(watch), [])

    def test_request_and_reply(self):
        stop = threading.Event()
        with self.consuming(lambda d: d.reply(Message(d.text * 2, fields={"asked": d.is_request})), stop):
            reply = self.client.request(ORDERS, "a")
            stop.set()
        self.assertEqual((reply.text, reply.fields), ("aa", {"asked": True}))
        with self.fails(NotDoneError, "NO_REPLIER"):
            self.client.request(BILLS, "a")

    def test_reply_is_confirmed(self):
        with ThreadPoolExecutor(1) as pool:
            asked = pool.submit(self.client.request, ORDERS, "a")
            [request] = self.work.receive()
            self.assertIs(request.reply("first"), True)
            self.assertEqual(asked.result().text, "first")
        request.ack()

    def test_request_to_a_subject(self):
        self.work, stop = self.client.subscribe_to("python.price", "prices", "shared"), threading.Event()
        self.addCleanup(self.work.delete)
        with self.consuming(lambda d: d.reply(d.subject), stop):
            reply = self.client.request_to("python.price", "a")
            stop.set()
        self.assertEqual(reply.text, "python.price")

    def test_consume_takes_one_message_for_each_worker(self):
        self.client.publish(ORDERS, *"abcde")
        stop, busy = threading.Event(), threading.Barrier(4)
        with self.consuming(lambda _: (busy.wait(), stop.wait()), stop, workers=3):
            busy.wait()
            self.assertEqual(self.drain(self.work), ["d", "e"])
            stop.set()

    def test_consume_repeats_after_a_failure(self):
        self.client.publish(ORDERS, "a")
        stop, failures = threading.Event(), []

        def handle(d):
            failures.append(d.failed_deliveries)
            if len(failures) == 1:
                raise RuntimeError("no cheese")
            stop.set()

        with self.assertLogs("perdure") as logs:
            self.work.consume(handle, stop=stop)
        self.assertEqual(failures, [0, 1])
        self.assertIn("no cheese", logs.output[0])

    def test_dead_letter_has_the_error_of_the_handler(self):
        self.client.publish("python-jobs", "a")
        stop = threading.Event()

        def handle(_):
            stop.set()
            raise RuntimeError("no cheese \udcff" + "!" * 5000)

        with self.assertLogs("perdure"):
            self.client.durable("python-jobs", "once").consume(handle, stop=stop)
        [letter] = self.client.durable("python-failed", "letters").receive(wait=60)
        self.assertRegex(letter.headers["_perdure-error"], "^RuntimeError: no cheese")
        self.client.transact(publish={ORDERS: letter}, ack=[letter])
        self.assertEqual([(d.text, d.headers) for d in self.work.receive()], [("a", {})])

    def test_consume_keeps_a_message_whose_lease_is_lost(self):
        self.client.publish(ORDERS, "a")
        stop = threading.Event()

        def handle(d):
            self.work.settle("release", [d.receipt])
            d.lost.wait()
            stop.set()

        self.work.consume(handle, lease=1, stop=stop)
        self.assertEqual(self.drain(self.work), ["a"])

    def test_consume_stops_cleanly(self):
        self.client.publish(ORDERS, "a")
        stop, begun, finish, handled = threading.Event(), threading.Event(), threading.Event(), []
        with self.consuming(lambda d: (handled.append(d), begun.set(), finish.wait()), stop, workers=2, wait=60):
            begun.wait()
            stop.set()
            self.client.publish(ORDERS, "b")  # for the receive that still waits
            finish.set()
        self.assertEqual([(d.text, d.settled) for d in handled], [("a", True)])
        self.assertEqual([(d.text, d.failed_deliveries) for d in self.work.receive(10, wait=0)], [("b", 0)])

    def test_consume_ends_at_a_permanent_error(self):
        with self.fails(NotDoneError, "NO_SUCH_DURABLE"):
            self.client.durable(ORDERS, "missing").consume(print)

    def site(self, promotion, release=None):
        """Starts a fake server. It holds each publish until release. It returns its address and the numbers it got."""
        got = []

        class Handler(BaseHTTPRequestHandler):
            def do_HEAD(self):
                self.send_response(200)
                self.send_header("Perdure-Promotion", promotion)
                self.end_headers()

            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                got.append(self.headers["Perdure-Promotion"])
                if release:
                    release.wait()
                    return
                self.do_HEAD()
                self.wfile.write(b'{"ids":["1"],"interested":1,"duplicate":false}')

            def log_message(self, *_):
                pass

        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}", got

    def test_promotion_is_followed(self):
        release = threading.Event()
        (east, in_east), (west, in_west) = self.site("0", release), self.site("2")
        self.addCleanup(release.set)
        client = self.connect([east, east, east, west], timeout=300)
        client.publish(ORDERS, "a")
        client.publish(ORDERS, "b")
        self.assertEqual((in_east, in_west), (["0"], ["2", "2"]))

    def test_tls_passes_a_proxy(self):
        tunnels = []

        class Handler(BaseHTTPRequestHandler):
            def do_CONNECT(self):
                tunnels.append(self.path)
                with socket.create_connection(tuple(rig.secured.removeprefix("https://").split(":"))) as server:
                    self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                    other = {server: self.connection, self.connection: server}
                    with suppress(OSError):
                        while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                            other[source].sendall(data)

        proxy = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=proxy.serve_forever).start()
        self.addCleanup(proxy.shutdown)
        tls = ssl.create_default_context(cafile=rig.ca)
        tls.load_cert_chain(rig.cert, rig.key)
        client = self.connect(rig.secured, tls=tls, token=rig.token, proxy=f"http://127.0.0.1:{proxy.server_port}")
        client.publish("default", "a")
        self.assertEqual(set(tunnels), {rig.secured.removeprefix("https://")})

    def test_logins(self):
        tls = ssl.create_default_context(cafile=rig.ca)
        with self.assertRaisesRegex(Error, "certificate"):  # a reset can overtake the alert, so the class varies
            self.connect(rig.secured, tls=tls).publish("default", "a")
        tls.load_cert_chain(rig.cert, rig.key)
        with self.fails(NotDoneError, "TLS"):
            self.connect(rig.secured).publish("default", "a")
        with self.fails(NotDoneError, "PERMISSION_DENIED"):
            self.connect(rig.secured, tls=tls).publish("default", "a")
        with self.fails(NotDoneError, "UNAUTHENTICATED"):
            self.connect(rig.secured, tls=tls, token="wrong").publish("default", "a")
        self.connect(rig.secured, tls=tls, user="shop", password=rig.password).publish("default", "a")
        self.connect(rig.secured, tls=tls, token=lambda: rig.token).publish("default", "a")


class AsyncScenarios(Scenarios):
    door, mark = doors.looped, " async"
    test_values_stay_exact = None  # TestScenarios expects one such message of each package


if __name__ == "__main__":
    unittest.main(verbosity=2, warnings="error")
