"""What make.py publishes and look.py repeats or expects."""

import os

from talk import ask, must, one, publish, until

here = os.path.dirname(os.path.abspath(__file__))
DEFINITION = open(here + "/realm.yaml", encoding="utf-8").read()
SECURITY = """security:
  users:
    - {name: keeper, allow: [{may: [backup]}]}
    - {name: alice, allow: [{may: [publish], endpoints: [amqp]}]}
    - {name: admin, allow: [{may: [write-realm]}, {may: [administer, coordinate], clusters: ['*']},
        {may: [publish, subscribe, browse, create-durables], endpoints: ['*']}]}
"""
OFFICE = "büro/2 a"
SOON = 20  # the seconds of a delay that ends during each check
PRIORITIES = [0, 9, 3, "3", 99, None, 5, 9, 1, "high", 5, 2]  # of "ranked 1" to "ranked 12"
IMPORT = "".join('{"body":"line %d"}\n' % n for n in range(1, 61))

EVERY_TYPE = {
    "t": True,
    "b": ("b", -128),
    "B": ("B", 255),
    "s": ("s", -32768),
    "u": ("u", 65535),
    "I": ("I", -(2**31)),
    "i": ("i", 2**32 - 1),
    "l": 2**53 + 1,
    "L": ("L", -(2**63)),
    "f": ("f", 1.5),
    "d": -2.5e300,
    "D": ("D", b"\2\0\0\x30\x39"),
    "S": "grüße",
    "no UTF-8": ("S", b"\xff\0"),
    "x": b"\0\xfe",
    "T": ("T", 7258118400),
    "V": ("V", b""),
    "A": [1, "two", [("b", 3)], {"four": 4.0}],
    "F": {"z": {}, "a": []},
    "": "no name",
    "_perdure-reason": "not ours",
}
EVERY_PROPERTY = dict(
    content_type="application/x-golden",
    content_encoding="identity",
    headers=EVERY_TYPE,
    delivery_mode=2,
    priority=7,
    correlation_id=b"\xff\0c",
    reply_to="answers",
    expiration="3600000",
    message_id="m-1",
    timestamp=1798675200,
    type="kind",
    user_id="admin",
    app_id="golden",
    cluster_id="c",
)
TYPED = [
    ("every", bytes(range(256)), EVERY_PROPERTY),
    ("", b"", {}),
    (b"\xff.key", b"empty values", dict(content_type="", headers={}, delivery_mode=1, priority=0, timestamp=0)),
    ("large", b"0123456789" * 30000, {}),
]

EXCHANGES = {
    "typed": dict(kind="fanout"),
    "direct": dict(kind="direct", args={"alternate-exchange": "rest"}),
    "rest": dict(kind="fanout", durable=False),
    "topic": dict(kind="topic"),
    "headers": dict(kind="headers"),
    "inner": dict(kind="fanout", internal=True),
    "brief": dict(kind="fanout", auto_delete=True),
    "dead": dict(kind="direct"),
}
to = lambda key: {"x-dead-letter-exchange": "dead", "x-dead-letter-routing-key": key}
ODD = "_ü#%/ " + "n" * 240
QUEUES = {name: {} for name in ["typed", "a", "b", "c", "rest", "held", "grave", "again", ODD]} | {
    "ranks": {"x-max-priority": ("b", 5)},
    "limited": {"x-queue-type": "quorum", "x-delivery-limit": ("I", 2)} | to("grave"),
    "ring": {"x-max-length": ("s", 2)} | to("grave"),
    "hour": {
        "x-message-ttl": 3600000,
        "x-expires": 3600000,
        "x-max-length-bytes": 100000,
        "x-single-active-consumer": True,
        "x-consumer-timeout": 600000,
        "x-queue-mode": "lazy",
        "mine": [1],
    },
    "full": {"x-max-length": 1, "x-overflow": "reject-publish"},
    "source": to("full"),
    "loop": to("loop"),
    "hidden": {"x-dead-letter-exchange": "dead"},
}
BINDINGS = [
    ("typed", "typed"),
    ("direct", "a", "a"),
    ("direct", "b", "b"),
    ("direct", "hidden", "hidden"),
    ("rest", "rest"),
    ("topic", "a", "eu.*"),
    ("topic", "b", "#.paid"),
    ("topic", "inner", "us.#", None, True),
    ("inner", "c"),
    ("headers", "a", "", {"x-match": "all", "n": ("b", 1), "s": "x"}),
    ("headers", "b", "", {"x-match": "any", "n": 2, "s": "x"}),
    ("amq.topic", "c", "news.*"),
    ("brief", "c"),
    ("dead", "grave", "grave"),
    ("dead", "full", "full"),
    ("dead", "loop", "loop"),
]
# Each has the queues that must get it.
ROUTES = [
    ("direct", "a", {}, "a"),
    ("direct", "unbound", {}, "rest"),
    ("direct", "a", {"CC": ["b"]}, "a b"),
    ("topic", "eu.paid", {}, "a b"),
    ("topic", "us.x.paid", {}, "b c"),
    ("headers", "", {"n": 1, "s": "x"}, "a b"),
    ("headers", "", {"n": 2}, "b"),
    ("amq.topic", "news.eu", {}, "c"),
]


def declare(c):
    for name, how in EXCHANGES.items():
        c.exchange(name, **how)
    for name, args in QUEUES.items():
        c.queue(name, args)
    c.queue("unused", durable=False, auto_delete=True)


def route(c, word):
    return [c.publish(exchange, key, f"{word} {n}", headers=headers) for n, (exchange, key, headers, _) in enumerate(ROUTES)]


def keyed(automatic):
    return [
        must(publish("once", "automatic", Idempotency_Key=automatic)),
        must(publish("once", "chosen", given={"delay": "2h", "must_be_wanted": True}, Idempotency_Key="order-17")),
    ]


def question(timeout):
    return ask("POST", "endpoints/asks/requests", {"message": {"body": "how much?"}}, timeout=timeout, Idempotency_Key="question-1")


def crossed():
    until("the link has no backlog", lambda: all(p["state"] == "running" and not p.get("backlog") for p in one("link", "ls")["links"]))
