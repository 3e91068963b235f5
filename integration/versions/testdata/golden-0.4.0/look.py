"""look.py PROGRAM WAY opens a copy, continues its work, and prints one fact a line: [what, value].

It prints only keys that release 0.4.0 has, so a later version may add others. A third argument of fact() says what is right.
"""

import glob
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor

import wire
from published import (
    BINDINGS,
    DEFINITION,
    EVERY_PROPERTY,
    EVERY_TYPE,
    IMPORT,
    ODD,
    OFFICE,
    ROUTES,
    SECURITY,
    SOON,
    TYPED,
    crossed,
    declare,
    here,
    keyed,
    question,
    route,
    to,
)
from talk import (
    PASSWORD,
    apply,
    ask,
    begin,
    bodies,
    caught_up,
    channel,
    durable,
    lines,
    log_in,
    must,
    now,
    one,
    publish,
    ready,
    receive,
    refusal,
    run,
    settle,
    show,
    start,
    until,
    values,
)

MESSAGE = "id stamp key ttl deliver_at typed fields headers body body_base64"
RULES = """key message_ttl durable_ttl backoff max_deliveries dead_letter discard_failed message_limit byte_limit discard dead_letter_expired
           dead_letter_discarded
           spare_held ack_timeout key_order priorities priority"""
way, kept = sys.argv[2], json.load(open(here + "/kept.json"))
old = kept["sites" if way in ("behind", "returned", "sites-series") else "realm"]
brief = lambda s: s if len(s) < 100 else s[:12] + " sha256:" + hashlib.sha256(s.encode()).hexdigest()[:32]
canonical = lambda value: json.dumps(value, sort_keys=True, separators=(",", ":"))
numbered = lambda word, *numbers: [f"{word} {n}" for n in numbers]


def pick(value, keys):
    return {k: brief(value[k]) if k.startswith("body") else value[k] for k in keys.split() if value.get(k) not in (None, "", False, {}, [])}


def fact(what, value, *right):
    print(canonical([what, value] + (["WRONG; right is", right[0]] if right and right[0] != value else [])), flush=True)


def facts(what, items, keys):
    for item in sorted((pick(i, keys) for i in items), key=canonical):
        fact(what, item)


def each(question, items):
    with ThreadPoolExecutor(3) as pool:
        return zip(items, pool.map(question, items))


def beside(work):
    """Returns a function that waits for the result."""
    future = Future()

    def do():
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=do, daemon=True).start()
    return future.result


def taken(name, count):
    """A busy machine must not change the result: it waits long for what should come, and briefly for more."""
    got = []
    while len(got) < count and (more := receive(name, 1)):
        got += more
    return got + receive(name, 100, "100ms")


def took(name, count):
    return [m["body"] for m in taken(name, count)]


def code(call, *args, **more):
    try:
        call(*args, **more)
        return 200
    except wire.Closed as closed:
        return closed.args[0]


# ---- What is there


def realm():
    fact("definition", one("realm", "get")["document"])
    facts("user", one("user", "ls")["users"] or [], "name password defined")
    status = one("status")
    fact("level 2 or more", [x.get("level", 0) >= 2 for x in [status] + status["clusters"]], [True] * 3)


def stores():
    """How a virtual host uses its stores is not promised, so hosts() looks at these through AMQP."""
    plain = lambda store: not store.startswith("amqp") and store != "soon"
    every = [s for s in one("store", "ls")["stores"] if plain(s["name"]) and not s["name"].startswith("perdure.dead-letters.")]
    facts("store", every, "name cluster message_limit retained unwanted last_id")
    for store, found in each(lambda s: lines("browse", s), sorted(s["name"] for s in every)):
        for m in found:
            fact("message " + store, pick(m, MESSAGE))
    names = sorted(d["store"] + "/" + d["name"] for d in one("durable", "ls")["durables"] if plain(d["store"]) and d["type"] != "map")
    for name, d in each(show, names):
        fact(
            "durable " + name,
            pick(d, "type matcher dynamic template pending unacked delayed levels first_id matched acked")
            | {"dropped": pick(d.get("dropped") or {}, "expired discarded purged failed")}
            | {k: pick(d.get(k) or {}, RULES) for k in ("rules", "own_rules")},
        )


def topology():
    listed = lambda what, vhost: one("amqp", what, "--vhost", vhost)[what]
    ended = lambda queues: not {"private", "fleeting"} & {q["name"] for q in queues} and not any(q.get("unacked") or q.get("consumers") for q in queues)
    until("the old connection has lost its queues and messages", lambda: (r := run("amqp", "queues")).returncode == 0 and ended(values(r.stdout)[0]["queues"]))
    for vhost in "/", OFFICE:
        facts("queue of " + vhost, listed("queues", vhost), "name ready durable exclusive auto_delete arguments policy")
        facts(
            "exchange of " + vhost,
            [x for x in listed("exchanges", vhost) if x["name"] and not x["name"].startswith("amq.")],
            "name type durable auto_delete internal arguments policy",
        )
        facts("binding of " + vhost, [b for b in listed("bindings", vhost) if b["source"]], "source destination destination_type routing_key arguments")


def identical():
    same = lambda: all(len({(s.get("applied"), s.get("state_hash")) for s in c["services"]}) == 1 for c in one("status")["clusters"])
    fact("the replicas are identical", until("the replicas are identical", same))


def verified():
    """A replica that misreads its files could repair them, or copy all from the others. That must not pass."""
    found = [one("cluster", "verify", name) for name in ("main", "office")]
    fact("whole, and repairs", [[v["whole"], sum(r.get("repaired", 0) for r in v["replicas"])] for v in found], [[True, 0]] * 2)
    fact("events of damage", sorted({e["kind"] for e in one("events")["events"] if re.search("^data-|fenced|rejoin|messages-lost", e["kind"])}), [])


def files():
    paths = sorted(glob.glob(glob.escape(here) + "/**/*.state", recursive=True))
    for path, (valid, shown, exported) in each(lambda p: (one("state", "verify", p), one("state", "show", p), lines("state", "export", p)), paths):
        name, exported = os.path.relpath(path, here), [pick(m, "store durables count " + MESSAGE) for m in exported]
        fact(
            "file " + name,
            pick(valid, "valid state_hash stores batches messages pending")
            | pick(shown, "cluster cluster_id cluster_time level epoch applied")
            | {"export": brief(canonical(exported))},
        )
        for m in exported if name.startswith("state/") else []:
            fact("export " + name, m)
    for name in "backup", "series", "sites-series":
        fact("manifest of " + name, pick(one("restore", unpacked(name), "--check"), "format realm realm_revision made servers"))
    for name in "series", "sites-series":
        facts("backup in " + name, one("backup", "ls", name)["backups"], "name state made realm messages")


# ---- The work continues


def keys():
    fact("repeated keys", [[a["ids"], a["duplicate"]] for a in keyed(old["automatic"])], [[["1"], True], [["2"], True]])


def secret():
    """The address of the reply depends on the realm's secret. A backup does not have that."""
    answer, request = beside(lambda: question("60s")), receive("asks/desk", 1)[0]
    until(
        "the requester has its reply",
        lambda: must(ask("POST", "endpoints/asks/replies", {"receipt": request["receipt"], "message": {"body": "42"}}))["confirmed"],
        40,
    )
    fact("the reply to an old request", [must(answer())["message"]["body"], bodies("asks/desk")], ["42", ["how much?"]])


def times():
    got = taken("timed/keep", 1)
    fact("no duration ran in the file", [[m["body"], 40 < m.get("expires_ms", 0) / 60000 < 60] for m in got], [["lives an hour", True]])
    fact("the rest of a durable_ttl", 160 < show("own/many")["expires_in_s"] / 60 <= 181, True)
    if "early" in old:
        fact(
            "times and a receipt of level 1",
            [[[m["body"], 100 < m["expires_ms"] / 60000 < 120] for m in taken("early/keep", 1)], settle("early/keep", "ack", old["early"])],
            [[["lives two hours", True]], "OK"],
        )


def priorities():
    must(publish("ranked", {"body": "ranked 13", "fields": {"priority": 4, "urgency": 16}}))
    fact("ten levels, beside a lease and a nack", took("ranked/ten", 10), numbered("ranked", 7, 11, 13, 3, 4, 12, 9, 1, 6, 10))
    fact("an old receipt", [settle("ranked/ten", "release", old["ten"]["ranked 8"]), took("ranked/ten", 1)], ["OK", ["ranked 8"]])
    fact("32 levels", took("ranked/urgent", 13), numbered("ranked", 6, 12, 5, 11, 4, 10, 13, 3, 9, 2, 8, 1, 7))
    fact("a replay by priority", took("ranked/replayed", 13), numbered("ranked", 2, 3, 4, 5, 7, 8, 11, 13, 12, 9, 1, 6, 10))
    got = taken("ranked/crashed", 13)
    fact("after a crash", [len(got), all(m["delivery_count"] for m in got if m["body"] != "ranked 13")], [13, True])


def rules():
    must(publish("own", {"body": "own 4", "fields": {"who": "ada"}}))
    fact("changed rules", took("own/changed", 3), numbered("own", 1, 2, 3))
    for name, body in ("many", "own 3"), ("listed", "own 1"), ("keyed", "own 1"):
        m = receive("own/" + name, 1)[0]
        fact("the last failure in own/" + name, [m["body"], settle("own/" + name, "nack", m["receipt"])], [body, "OK"])
    fact("own key order", took("own/keyed", 1), ["own 2"])
    letters = lambda store: [[x["durable"], x["origin_id"], x["reason"]] for x in lines("deadletter", "ls", store)]
    until("two letters are stored", lambda: len(letters("failed")) >= 2)
    fact("letters", sorted(letters("failed")), [["listed", 1, "max_deliveries"], ["many", 3, "max_deliveries"]])
    again = lambda n: a if isinstance(a := ask("PUT", durable("own/changed"), {"kind": "shared", "rules": {"message_limit": n}}), str) else a["created"]
    fact("created again, with the new and the old rule", [again(3), again(9)], [False, "RULES_MISMATCH"])

    must(publish("rematched", *[{"body": r + " 3", "fields": {"region": r}} for r in ("eu", "us", "uk")]))
    fact("changed matchers", [bodies("rematched/static"), bodies("rematched/dynamic")], [["eu 1", "us 2", "us 3"], ["us 1", "eu 2", "uk 2", "eu 3", "uk 3"]])
    fact("unwanted: refuse", publish("strict", "unwanted"), "UNWANTED")
    fact("discard: refuse", [isinstance(publish("bounded", "bounded 3", timeout="1s"), str), bodies("bounded/two")], [True, numbered("bounded", 1, 2)])

    fact("condemned messages are not delivered", [took("condemned/expired", 0), took("condemned/discarded", 1)], [[], ["discarded 2"]])
    found = []
    for _ in range(3):
        found += until("the next letter is stored", lambda: letters("narrow"))
        one("store", "purge", "narrow", "--ids", str(one("deadletter", "ls", "narrow")["id"]), "--yes")
    fact("they become letters", sorted(found), [["discarded", 3, "discarded"], ["expired", 1, "expired"], ["expired", 2, "expired"]])
    fact(
        "spared",
        [
            settle("condemned/spared", "extend", old["spared"]["spared 1"], lease="1h"),
            settle("condemned/spared", "release", old["spared"]["spared 2"]),
            took("condemned/spared", 2),
        ],
        ["OK", "OK", numbered("spared", 3, 4)],
    )


def imports():
    open("in.jsonl", "w").write(IMPORT), open("in.jsonl.import", "w").write(old["import"])
    got = bodies("imports/keep")
    one("store", "purge", "imports", "--yes"), one("store", "import", "imports", "in.jsonl")
    fact("an import continues", got + bodies("imports/keep") == numbered("line", *range(1, 61)), True)


def hosts():
    c = channel()
    get = lambda queue, **more: until("a message is in " + queue, lambda: c.get(queue, **more))
    drain = lambda queue, count: [get(queue) for _ in range(count)] + list(iter(lambda: c.get(queue), None))
    texts = lambda queue, count: [m["body"].decode() for m in drain(queue, count)]
    headers = lambda m: wire.decoded(m["properties"]).get("headers", {})
    deaths = lambda m: [m["body"].decode()] + [[d["queue"], d["reason"], d["count"]] for d in headers(m).get("x-death", [])]

    fact(
        "declared again, and with other arguments",
        [code(declare, c), code(c.queue, "ring", {"x-max-length": 3} | to("grave")), code(c.exchange, "topic", "direct")],
        [200, 406, 406],
    )
    for m, (key, body, given) in zip(drain("typed", 4), TYPED + [None]):
        fact(
            "byte for byte",
            [m["exchange"], m["key"], m["properties"].hex(), brief(m["body"].hex())],
            ["typed", wire.text(wire.raw(key)), wire.properties(**given).hex(), brief(body.hex())],
        )
    route(c, "new")
    for queue in "a", "b", "c", "rest":
        right = [f"{word} {n}" for word in ("old", "new") for n, r in enumerate(ROUTES) if queue in r[3].split()]
        fact("routed to " + queue, texts(queue, len(right)), right)
    c.unbind("brief", "c"), c.unbind(*BINDINGS[10])
    fact(
        "unbound, auto-delete, internal",
        [
            c.publish("headers", "", "x", headers={"n": 2}),
            c.publish("topic", "private", "x"),
            code(c.publish, "brief", "", "x"),
            code(c.publish, "inner", "", "x"),
        ],
        ["returned", "returned", 404, 403],
    )
    c.publish("", "ranks", "rank 7", priority=2)
    fact("x-max-priority", texts("ranks", 7), numbered("rank", 2, 4, 5, 7, 1, 6, 3))
    fact("single messages", [texts(q, 1) for q in ("again", "hour", ODD, old["named"])], [["one"]] * 4)
    fact("held by a consumer", [[m["body"].decode(), m["redelivered"]] for m in drain("held", 3)], [[b, True] for b in numbered("held", 1, 2, 3)])
    right = [["one", "0000"]] + [["lost", wire.properties(**EVERY_PROPERTY).hex()]] * (way == "returned")
    fact("auto-delete without a consumer", [[m["body"].decode(), m["properties"].hex()] for m in drain("unused", len(right))], right)
    m = get("perdure:native/keep")
    fact(
        "converted",
        [m["key"], m["body"].decode(), pick(wire.decoded(m["properties"]), "content_type priority timestamp"), pick(headers(m), "n s F")],
        ["key", "native", {"content_type": "text/plain", "priority": 3, "timestamp": 1798675200}, {"n": 7, "s": "x", "F": {"t": True}}],
    )

    c.reject(get("limited", ack=False), requeue=True), c.reject(get("hidden", ack=False)), c.reject(get("loop", ack=False)), c.publish("", "ring", "ring 4")
    fact(
        "old and new letters",
        sorted(map(deaths, drain("grave", 4))),
        [
            ["hidden", ["hidden", "rejected", 1]],
            ["one", ["limited", "delivery_limit", 1]],
            ["ring 1", ["ring", "maxlen", 1]],
            ["ring 2", ["ring", "maxlen", 1]],
        ],
    )
    fact("x-death counts on", deaths(get("loop")), ["one", ["loop", "rejected", 3]])
    fact("reject-publish", c.publish("", "full", "two"), "nack")
    waited = sorted(drain("full", 4), key=deaths)
    fact(
        "letters that waited",
        list(map(deaths, waited)),
        [["expired", ["source", "expired", 1]], ["of a deleted queue", ["gone", "rejected", 1]], ["one"], ["rejected", ["source", "rejected", 1]]],
    )
    fact("their x-death", [pick(d, "time exchange routing-keys original-expiration") for m in waited for d in headers(m).get("x-death", [])])
    fact("their headers", all(wire.short(k) + wire.value(v) in waited[-1]["properties"] for k, v in EVERY_TYPE.items()), True)
    c.close()

    plan = run("amqp", "import", here + "/definitions.json", "--dry-run")  # at level 4, its policy with a limit of bytes needs attention
    fact("imported again", [v.get("changes") or [] for v in json.loads(plan.stdout)["vhosts"]], [[]])
    c = channel(OFFICE)
    fact(
        "policies",
        [
            code(c.queue, "bills"),
            c.publish("post", "", "bill 4", headers={"form": ("b", 7)}),
            c.publish("post", "k", "no form"),
            c.publish("", "firm", "two"),
            sorted([m["key"]] + deaths(m) for m in drain("late", 3)),
            texts("bills", 2),
            code(c.publish, "", "late", "x" * 70000),
        ],
        [
            200,
            "ack",
            "ack",
            "nack",
            [["k", "no form"], ["old", "bill 1", ["bills", "maxlen", 1]], ["old", "bill 2", ["bills", "maxlen", 1]]],
            numbered("bill", 3, 4),
            406,
        ],
    )
    c.close()


def permissions():
    c = channel(user="alice")
    fact("alice", [c.publish("", "a", "x"), code(c.get, "a"), code(channel, OFFICE, user="alice"), code(channel, password="wrong")], ["ack", 403, 530, 403])
    c.close()
    fact(
        "keeper",
        [refusal(*command, PERDURE_CLIENT_USER="keeper") for command in (["backup", "new-backup"], ["pub", "once", "x"])],
        ["accepted", "PERMISSION_DENIED"],
    )


def series(name, own):
    """A realm deletes only its own backups."""
    before = sorted(os.listdir(unpacked(name)))
    one("backup", name, "--keep-last", "1")
    found = one("backup", "ls", name)
    fact(
        "the series continues",
        [found["last_good"] not in before, sorted(b["name"] for b in found["backups"] if b["name"] in before)],
        [True, [] if own else before],
    )


def recover():
    facts("lost", lines("site", "lost", "main", "--store", "ledger"), MESSAGE + " durables")
    for _ in 1, 2:
        one("cluster", "recover", "main", "--yes"), one("cluster", "recover", "office", "--yes"), lost_lines()
        fact("recovered keys", {m["key"]: m["body"] for m in lines("map", "ls", "seats", "plan")}, {"1A": "lost", "2B": "newer"})


def lost_lines():
    shutil.copy(here + "/lost.jsonl", name := f"lost-{time.monotonic_ns()}.jsonl")
    one("store", "import", "ledger", name), crossed()
    for store in "ledger", "hq":
        fact("each message once in " + store, sorted(bodies(store + "/books")), ["ledger 1", "ledger 2", "lost 1", "lost 2", "lost 3", "promoted", "repeated"])


def work(*first):
    """The keys come first, because they have only ten minutes."""
    if way in kept["rest"]:
        soon = beside(
            lambda: [until("the delay ends", lambda: receive("soon/keep", 1), SOON + 60)[0]["body"], time.monotonic() - now["began"] >= kept["rest"][way]]
        )
    for part in keys, realm, stores, *first, times, priorities, rules, topology, hosts:
        part()
    if way in kept["rest"]:
        fact("a delay ends, and not early", soon(), ["soon", True])
    identical()


# ---- The ways


def unpacked(name):
    if os.path.isdir(f"{here}/{name}"):
        shutil.copytree(f"{here}/{name}", name, dirs_exist_ok=True)
    else:
        subprocess.run(["tar", "-xzf", f"{here}/{name}.tar.gz"], check=True)
    return name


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
    begin(unpacked(way), (1, 2, 3), (1, 2, 3), login=True), start(1, 2, 3), ready(1, 2, 3), risen()
    work(secret, verified, imports), permissions(), series("series", own=True)


def backup():
    begin("restored", (1, 2, 3), (1, 2, 3), login=True), start(1, 2, 3), ready(1, 2, 3), one("restore", unpacked(way))
    work(imports), permissions(), series("series", own=False)


def state():
    files()
    begin("loaded", (1,), (1,)), start(1), ready(1)
    one("user", "create", "admin", input=PASSWORD + "\n")  # a publish key belongs to its user
    named = DEFINITION.replace("{name: seats,", "{name: seats, maps: shared,")  # the old defaults, which a new realm must name
    for limit in "message_limit: 1000, backoff", "message_limit: 2, spare_held":
        named = named.replace(limit, "discard: oldest, " + limit)
    apply(named.replace("matcher: {region: eu}", "matcher: {region: us}") + SECURITY), log_in(), unpacked(way)
    for name in "office", "main":
        one("cluster", "restore", name, f"state/{name}.state")
    work(imports)


def behind():
    begin(unpacked(way), (1,), (2, 1)), start(1, 2), ready(1, 2), caught_up(), identical(), verified(), one("site", "switch", "west")
    work(secret, imports)


def returned():
    begin(unpacked(way), (2,), (2, 1)), start(1, 2), ready(1, 2), caught_up()
    work(secret, verified, recover), series("sites-series", own=True), caught_up(), one("site", "switch", "east"), lost_lines()


def sites_series():
    begin("restored", (1,), (1, 2)), start(1, 2), ready(1, 2), one("restore", unpacked(way)), caught_up()
    work(lost_lines)


{
    "stopped": stopped,
    "killed": stopped,
    "backup": backup,
    "series": backup,
    "state": state,
    "behind": behind,
    "returned": returned,
    "sites-series": sites_series,
}[way]()
