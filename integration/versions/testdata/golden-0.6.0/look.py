"""look.py PROGRAM WAY opens a copy, continues its work, and prints one fact a line: [what, value].

It prints only keys that release 0.6.0 has, so a later version may add others. A third argument of fact() says what is right.
Only the way habits makes a write whose result a default decides.
"""

import glob
import json
import os
import re
import shutil
import subprocess
import sys

import wire
from published import (
    AHEAD,
    DEFINITION,
    EXPIRED,
    HISTORY,
    KEYED,
    LOGINS,
    PROPERTIES,
    REPLAYED,
    RETAINED,
    REWOUND,
    SHOP,
    canonical,
    digest,
    european,
    here,
    numbered,
    order,
    put,
    text,
    texts,
    transactions,
)
from session import Session
from talk import (
    PASSWORD,
    apply,
    ask,
    at,
    begin,
    bodies,
    caught_up,
    channel,
    crash,
    durable,
    healthy,
    leader,
    lines,
    log_in,
    manage,
    must,
    one,
    publish,
    ready,
    receive,
    run,
    settle,
    show,
    start,
    until,
)

MESSAGE = "id stamp key ttl fields headers body body_base64"
way, kept = sys.argv[2], json.load(open(here + "/kept.json"))
old = kept.get(way, kept["realm"])
ids = lambda found: [int(m["id"]) for m in found]
alive = lambda found: [m for m in found if int(m["id"]) not in EXPIRED]
entries = lambda name: {m["key"]: m["body"] for m in lines("map", "ls", *name.split("/"))}
untyped = lambda value: value["_time"] if isinstance(value, dict) else value  # browse prints a time as a string
content = lambda m: {
    "body": m["body"],
    "key": m.get("key"),
    "fields": {k: untyped(v) for k, v in (m.get("fields") or {}).items()},
    "headers": m.get("headers") or {},
}
SHARED = {"tin": "7", "iron": "9", "zinc": "published", "lead": "2"}
MAPS = {
    "own/price": {"tin": "3300", "gold": "2400", "lead": "2"},
    "own/stock": {"tin": "7"},
    "own/extra": {"tin": "soft"},
    "own/latest": {"tin": "published"},
    "turned/left": {"tin": "3", "zinc": "2"},
    "turned/right": {"tin": "1"},
} | {"common/" + name: SHARED for name in ("left", "right", "extra", "latest")}
FEEDS = {"own/feed": ["published"], "common/feed": ["3300", "7", "2400", "9", "published", "2"]}
LIMITED = {
    "oldest": range(8, 13),
    "serial": range(7, 13),
    "newest": range(1, 6),
    "letters": range(5, 13),
    "heir": range(9, 13),
    "dynamic": range(9, 13),
    "ruled": range(10, 13),
}


def pick(value, keys):
    return {k: value[k] for k in keys.split() if value.get(k) not in (None, "", False, {}, [])}


def fact(what, value, *right):
    print(canonical([what, value] + (["WRONG; right is", right[0]] if right and right[0] != value else [])), flush=True)


def same(what, found, right):
    """For long lists."""
    at = next((n for n, (a, b) in enumerate(zip(found, right)) if a != b), None)
    fact(what, [len(found), "all are right" if at is None else found[at]], [len(right), "all are right" if at is None else right[at]])


def took(name, count):
    """Receives and acknowledges. A busy machine must not change the result: it waits long for what should come, and briefly for more."""
    got = []
    while more := receive(name, 1000, "30s" if len(got) < count else "200ms"):
        got += more
        must(ask("POST", durable(name) + "/settle", {"ack": [m["receipt"] for m in more]}))
    return got


def drain(c, queue, count):
    return [until("a message is in " + queue, lambda: c.get(queue), 45) for _ in range(count)] + list(iter(lambda: c.get(queue), None))


def code(call, *args, **more):
    try:
        call(*args, **more)
        return 200
    except wire.Closed as closed:
        return closed.args[0]


def parts(document):
    """The words of a definition, whatever its layout. A later version may print more."""
    return set(re.findall(r"[^\s,\[\]{}'\"]+", document))


# ---- What is there


def realm():
    status = one("status")
    fact("level 4 or more", {x.get("level", 0) >= 4 for x in [status] + status["clusters"]} == {True}, True)
    words = parts(one("realm", "get")["document"])
    fact(
        "words that the definition has lost",
        sorted({"compression:", "zstd", "s2", "tags:", "description:", "configure:", "templates:", "own_rules:", "orders.>"} - words),
        [],
    )


def identical():
    same = lambda: all(len({(s.get("applied"), s.get("state_hash")) for s in c["services"]}) == 1 for c in one("status")["clusters"])
    fact("the replicas are identical", until("the replicas are identical", same, 90))


def verified():
    """A replica that misreads its files could repair them, or copy all from another. That must not pass."""
    found = [one("cluster", "verify", name) for name in ("main", "side")]
    fact("whole, and repairs", [[v["whole"], sum(r.get("repaired", 0) for r in v["replicas"])] for v in found], [[True, 0]] * 2)
    fact("events of damage", sorted({e["kind"] for e in one("events")["events"] if re.search("^data-|fenced|rejoin|messages-lost", e["kind"])}), [])


def files():
    for path in sorted(glob.glob(glob.escape(here) + "/*/*.state")):
        name = os.path.relpath(path, here)
        fact("file " + name, pick(one("state", "verify", path), "valid state_hash stores batches messages pending"))
        fact("manifest of " + name, pick(one("state", "show", path), "cluster cluster_id cluster_time level epoch applied independent_maps lineages histories"))
        exported = [pick(m, "store durables maps count " + MESSAGE) for m in lines("state", "export", path)]
        for store in sorted({m["store"] for m in exported} - {"amqp-topology"}):
            fact(f"export of {store} from {name}", [len(found := [m for m in exported if m["store"] == store]), digest(found)])
    fact("manifest of backup", pick(one("restore", unpacked("backup"), "--check"), "format realm realm_revision made servers"))


def keys():
    """A key lives for ten minutes of the cluster's time, so this comes first."""
    for name, call in KEYED.items():
        first, again = old["keyed"][name], call()
        fact(
            "publish key of " + name,
            again if isinstance(again, str) else [pick(again, "ids revision") == pick(first, "ids revision"), again.get("duplicate", True)],
            [True, True],
        )
    fact("a used key with other content", publish("zstd", "other", Idempotency_Key="texts"), "CONFLICT")


def maps():
    for name, right in MAPS.items():
        fact("map " + name, entries(name), right)
    fact(
        "revisions",
        {name: must(ask("GET", "endpoints/%s/maps/%s/keys/tin" % tuple(name.split("/"))))["revision"] for name in old["revisions"]} == old["revisions"],
        True,
    )
    for name, right in FEEDS.items():
        fact("standard durable " + name, [m["body"] for m in took(name, len(right))], right)
    fact("puts from before maps: independent", [b for b in bodies("turned/feed") if b != "x"], ["1", "2"])


def compressed():
    right = [content(m) for m in texts(1, 220)]
    for store in "zstd", "s2":
        same(
            "retained in " + store, [content(m) for m in lines("browse", store) if store == "zstd" or m["id"] > 150], right if store == "zstd" else right[150:]
        )
        same("delivered by " + store, list(map(content, took(store + "/all", 70))), right[150:])
        same("selected by " + store, list(map(content, took(store + "/some", 22))), right[9::10])
        fact("last values of " + store, entries(store + "/latest") == {"k0": text(219), "k1": text(220), "k2": text(218)}, True)


def durables():
    listed = {f"{d['store']}/{d['name']}": d for d in one("durable", "ls")["durables"]}
    for name in [*("limited/" + n for n in [*LIMITED, "weighed"]), *("jobs/" + n for n in ("plain", "dynamic", "careful", "careless"))]:
        d = listed[name]
        fact("durable " + name, pick(d, "type dynamic template pending matched acked") | pick(d.get("dropped") or {}, "discarded failed expired purged"))
    rules = lambda name, key: pick(show(name).get(key) or {}, "message_limit byte_limit max_deliveries dead_letter")
    for name, key in ("limited/dynamic", "rules"), ("limited/heir", "rules"), ("limited/ruled", "own_rules"), ("jobs/careful", "rules"):
        fact(f"{key} of {name}", rules(name, key))

    letters = [m for m in lines("browse", "failed")]
    fact(
        "dead letters",
        sorted([m["body"]] + [m["headers"].get("_perdure-" + h) for h in ("store", "durable", "id", "reason")] for m in letters),
        [["job 1", "jobs", "careful", "1", "no card"], ["job 2", "jobs", "careful", "2", "max_deliveries"]]
        + [[f"limited {n}", "limited", "letters", str(n), "discarded"] for n in (1, 2, 3, 4)],
    )
    for name, right in LIMITED.items():
        fact("left in limited/" + name, [m["body"] for m in took("limited/" + name, len(right))], numbered("limited", *right))
    fact("left in limited/weighed", [m["body"] for m in took("limited/weighed", 1)])
    for name, right in ("plain", (2, 4, 5)), ("dynamic", (2, 4, 5)), ("careful", (4, 5)), ("careless", (4, 5)):
        fact(
            "left in jobs/" + name, [[m["body"], m["failed_deliveries"]] for m in took("jobs/" + name, len(right))], [[f"job {n}", 2 * (n == 2)] for n in right]
        )
    one("deadletter", "redrive", "failed")
    fact(
        "the dead letters return",
        [[m["body"] for m in took(name, n)] for name, n in (("jobs/careful", 2), ("limited/letters", 4))],
        [numbered("job", 1, 2), numbered("limited", 1, 2, 3, 4)],
    )


def history():
    found = alive(lines("browse", "history"))
    same("retained ids", ids(found), RETAINED)
    same("retained content", list(map(content, found)), [content(order(n)) for n in RETAINED])
    fact("their stamps", digest([m["stamp"] for m in found]) == old["stamps"], True)
    same("their times to live", ids(m for m in found if m.get("ttl", "").startswith("80000h")), [n for n in RETAINED if n % 10 == 0 and n <= REWOUND])
    same("by subject", ids(alive(lines("browse", "history", "--subject", "orders.eu.paid"))), [n for n in RETAINED if n % 15 == 0])
    same("by field", ids(alive(lines("browse", "history", "--match", '{"n":{"min":990,"max":1210}}'))), [n for n in RETAINED if 990 <= n <= 1210])
    same("from a purged id", ids(lines("browse", "history", "--from-id", "1100", "--count", "3")), [1201, 1202, 1203])
    same("from a time", ids(lines("browse", "history", "--from-time", old["stamp of 2500"])), [n for n in RETAINED if n >= 2500])
    fact("what a retention by count has left", [m["body"] for m in lines("browse", "window")], numbered("window", *range(73, 123)))

    same("the replay continues", list(map(content, took("history/replay", len(rest := RETAINED[REPLAYED:])))), [content(order(n)) for n in rest])
    fact("leases in a replay", [settle("history/europe", "ack", receipt) for receipt in old["leased"]], ["OK"] * 3)
    same("the replay by subject continues", ids(took("history/europe", len(rest := european(n for n in RETAINED if n >= 1400)[3:]))), rest)
    same(
        "a durable that began in the past",
        ids(took("history/late", len(rest := [n for n in sorted(RETAINED + AHEAD) if n >= 2000 and n % 5 == 0][20:]) - 1)),
        [n for n in rest if n not in AHEAD],
    )
    one("durable", "rewind", "history", "replay", "--earliest")
    same("a new replay", ids(took("history/replay", len(RETAINED))), RETAINED)
    one("durable", "rewind", "history", "europe", "--from-time", old["stamp of 2500"])
    same("a new replay from a time", ids(took("history/europe", len(rest := european(n for n in RETAINED if n >= 2500)))), rest)
    fact("the next id", int(must(publish("history", order(HISTORY + 1)))["ids"][0]) > HISTORY, True)


def session():
    s = Session(at(leader("side")), "loaded", *old["session"])
    again, new = transactions(s, 3, 4)
    s.drop()
    fact("the session has outlasted a load", [again, new.get("duplicate")], [old["outcomes"][2] | {"duplicate": True}, False])
    fact(
        "each once",
        [[m["body"] for m in lines("browse", "loaded")], [m["body"] for m in took("loaded/keep", 3)]],
        [numbered("loaded", 1, 2, 3, 4), numbered("loaded", 2, 3, 4)],
    )


def host():
    c = channel()
    found = drain(c, "texts", 20)
    same(
        "compressed over AMQP",
        [[m["body"].decode(), wire.decoded(m["properties"])] for m in found],
        [[text(n) * 5, wire.decoded(wire.properties(headers={"n": n}, **PROPERTIES))] for n in range(1, 21)],
    )
    for queue, *right in ("ring", 3, 4, 5), ("plain", 2, 3, 4, 5), ("mortal", 4, 5):
        fact("left in queue " + queue, [m["body"].decode() for m in drain(c, queue, len(right))], numbered(queue, *right))
    fact(
        "dead letters of a queue",
        [[m["body"].decode(), wire.decoded(m["properties"])["headers"]["x-death"][0]["reason"]] for m in drain(c, "grave", 3)],
        [["mortal 1", "maxlen"], ["mortal 2", "maxlen"], ["mortal 3", "rejected"]],
    )
    c.close()


def users():
    tags = lambda x: sorted(x["tags"])
    fact(
        "tags of users",
        {u["name"]: tags(u) for u in manage("GET", "users")},
        {"admin": ["administrator"], "billing": ["management", "team-b"], "shop": ["monitoring", "robot"]},
    )
    fact(
        "virtual hosts",
        {v["name"]: [v["description"], tags(v)] for v in manage("GET", "vhosts")},
        {"/": ["Grüße: the shop", ["eu", "golden"]], "made": ["by the API", ["one", "two"]]},
    )
    fact("patterns of shop", {k: v for k, v in manage("GET", "permissions/%2F/shop").items() if k in SHOP}, SHOP)
    for user, right in ("billing", [200, 403, 200, 403, 200, 200, 403]), ("shop", [403, 403, 200, 200, 403, 403, 200]):
        c = channel(user=user, password=LOGINS[user])
        (
            fact(
                "what " + user + " may do",
                [
                    code(c.queue, "billing.new"),
                    code(c.queue, "other"),
                    code(c.publish, "billing.in", "", user),
                    code(c.publish, "", "plain", user),
                    code(c.get, "billing.due"),
                    code(c.get, "audit"),
                    code(c.get, "ring"),
                ],
                right,
            ),
            c.close(),
        )
    fact("a wrong password", code(channel, user="shop", password="wrong"), 403)


def work():
    for part in keys, realm, session, maps, compressed, durables, history, host, users:
        part()


# ---- The ways


def unpacked(name):
    if os.path.isdir(f"{here}/{name}"):
        shutil.copytree(f"{here}/{name}", name, dirs_exist_ok=True)
    else:
        subprocess.run(["tar", "-xJf", f"{here}/{name}.tar.xz"], check=True)
    return name


def three(directory):
    begin(directory, (1, 2, 3), (1, 2, 3), login=True), start(1, 2, 3), ready(1, 2, 3, seconds=180)


def risen():
    """Old data rises to level 4 by itself. With GOLDEN_UPGRADE, the operator raises it to level 5."""

    def has(level):
        status = one("status")
        return all(x.get("level", 0) == level for x in [status] + status["clusters"])

    until("all have level 4", lambda: has(4))
    if os.environ.get("GOLDEN_UPGRADE"):
        run("realm", "upgrade", "--yes")  # it raises the level, and may then stop at a default that is in use
        until("all have level 5", lambda: has(5))


def stopped():
    three(unpacked(way)), risen(), identical(), verified(), work(), identical()


def backup():
    three("restored"), one("restore", unpacked("backup")), work(), identical()


def explicit(definition):
    """A later version may give new elements other defaults, so this says what 0.6 did."""
    definition = definition.replace("      - name: common\n", "      - name: common\n        maps: shared\n")
    return re.sub(r"(_limit: \d+)(?=[,}])(?!, discard:)", r"\1, discard: oldest", definition)


def empty():
    begin("loaded", (1,), (1,)), start(1), ready(1)
    for user, password in (LOGINS | {"admin": PASSWORD}).items():
        one("user", "create", user, input=password + "\n")
    (
        apply(explicit(DEFINITION).split("security:")[0] + "    - {name: made, cluster: main, description: by the API, tags: [one, two]}\n" + old["security"]),
        log_in(),
    )


def state():
    files(), empty(), unpacked("state")
    for name in "side", "main":
        one("cluster", "restore", name, f"state/{name}.state")
    work()


def export():
    empty(), unpacked("export"), must(ask("PUT", durable("common/extra"), {"kind": "map"}))
    for store, file in ("own", "own.jsonl"), ("turned", "own.csv"), ("common", "common.jsonl"), ("zstd", "zstd.jsonl"), ("jobs", "jobs.jsonl"):
        one("store", "import", store, "export/" + file)
    for name in "price", "stock", "extra":
        fact("imported map " + name, [entries("own/" + name), entries("turned/" + name)], [MAPS["own/" + name]] * 2)
    fact(
        "imported publishes",
        [bodies("own/feed"), bodies("turned/feed"), bodies("common/feed"), bodies("jobs/plain")],
        [FEEDS["own/feed"]] * 2 + [FEEDS["common/feed"], numbered("job", 2, 4, 5)],
    )
    fact("imported shared maps", [{k: v for k, v in entries("common/" + name).items() if k in SHARED} for name in ("left", "right", "extra")], [SHARED] * 3)
    same("imported texts", [content(m) for m in lines("browse", "zstd")], [content(m) for m in texts(1, 220)])


def behind():
    begin(unpacked(way), (1,), (2, 1), login=True), start(1, 2), ready(1, seconds=180), caught_up(), identical(), verified(), one("site", "switch", "west")
    work(), identical()


def memory():
    begin(unpacked(way), (1, 2, 3), (1, 2, 3)), start(1, 2, 3, flags=["--load"]), ready(1, 2, 3, seconds=180), healthy()
    s = Session(at(leader("side")), "loaded")
    fact("the store keeps its lineage", s.kept[2] == old["session"][2], True), s.drop(), session(), identical()


def habits():
    """The old elements must treat new writes as 0.6 did, both in their directories and after a restore."""
    for how in "stopped", "restored":
        three(unpacked(how) if how == "stopped" else how), how == "restored" and one("restore", unpacked("backup"))
        answer = publish("limited", *numbered("limited", 13, 14), timeout="5s", tries=1)
        fact(
            how + ": a limit still drops the oldest",
            [isinstance(answer, dict)] + [bodies("limited/" + name)[-2:] for name in LIMITED if name != "newest"],
            [True] + [numbered("limited", 13, 14)] * 6,
        )
        before = len(lines("deadletter", "ls", "failed", "--store", "jobs"))
        for name in "jobs/plain", "jobs/dynamic":
            settle(name, "reject", receive(name, 1)[0]["receipt"])
            fact(
                f"{how}: a reject still deletes in {name}",
                [bodies(name), show(name)["pending"], len(lines("deadletter", "ls", "failed", "--store", "jobs")) - before],
                [numbered("job", 4, 5), 2, 0],
            )
        must(put("common/left", "new", "1")), must(put("own/price", "new", "1"))
        fact(
            how + ": maps still share, or not",
            [entries("common/right").get("new"), bodies("common/feed")[-1], entries("own/stock").get("new")],
            ["1", "1", None],
        )
        c = channel()
        fact(
            how + ": a queue still drops its head",
            [c.publish("", "ring", "ring 6"), until("it drops", lambda: c.count("ring") == 3), c.get("ring")["body"].decode()],
            ["ack", True, "ring 4"],
        )
        c.close(), crash()


{"stopped": stopped, "killed": stopped, "backup": backup, "state": state, "export": export, "behind": behind, "memory": memory, "habits": habits}[way]()
