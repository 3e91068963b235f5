"""own.py URL... is a worker that creates its own durable on a plain perdure dev, and later adds a pattern.

TestWorkerOnPlainDev in integration/clients starts it, and looks for its dead letter.
Each publisher is a process of its own.
"""

import multiprocessing
import sys
import threading
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.sharedctypes import Synchronized
from multiprocessing.synchronize import Event

from perdure import Client, Delivery, Message, Rules

URLS, PATIENCE, MAX_PAIRS = sys.argv[1:], 90, 20_000
OLD, NEW = "jobs.mail.*", "jobs.print.*"


def until(condition: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > end:
            raise AssertionError("the condition has not come true")
        time.sleep(0.01)


def job(subject: str, text: str, priority: int) -> Message:
    return Message(text, fields={"subject": subject, "priority": priority})


def publish(url: str, name: int, confirmed: "Synchronized[int]", stop: Event) -> None:
    """Publishes a message for each pattern, and counts the pairs."""
    with Client(url) as client:
        while not stop.wait(0.002) and (n := confirmed.value) < MAX_PAIRS:
            client.publish("default", job("jobs.mail.a", f"mail {name} {n}", n % 10))
            client.publish("default", job("jobs.print.a", f"print {name} {n}", n % 10))
            confirmed.value += 1


class Worker(unittest.TestCase):
    def test_own_durable(self) -> None:
        client, processes = self.enterContext(Client(URLS)), multiprocessing.get_context("spawn")
        rules = Rules(max_deliveries=3, backoff=[0.1, 0.25], dead_letter="dead-letters", priorities=10)
        work = client.durable("default", "jobs").create("shared", subjects=OLD, rules=rules)
        self.assertEqual({key: work.rules.get(key) for key in rules}, rules)

        seen: list[str] = []

        def handle(d: Delivery) -> None:
            seen.append(d.text)
            if d.text == "bad":
                raise RuntimeError("no cheese")

        backlog = {"report": 0, "password": 9, "bad": 1, "invoice": 5}
        client.publish("default", *(job("jobs.mail.a", text, priority) for text, priority in backlog.items()))
        stop, enough, pool = threading.Event(), processes.Event(), self.enterContext(ThreadPoolExecutor())
        self.addCleanup(stop.set)
        self.addCleanup(enough.set)
        consuming = pool.submit(work.consume, handle, prefetch=20, wait=0.2, stop=stop)
        until(lambda: len(seen) == 6)
        self.assertEqual((seen[:3], sorted(seen[3:])), (["password", "invoice", "bad"], ["bad", "bad", "report"]))
        seen.clear()

        counts = [processes.Value("i") for _ in URLS[:2]]
        publishers = [processes.Process(target=publish, args=(URLS[i], i, n, enough)) for i, n in enumerate(counts)]
        for publisher in publishers:
            publisher.start()
        until(lambda: all(n.value >= 50 for n in counts))
        before = [n.value for n in counts]
        work.change(subjects=[OLD, NEW])
        after = [n.value + 1 for n in counts]  # one pair may be on its way
        until(lambda: all(n.value >= least + 50 for n, least in zip(counts, after, strict=True)))
        enough.set()
        for publisher in publishers:
            publisher.join()
            self.assertEqual(publisher.exitcode, 0)
        client.publish("default", job("jobs.print.a", "last", 0))
        until(lambda: "last" in seen)
        stop.set()
        consuming.result()

        self.assertEqual(work.rules.get("priorities"), 10)
        want = ["last"]
        for name, count in enumerate(counts):
            first = next((n for n in range(before[name], after[name]) if f"print {name} {n}" in seen), after[name])
            want += [f"mail {name} {n}" for n in range(count.value)]
            want += [f"print {name} {n}" for n in range(first, count.value)]
        self.assertCountEqual(seen, want)
        self.assertEqual(work.receive(wait=0), [])


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
