// Tests the installed package against real servers. TestScenarios in integration/clients starts them and this file.
//
// clients/python/test/scenarios.py has most of these scenarios, too. virtual.js has those that need exact times.

import { deepEqual as same, ok, rejects, throws } from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import dns from "node:dns";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { connect } from "node:net";
import { test } from "node:test";
import { Client, NotDoneError } from "perdure";
import { Agent, getGlobalDispatcher, ProxyAgent, setGlobalDispatcher } from "undici";

const rig = JSON.parse(process.env.RIG);
const [orders, bills, seatStore] = ["typescript-orders", "typescript-bills", "typescript-seats"];
const client = new Client(rig.servers);
const hour = 3_600_000;

/** Returns a client whose first addresses have these faults, and whose last one works. */
const behind = (faults, options) => new Client([...faults.map((fault) => `${rig.proxy}/${fault}`), rig.servers[0]], options);
const notDone = (promise, reason) => rejects(promise, { name: "NotDoneError", reason });
const aborted = (signal) => (signal.aborted ? undefined : once(signal, "abort"));

/** Deletes a durable as an operator does, also while its messages are leased. */
async function remove(store, name) {
  const answer = await fetch(`${rig.admin}/stores/${store}/durables/${encodeURIComponent(name)}`, { method: "DELETE" });
  ok(answer.ok, await answer.text());
}

async function durable(t, endpoint) {
  const created = await client.durable(endpoint, t.name).create({ kind: "shared" });
  t.after(() => remove(endpoint, t.name));
  return created;
}

async function drain(durable) {
  const deliveries = await durable.receive({ max: 1000, wait: 0 });
  await durable.settle("ack", deliveries);
  return deliveries.map((d) => d.text);
}

/** Runs a test with a new durable, and a controller that stops its consumers. */
function scenario(name, run) {
  test(name, async (t) => {
    const stop = new AbortController();
    try {
      await run({ t, work: await durable(t, orders), stop, signal: stop.signal });
    } finally {
      stop.abort();
    }
  });
}

scenario("new rules delete messages only if allowed", async ({ work }) => {
  await client.publish(orders, "waits");
  await notDone(work.change({ rules: { messageTtl: hour } }), "WOULD_DELETE");
  await work.change({ rules: { messageTtl: hour }, allowDelete: true });
});

scenario("values stay exact", async () => {
  const fields = {
    most: 2n ** 63n - 1n,
    least: -(2n ** 63n),
    odd: [2n ** 53n + 1n, 0n],
    floats: [0.5, 1e21, 2 ** 63],
    infinite: -Infinity,
    text: 'say "12" \\ 34 ü😀',
    yes: true,
    bytes: Uint8Array.of(0, 255),
    time: new Date("2001-01-02T03:04:05.678Z"),
    none: [],
    nested: { n: 7n },
  };
  const body = Uint8Array.of(255, 0);
  const [d] = await (await client.durable("values", "typescript").create({ from: "earliest" })).receive();
  same([d.id, d.key, d.headers, d.body, d.fields], [1n, "k", { h: "v" }, body, fields]);
  await client.publish("values", { body, key: "k", fields: { ...fields, nested: { n: 7 } }, headers: { h: "v" } });
});

scenario("bad input changes nothing", async ({ work }) => {
  await notDone(client.publish("nowhere", "a"), "NO_SUCH_ENDPOINT");
  await notDone(client.publish(orders, ["a", { fields: { n: 2n ** 63n } }]), "INVALID_ARGUMENT");
  await notDone(client.publish(orders, "a", { idempotencyKey: "" }), "INVALID_ARGUMENT");
  await notDone(client.publish(orders, new Uint8Array(100_000)), "MESSAGE_TOO_LARGE");
  for (const wrong of [{ item: "pizza" }, 7, new ArrayBuffer(1), { body: new ArrayBuffer(1) }, { fields: { a: new Map() } }]) {
    await rejects(client.publish(orders, wrong), TypeError);
  }
  const seats = client.map(seatStore, "seats");
  for (const call of [
    () => client.publish(orders, "a", { idempotency_key: "k" }),
    () => client.publish(orders, "a", "b"),
    () => client.publish(orders, "a", { delay: "30s" }),
    () => client.transact({ publish: { [orders]: "a" }, acks: [] }),
    () => client.durable(orders, "never").create("shared"),
    () => work.receive(100),
    () => work.consume(console.log, { concurrency: 8 }),
    () => seats.put("never", "a", { if_absent: true }),
    () => seats.entries("row").next(),
  ]) {
    await rejects(call, TypeError);
  }
  await rejects(behind(["grpc"]).publish(orders, "a"), { name: "NotDoneError", message: /--listen-http/ });
  for (const address of ["127.0.0.1:1", undefined]) throws(() => new Client(address), /TypeError: give addresses/);
  throws(() => new Client(rig.servers, { timeout: 600_000 }), RangeError);
  throws(() => new Client("http://perdure.invalid", { token: "secret" }), TypeError);
  same(await drain(work), []);
});

scenario("subjects", async ({ t }) => {
  const fresh = await client.subscribeTo("typescript.*.new", "new", { kind: "shared" });
  t.after(() => remove(bills, "new"));
  const both = await client.durable(bills, "both").create({ kind: "shared", subjects: ["typescript.eu.>", "typescript.a/b ü"] });
  t.after(() => remove(bills, "both"));
  same(fresh.endpoint, "typescript-news");
  await behind(["lose"]).publishTo("typescript.eu.new", ["a", "b"]);
  await client.publishTo("typescript.a/b ü", "c");
  same((await client.publishTo("typescript.us.old", "d")).interested, false);
  await notDone(client.publishTo("typescript.us.old", "d", { mustBeWanted: true }), "UNWANTED");
  await notDone(client.publish(bills, "d", { mustBeWanted: true }), "UNWANTED");
  await notDone(client.transact({ publish: { [bills]: "d" }, mustBeWanted: true }), "UNWANTED");
  const warn = t.mock.method(console, "warn", () => undefined);
  await (await client.subscribeTo("typescript.#", "hash", { kind: "shared" })).delete();
  await (await client.durable(bills, "plus").create({ kind: "shared", subjects: "typescript.+" })).delete();
  same(warn.mock.calls.map((call) => call.arguments[0].split("write ")[1]), ['"typescript.>"', '"typescript.*"']);
  same((await fresh.receive({ max: 10, wait: 0 })).map((d) => d.subject), ["typescript.eu.new", "typescript.eu.new"]);
  same(await drain(both), ["a", "b", "c"]);
  await notDone(client.publishTo("nowhere", "a"), "NO_SUCH_ENDPOINT");
  await notDone(client.publishTo("typescript.*", "a"), "INVALID_ARGUMENT");
  await notDone(client.subscribeTo("*.eu.new", "all"), "INVALID_ARGUMENT");
});

scenario("publish once", async ({ work }) => {
  const idempotencyKey = "order 17";
  const { ids } = await client.publish(orders, ["a", "b"], { idempotencyKey });
  same(await new Client(rig.servers[1]).publish(orders, ["a", "b"], { idempotencyKey }), { ids, interested: true, duplicate: true });
  await notDone(client.publish(orders, "c", { idempotencyKey }), "CONFLICT");
  await notDone(client.publish(orders, "c", { ifLast: ids[0] }), "CONFLICT");
  await client.publish(orders, "d", { ifLast: ids[1] });
  await client.publish(orders, "later", { delay: hour });
  const deliverAt = new Date("2200-01-01");
  await client.publish(orders, { body: "later", deliverAt });
  await notDone(client.publish(orders, { body: "never", ttl: hour, deliverAt }), "INVALID_ARGUMENT");
  same(await drain(work), ["a", "b", "d"]);
});

scenario("failover stores once", async ({ work }) => {
  await new Client([rig.dead, ...rig.servers], { autoKeys: false }).publish(orders, "a");
  await behind(["stopping"], { autoKeys: false }).publish(orders, "b");
  ok((await behind(["lose", "bad-gateway"]).publish(orders, "c")).duplicate);
  ok((await behind(["lose"]).transact({ publish: { [orders]: "d" } })).duplicate);
  await behind(["lose"]).map(seatStore, "seats").put("failover", "e", { ifAbsent: true });
  same(await drain(work), ["a", "b", "c", "d"]);
});

scenario("silent server is left", async ({ work }) => {
  const hasty = behind(["silent"], { timeout: 1500 });
  // On a busy machine, the server that works can be too slow as well.
  while (!(await hasty.publish(orders, "a", { idempotencyKey: "silent" }).catch((error) => ok(error.retryable, error))));
  same(await drain(work), ["a"]);
});

scenario("outcomes are told apart", async ({ work }) => {
  // With a shorter timeout, a busy machine could end the attempt before Node.js reports the refusal.
  await notDone(new Client([rig.dead, `${rig.proxy}/denied`]).publish(orders, "never"), "PERMISSION_DENIED");
  await rejects(behind(["lose"], { autoKeys: false }).publish(orders, "a"), { name: "OutcomeUnknownError" });
  const { name, idempotencyKey } = await behind(["lose", "denied"]).publish(orders, "b").catch((error) => error);
  same(name, "OutcomeUnknownError");
  ok((await client.publish(orders, "b", { idempotencyKey })).duplicate);
  same(await drain(work), ["a", "b"]);
});

scenario("settle", async ({ work }) => {
  await client.publish(orders, ["ack", "nack", "release", "reject"]);
  const [acked, nacked, released, rejected] = await work.receive({ max: 10 });
  await acked.extend();
  same(await behind(["lose"]).durable(orders, work.name).settle("ack", [acked.receipt]), ["OK"]);
  await nacked.nack(0);
  await released.release();
  await rejected.reject("no");
  const again = await work.receive({ max: 10 });
  same(again.map((d) => [d.text, d.failedDeliveries]), [["nack", 1], ["release", 0]]);
  await notDone(released.ack(), "NOT_OWNER");
});

scenario("transaction", async ({ t, work }) => {
  const billed = await durable(t, bills);
  await client.publish(orders, "a");
  const [d] = await work.receive();
  const { ids } = await client.transact({ publish: { [bills]: ["1", "2"], [orders]: "b" }, ack: [d], expectLast: { [orders]: d.id } });
  same([ids[bills].length, ids[orders], d.settled], [2, [d.id + 1n], true]);
  await rejects(client.transact({ publish: { [bills]: "3" }, ack: [d.receipt] }), { reason: "CONFLICT", causeCode: "delivery-gone" });
  same([await drain(billed), await drain(work)], [["1", "2"], ["b"]]);
});

scenario("delivery can be published", async ({ work }) => {
  await client.publish(orders, { body: "a", key: "k", fields: { n: 7 }, headers: { h: "v" } });
  const [d] = await work.receive();
  await client.transact({ publish: { [orders]: d }, ack: [d] });
  const [copy] = await work.receive();
  same([copy.text, copy.key, copy.fields, copy.headers], ["a", "k", { n: 7n }, { h: "v" }]);
});

scenario("a message that is passed on keeps its types", async ({ work }) => {
  const exact = '{"price":10.0,"none":{"_empty":"int64"},"at":{"_time":"2001-01-02T03:04:05.123456789Z"}}';
  const api = `${rig.servers[0]}/v1/endpoints/${orders}`;
  const post = async (route, body) => (await fetch(`${api}/${route}`, { method: "POST", body: JSON.stringify(body), headers: json })).json();
  const json = { "Content-Type": "application/json" };
  await client.publish(orders, "first"); // outlasts an election, unlike a bare request
  await drain(work);
  await post("messages", { messages: [{ fields: exact, ttl: "1h" }] });
  const [d] = await work.receive();
  await client.transact({ publish: { [orders]: d }, ack: [d] });
  const [copy] = (await post(`durables/${encodeURIComponent(work.name)}/receive`, { fields: "text" })).messages;
  same([copy.fields, "ttl" in copy], [exact, true]);
});

scenario("joined publishes stay apart", async ({ work }) => {
  const bodies = ["a", new Uint8Array(100_000), "b", { headers: { _perdure: "no" } }, "c"];
  const results = await Promise.allSettled(bodies.map((body) => client.publish(orders, body)));
  same(results.map((r) => r.reason?.reason), [undefined, "MESSAGE_TOO_LARGE", undefined, "INVALID_ARGUMENT", undefined]);
  const lossy = new Client([`${rig.proxy}/lose`, `${rig.proxy}/denied`]);
  const errors = await Promise.all(["d", "e"].map((body) => lossy.publish(orders, body).catch((error) => error)));
  const { ids, duplicate } = await client.publish(orders, "e", { idempotencyKey: errors[1].idempotencyKey });
  const stored = await work.receive({ max: 10 });
  same([stored.map((d) => d.text).sort(), duplicate, ids], [[..."abcde"], true, [stored.find((d) => d.text === "e").id]]);
});

scenario("batches with a prefetch", async ({ work, stop, signal }) => {
  const bodies = Array.from({ length: 300 }, (_, i) => `${i}`);
  await client.publish(orders, bodies);
  const seen = [];
  const handle = (batch) => seen.push(...batch.map((d) => d.text)) === bodies.length && stop.abort();
  await work.consumeBatches(handle, { size: 20, prefetch: 50, lease: hour, wait: 100, signal });
  same([seen, await drain(work)], [bodies, []]);
});

/** Starts a server for one test, and returns its URL. */
async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => (server.close(), server.closeAllConnections()));
  return `http://127.0.0.1:${server.address().port}`;
}

test("plain requests are joined, and have the usual headers, but each caller keeps its token", async (t) => {
  const [caller, seen] = [new AsyncLocalStorage(), []];
  const published = { ids: ["1"], interested: true, duplicate: false };
  const serve = ({ url, headers }, response) => {
    seen.push([/\w+(?=\?)/.exec(url)[0], headers["user-agent"], headers.accept, headers.authorization].join(" "));
    response.end(JSON.stringify({ ...published, results: [{ published }, { published }] }));
  };
  const url = await listen(t, createServer(serve));
  const both = (client) => Promise.all(["a", "b"].map((name) => caller.run(name, () => client.publish("jobs", name))));
  await both(new Client(url, { token: () => caller.getStore() }));
  await both(new Client(url, { token: "c" }));
  same(seen.sort(), ["messages node */* Bearer a", "messages node */* Bearer b", "publishes node */* Bearer c"]);

  const dispatcher = getGlobalDispatcher();
  t.after(() => setGlobalDispatcher(dispatcher));
  const sign = (request) => ({ ...request, headers: { ...request.headers, authorization: caller.getStore() } });
  setGlobalDispatcher({ dispatch: (request, handler) => dispatcher.dispatch(sign(request), handler) });
  await both(new Client(url));
  same(seen.slice(3).sort(), ["messages node */* a", "messages node */* b"]);
});

test("the client obeys a global dispatcher, and a replaced fetch", async (t) => {
  const [dispatcher, agent, paths] = [getGlobalDispatcher(), new Agent(), []];
  t.after(() => (setGlobalDispatcher(dispatcher), agent.close()));
  setGlobalDispatcher({ dispatch: (request, handler) => (paths.push(request.path), agent.dispatch(request, handler)) });
  await client.publish(bills, "a");
  ok(paths.some((path) => path.includes("/messages")));
  t.mock.method(globalThis, "fetch", async () => new globalThis.Response('{"ids":["0"]}'));
  same((await client.publish(bills, "a")).ids, [0n]);
});

for (const connects of ["before", "after"]) {
  test(`a signal ends a request whose connection comes ${connects} it`, async (t) => {
    const [dispatcher, stop, ended] = [getGlobalDispatcher(), new AbortController(), []];
    t.after(() => setGlobalDispatcher(dispatcher));
    const dispatched = new Promise((resolve) => setGlobalDispatcher({ dispatch: (request, handler) => resolve({ request, handler: { ...handler } }) }));
    const publishing = new Client("http://127.0.0.1:1/below/").publish("jobs", "a", { signal: stop.signal });
    const { request, handler } = await dispatched;
    const connect = () => handler.onConnect((reason) => ended.push(reason));
    if (connects === "before") connect();
    stop.abort("enough");
    await rejects(publishing, { reason: "OUTCOME_UNKNOWN" });
    if (connects === "after") connect();
    same([request.origin, request.path, ended], ["http://127.0.0.1:1", "/below/v1/endpoints/jobs/messages?timeout=8000ms", ["enough"]]);
  });
}

test("a retry leaves the connection to a bad server", async (t) => {
  // As behind a balancer, the first two connections lead to a server that is cut off.
  const sockets = [];
  const stopping = '{"error":{"reason":"STOPPING","outcome":"not_done","retryable":true}}';
  const balancer = createServer(({ socket }, response) => {
    if (!sockets.includes(socket)) sockets.push(socket);
    if (sockets.indexOf(socket) < 2) response.writeHead(503).end(stopping);
    else response.end('{"ids":["1"]}');
  });
  same((await new Client(await listen(t, balancer)).publish(orders, "a")).ids, [1n]);
});

/** Lets each name have these addresses. */
function resolveTo(t, ...addresses) {
  const all = addresses.map((address) => ({ address, family: 4 }));
  t.mock.method(dns.promises, "lookup", async () => all);
  t.mock.method(dns, "lookup", (_, options, done) => process.nextTick(() => (options.all ? done(null, all) : done(null, addresses[0], 4))));
}

test("calls and watches leave an address of a name that stands still", async (t) => {
  const hosts = new Set();
  const hung = createServer(() => undefined).listen(0, "127.0.0.1");
  await once(hung, "listening");
  const { port } = hung.address();
  const healthy = createServer((request, response) => {
    hosts.add(request.headers.host);
    response.statusCode = 404;
    response.end(JSON.stringify({ error: { reason: "NO_SUCH_ENDPOINT", message: "says the test", outcome: "not_done" } }));
  }).listen(port, "127.0.0.2");
  await once(healthy, "listening");
  t.after(() => [hung, healthy].forEach((server) => server.close().closeAllConnections()));
  resolveTo(t, "127.0.0.1", "127.0.0.2");
  const seats = new Client(`http://broker.test:${port}`, { timeout: 12_000 }).map("e", "m");
  await notDone(seats.get("k"), "NO_SUCH_ENDPOINT");
  await notDone(seats.watch({ onError: () => undefined }).next(), "NO_SUCH_ENDPOINT");
  same([...hosts], [`broker.test:${port}`]);
});

test("a failure names the proxy that Node.js has ignored", async (t) => {
  const [{ env }, { hostname, port }] = [process, new URL(rig.dead)];
  t.after(() => (process.env = env));
  resolveTo(t, hostname);
  const failure = () => new Client(`http://broker.test:${port}`, { timeout: 1 }).publish("e", "a").catch((error) => error.message);
  process.env = { HTTP_PROXY: rig.dead };
  ok((await failure()).includes("proxy in HTTP_PROXY"));
  process.env.NO_PROXY = "other, .test";
  ok(!(await failure()).includes("proxy"));
});

scenario("a proxy for outgoing requests", async ({ t, work }) => {
  const { hostname, port } = new URL(rig.servers[0]);
  let tunnels = 0;
  const proxy = createServer().on("connect", (_, socket) => {
    tunnels++;
    const server = connect(port, hostname, () => socket.write("HTTP/1.1 200 OK\r\n\r\n"));
    for (const [from, to] of [[socket, server], [server, socket]]) from.on("error", () => to.destroy()).pipe(to);
  });
  const dispatcher = new ProxyAgent(await listen(t, proxy));
  t.after(() => dispatcher.destroy());
  await new Client(rig.servers[0], { fetch: (url, init) => fetch(url, { ...init, dispatcher }) }).publish(orders, "a");
  same([tunnels > 0, await drain(work)], [true, ["a"]]);
});

scenario("map", async () => {
  const seats = await client.map(seatStore, "seats").create();
  for (const key of ["a/b c?%#+ü", "..", "_.", "_x", "a/b", "../~", "/"]) {
    same(await seats.get(key), undefined);
    const version = await seats.put(key, Uint8Array.of(255), { ifAbsent: true, ttl: hour });
    const entry = await seats.get(key);
    same([entry.key, entry.body, entry.version], [key, Uint8Array.of(255), version]);
    const newer = await seats.put(key, "", { ifVersion: version });
    await notDone(seats.put(key, "c", { ifAbsent: true }), "CONFLICT");
    await notDone(seats.delete(key, { ifVersion: version }), "CONFLICT");
    await seats.delete(key, { ifVersion: newer });
    same(await seats.get(key), undefined);
  }
  const keys = Array.from({ length: 101 }, (_, i) => `row+${100 + i}`); // one more than a page
  await client.publish(seatStore, [...keys, "stage"].map((key) => ({ key })));
  const listed = [];
  for await (const entry of seats.entries({ prefix: "row+" })) listed.push(entry.key);
  same(listed, keys);
});

scenario("a missing version means absent", async () => {
  const seats = await client.map(seatStore, "seats").create();
  for (const ifVersion of [undefined, null]) {
    await seats.delete("12A", { ifVersion });
    await seats.put("12A", "Ada", { ifVersion });
    await notDone(seats.put("12A", "Bob", { ifVersion }), "CONFLICT");
    await notDone(seats.delete("12A", { ifVersion }), "CONFLICT");
    same((await seats.get("12A")).text, "Ada");
    await seats.put("12A", "Bob", { ttl: hour });
    same((await seats.get("12A")).text, "Bob");
    await seats.delete("12A");
    same(await seats.get("12A"), undefined);
  }
});

scenario("a missing last id means no message", async ({ work }) => {
  for (const id of [undefined, null]) {
    await client.transact({ publish: { [orders]: "a" }, expectLast: { unused: id } });
    await notDone(client.publish(orders, "b", { ifLast: id }), "CONFLICT");
    await notDone(client.transact({ publish: { [orders]: "c" }, expectLast: { [orders]: id } }), "CONFLICT");
    same(await drain(work), ["a"]);
  }
});

scenario("watch continues", async () => {
  const seats = client.map(seatStore, "seats");
  await seats.put("w1", "a");
  const seen = [];
  // The proxy ends each stream after an event that has an id.
  for await (const change of new Client(`${rig.proxy}/cut`).map(seatStore, "seats").watch({ prefix: "w" })) {
    if (seen.push(change) === 3) await seats.put("w2", "b");
    if (seen.length === 4) break;
  }
  await seats.delete("w1");
  for await (const change of seats.watch({ prefix: "w", position: seen[3].position })) {
    seen.push(change);
    break;
  }
  same(seen.map((c) => [c.kind, c.key, c.entry?.text].join(" ").trim()), ["reset", "put w1 a", "ready", "put w2 b", "delete w1"]);
});

scenario("request and reply", async ({ work, stop, signal }) => {
  const consumed = work.consume((d) => d.reply({ body: d.text.repeat(2), fields: { asked: d.isRequest } }), { wait: 100, signal });
  const reply = await client.request(orders, "a");
  stop.abort();
  await consumed;
  same([reply.text, reply.fields], ["aa", { asked: true }]);
  await notDone(client.request(bills, "a"), "NO_REPLIER");
});

scenario("request to a subject", async ({ t, stop, signal }) => {
  const prices = await client.subscribeTo("typescript.price", "prices", { kind: "shared" });
  t.after(() => prices.delete());
  const consumed = prices.consume((d) => d.reply(d.subject), { wait: 100, signal });
  const reply = await client.requestTo("typescript.price", "a");
  stop.abort();
  await consumed;
  same(reply.text, "typescript.price");
});

scenario("consume takes one message for each worker", async ({ work, stop, signal }) => {
  await client.publish(orders, [..."abcde"]);
  const events = new EventEmitter();
  let busy = 0;
  const consumed = work.consume(() => (events.emit(`${++busy} busy`), aborted(signal)), { workers: 3, signal });
  await once(events, "3 busy");
  same(await drain(work), ["d", "e"]);
  stop.abort();
  await consumed;
});

scenario("consume repeats after a failure", async ({ work, stop, signal }) => {
  await client.publish(orders, "a");
  const [failures, reported] = [[], []];
  const handle = (d) => {
    if (failures.push(d.failedDeliveries) === 1) throw new Error("no cheese");
    stop.abort();
  };
  await work.consume(handle, { signal, onError: (error, d) => reported.push([error.message, d.text]) });
  same([failures, reported], [[0, 1], [["no cheese", "a"]]]);
});

scenario("dead letter has the error of the handler", async ({ stop, signal }) => {
  await client.publish("typescript-jobs", "a");
  const handle = () => {
    stop.abort();
    throw new Error(`no cheese \udcff${"!".repeat(5000)}`);
  };
  await client.durable("typescript-jobs", "once").consume(handle, { signal, onError: () => undefined });
  const [letter] = await client.durable("typescript-failed", "letters").receive({ wait: 60_000 });
  ok(letter.headers["_perdure-error"].startsWith("Error: no cheese"));
  await client.transact({ publish: { "typescript-jobs": letter }, ack: [letter] });
  const [again] = await client.durable("typescript-jobs", "once").receive({ wait: 60_000 });
  same([again.text, again.headers], ["a", {}]);
});

scenario("consume keeps a message whose lease is lost", async ({ work, stop, signal }) => {
  await client.publish(orders, "a");
  let why;
  const handle = async (d, lost) => {
    await work.settle("release", [d.receipt]);
    await aborted(lost);
    why = lost.reason;
    stop.abort();
  };
  await work.consume(handle, { lease: 1000, signal });
  ok(why instanceof NotDoneError);
  same(await drain(work), ["a"]);
});

scenario("consume stops cleanly", async ({ work, stop, signal }) => {
  await client.publish(orders, "a");
  const [events, handled] = [new EventEmitter(), []];
  const handle = (d) => (handled.push(d), events.emit("begun"), once(events, "finish"));
  const consumed = work.consume(handle, { workers: 2, wait: 60_000, signal });
  await once(events, "begun");
  stop.abort();
  await client.publish(orders, "b"); // for the receive that still waits
  events.emit("finish");
  await consumed;
  same(handled.map((d) => [d.text, d.settled]), [["a", true]]);
  same((await work.receive({ max: 10, wait: 0 })).map((d) => [d.text, d.failedDeliveries]), [["b", 0]]);
});

scenario("consume ends at a permanent error", async () => {
  await notDone(client.durable(orders, "missing").consume(console.log), "NO_SUCH_DURABLE");
});

scenario("logins", async ({ t }) => {
  const [ca, cert, key] = [rig.ca, rig.cert, rig.key].map((file) => readFileSync(file));
  const publish = (connect, options) => {
    const dispatcher = new Agent({ connect });
    t.after(() => dispatcher.destroy());
    return new Client(rig.secured, { fetch: (url, init) => fetch(url, { ...init, dispatcher }), ...options }).publish("default", "a");
  };
  await rejects(publish({ ca }), /certificate/); // a reset can overtake the alert, so the class varies
  await notDone(new Client(rig.secured).publish("default", "a"), "TLS");
  await notDone(publish({ ca, cert, key }), "PERMISSION_DENIED");
  await notDone(publish({ ca, cert, key }, { token: "wrong" }), "UNAUTHENTICATED");
  await publish({ ca, cert, key }, { user: "shop", password: rig.password });
  await publish({ ca, cert, key }, { token: async () => rig.token });
});

test("a password without TLS needs consent", (t) => {
  const far = (options) => new Client("http://broker.invalid:7403", options); // nothing is sent
  const login = { user: "shop", password: "secret" };
  throws(() => far(login), /plainLogin: true or PERDURE_CLIENT_PLAIN_LOGIN=true/);
  far({ ...login, plainLogin: true });
  process.env.PERDURE_CLIENT_PLAIN_LOGIN = "true";
  t.after(() => delete process.env.PERDURE_CLIENT_PLAIN_LOGIN);
  far(login);
  throws(() => far({ ...login, plainLogin: false }), TypeError);
  throws(() => far({ token: "token" }), TypeError);
});

test("a promotion is followed", async () => {
  const got = [];
  const fetch = async (url, { method, headers, signal }) => {
    const site = new URL(url).hostname;
    if (method !== "HEAD") got.push(`${site} ${headers.get("Perdure-Promotion")}`);
    if (site === "east") {
      await aborted(signal); // it swallows packets
      throw signal.reason;
    }
    return new globalThis.Response('{"ids":["1"]}', { headers: { "Perdure-Promotion": "2" } });
  };
  const client = new Client("http://east:1,http://east:2,http://east:3,http://west", { fetch, timeout: 300_000 });
  await client.publish(orders, "a");
  await client.publish(orders, "b");
  same(got, ["east 0", "west 2", "west 2"]);
});

scenario("a signal ends calls", async ({ work, stop, signal }) => {
  const receiving = notDone(work.receive({ wait: 60_000, signal }), "INTERRUPTED");
  for await (const change of (await client.map(seatStore, "seats").create()).watch({ prefix: "nothing", signal })) {
    if (change.kind === "ready") stop.abort();
  }
  await receiving;
  await notDone(client.publish(orders, "never", { signal }), "INTERRUPTED");
});
