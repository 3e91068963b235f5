"""The input of the release, which look.py repeats or expects."""

import json
import os
import time

from session import batch
from talk import PASSWORD, is_ready, one, run, until, values

here = os.path.dirname(os.path.abspath(__file__))
DEFINITION = open(here + "/realm.yaml", encoding="utf-8").read()
SOON = 15  # the seconds of a delay that ends during each check
HOUR = 3600000
SINGLE = 600  # messages with an entry and a time of their own
IMPORT = "".join('{"body":"line %d","fields":{"line":true}}\n' % n for n in range(1, 61))
LOGINS = {"shop": "grüße-test", "sender": "test", "clear": "clear-test-password"}
PROPERTIES = dict(content_type="application/x-golden", delivery_mode=2, priority=7, correlation_id=b"\xff\0c", message_id="m-1", timestamp=1798675200)
numbered = lambda word, *numbers: [f"{word} {n}" for n in numbers]

to = lambda key: {"x-dead-letter-exchange": "dead", "x-dead-letter-routing-key": key}
QUORUM, FULL = {"x-queue-type": "quorum"}, {"x-max-length": 1, "x-overflow": "reject-publish"}
ODD = "ü:#%/ " + "n" * 200
EXCHANGES = {
    "later": ("x-delayed-message", {"x-delayed-type": "topic"}),
    "soon": ("x-delayed-message", {"x-delayed-type": "fanout"}),
    "by-key": ("x-consistent-hash", {}),
    "by-header": ("x-consistent-hash", {"hash-header": "who"}),
    "by-id": ("x-consistent-hash", {"hash-property": "message_id"}),
    "by-time": ("x-consistent-hash", {"hash-property": "timestamp"}),
    "by-key-later": ("x-delayed-message", {"x-delayed-type": "x-consistent-hash"}),
}
HASHED, SHARDS = [name for name in EXCHANGES if name.startswith("by-")], {"shard.a": "1", "shard.b": "2", "shard.c": "3"}
QUEUES = {name: {} for name in ["audit", "soon", "reminders", "moved", "bills.capped", "bills.far", "weighed", *SHARDS]} | {
    "full": FULL,
    "crowded": FULL,
    "source": to("full"),
    ODD: to("full"),
    "kept": QUORUM | to("nowhere") | {"x-dead-letter-strategy": "at-least-once"},
    "urgent": QUORUM | to("grave"),
    "ranks": {"x-max-priority": 255},
    "ring": {"x-max-length": 2} | to("grave"),
    "twin.a": {"x-max-length": 2, "x-overflow": "reject-publish"},
    "twin.b": FULL,
}
BINDINGS = [
    ("dead", "full", "full"),
    ("dead", "audit", "full"),
    ("dead", "grave", "grave"),
    ("soon", "soon"),
    ("later", "reminders", "remind.#"),
    ("later", "crowded", "crowded"),
    ("amq.fanout", "twin.a"),
    ("amq.fanout", "twin.b"),
    ("amq.direct", "later", "remind.through", None, True),
] + [(x, q, weight) for x in HASHED for q, weight in SHARDS.items()]


def declare(c):
    for name, (kind, args) in EXCHANGES.items():
        c.exchange(name, kind, args)
    for name, args in QUEUES.items():
        c.queue(name, args)


def hashed(c):
    """A key must reach the same queue for ever, or its messages lose their order."""
    return [
        c.publish(x, f"key-{n}", f"{x} {n}", **(dict(headers={"who": n if n % 2 else f"who-{n}"}, message_id=f"id-{n}", timestamp=1798675200 + n) if n else {}))
        for x in HASHED
        for n in range(8)
    ]


def transactions(s):
    """The second is refused, because its condition holds only after the third."""
    return [
        s.transact(1, [("debit", batch(b"debit 1")), ("credit", batch(b"credit 1")), ("debit", batch(b"debit 2"))]),
        s.transact(2, [("debit", batch(b"refused"))], last=("debit", 3)),
        s.transact(3, [("debit", batch(b"debit 3"))], last=("debit", 2)),
    ]


def refill(file, timeout="8s"):
    return run("durable", "restore", "refilled", "keep", file, "--round", "1", "--timeout", timeout)


def setup(password=PASSWORD, definitions=here + "/definitions.json"):
    return ["--setup-user", "admin", "--setup-password", password, "--setup-definitions", definitions]


def many_queues():
    d = json.load(open(here + "/definitions.json"))
    d["queues"] += [d["queues"][0] | {"name": f"bills.{n}"} for n in range(150)]
    with open("many.json", "w") as file:
        json.dump(d, file)
    return "many.json"


def crossed():
    until("the link has no backlog", lambda: all(p["state"] == "running" and not p.get("backlog") for p in one("link", "ls")["links"]))


def up(*servers):
    """A server with a suspended cluster is not ready."""
    until(
        "all clusters have leaders",
        lambda: (
            [is_ready(n) for n in servers] and (r := run("cluster", "ls")).returncode == 0 and all(c.get("leader") for c in values(r.stdout)[0]["clusters"])
        ),
    )


def settled():
    def ended():
        r = run("amqp", "queues")
        return r.returncode == 0 and not any(q.get("unacked") or q.get("consumers") for q in values(r.stdout)[0]["queues"]) or time.sleep(1)

    until("the old connection has lost its messages", ended)
