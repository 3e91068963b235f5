// Tests the installed package against the model of model.js: blocked handlers, outages, bursts and other faults that need exact times.

import { deepEqual as same, match, ok, rejects } from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { Buffer } from "node:buffer";
import { getEventListeners } from "node:events";
import { Limit } from "perdure";
import { answer, block, forever, modelled, refusal, sleep, unreachable } from "./model.js";

const now = () => performance.now();
const numbers = (count) => Array.from({ length: count }, (_, i) => `${i}`);
const aborted = (signal) => new Promise((resolve) => signal.addEventListener("abort", resolve));
const outcomes = async (calls) => (await Promise.allSettled(calls)).map((r) => r.reason?.reason ?? "stored");
const during = (from, to, fault) => (request, serve) => (now() >= from && now() < to ? fault(request, serve) : serve());

/** Is the answer to an unknown path. */
const noPath = ({ path }) => answer(404, { error: { reason: "NO_SUCH_PATH", message: `the API has no path "${path}"`, outcome: "not_done", retryable: false } });

async function lose(_, serve) {
  await serve();
  throw new Error("reset");
}

// Finished work

modelled("a handler that blocks beyond its lease runs once", async ({ server, work, stopAt, errors, options }) => {
  server.add("a");
  let runs = 0;
  stopAt(60_000);
  await work.consume(async () => (runs++, block(3000), sleep(3000)), { ...options, lease: 2000 });
  same([runs, server.bodies("acked"), errors], [1, ["a"], ["NOT_OWNER"]]);
});

for (const [name, givesUp] of Object.entries({
  "reads the signal": async (_, lost) => {
    while (!lost.aborted) await sleep(100);
  },
  "listens to the signal": (...args) => aborted(args[1]),
  "combines the signal": (_, lost) => aborted(AbortSignal.any([lost])),
})) {
  modelled(`a handler that ${name} can give up by returning`, async ({ server, work, stop, options }) => {
    server.add("a");
    await work.consume((d, lost) => ((server.messages[0].until = now()), stop.abort(), givesUp(d, lost)), { ...options, lease: 2000 });
    same(server.bodies(), ["a"]);
  });
}

modelled("a suspension loses no lease", async ({ server, work, stop, options }) => {
  server.add("a");
  server.fault = during(100, 20_000, () => ((server.messages[0].until = 22_000), refusal("SUSPENDED", true)));
  let told;
  await work.consume(async (_, lost) => (await sleep(25_000), (told = lost.aborted), stop.abort()), { ...options, lease: 2000 });
  same([told, server.bodies("acked")], [false, ["a"]]);
});

modelled("an acknowledgement outlasts a long outage", async ({ server, work, stopAt, options }) => {
  server.add("a");
  server.fault = during(100, 200_000, unreachable);
  let runs = 0;
  stopAt(300_000);
  await work.consume(() => (runs++, sleep(200)), options);
  same([runs, server.bodies("acked")], [1, ["a"]]);
});

modelled("a handler hears of an outage beyond its lease", async ({ server, work, stop, errors, options }) => {
  server.add("a");
  server.fault = during(100, 20_000, unreachable);
  await work.consume((_, lost) => (stop.abort(), aborted(lost)), { ...options, lease: 2000 });
  ok(errors.includes("TIMEOUT"));
  same(server.bodies(), ["a"]);
});

modelled("consume does not shorten the extension of a handler", async ({ server, work, stop, options }) => {
  server.add("a");
  await work.consume(async (d) => (await d.extend(60_000), await sleep(5000), block(30_000), stop.abort()), { ...options, lease: 2000 });
  same([server.messages[0].failed, server.bodies("acked")], [0, ["a"]]);
});

modelled("a failed nack of a handler does not become an acknowledgement", async ({ server, work, stop, options }) => {
  server.add("a");
  server.fault = during(100, 40_000, unreachable);
  await work.consume(async (d) => (await sleep(200), await d.nack().catch(() => sleep(20_000)), stop.abort()), { ...options, lease: 600_000 });
  same(server.bodies(), ["a"]);
});

modelled("a failed acknowledgement of a handler is repeated", async ({ server, work, stop, options }) => {
  server.add("a");
  server.fault = during(100, 40_000, unreachable);
  await work.consume(async (d) => (stop.abort(), await sleep(200), d.ack()), options);
  same(server.bodies("acked"), ["a"]);
});

modelled("a slow transaction of a handler is no lost lease", async ({ server, client, work, stop, errors, options }) => {
  server.add("a");
  server.transactions = async () => ((server.messages[0].state = "acked"), await sleep(1500), answer(200, { ids: [] }));
  await work.consume((d, lost) => (stop.abort(), client.transact({ ack: [d], signal: lost })), { ...options, lease: 2000 });
  same(errors, []);
});

modelled("no handler begins after its lease", async ({ server, work, stopAt, options }) => {
  server.add("a", "b");
  const begun = [];
  stopAt(20_000);
  await work.consume((d) => (begun.push(`${d.text}${d.deliveryCount}`), d.text === "a" && block(5000)), { ...options, workers: 2, lease: 2000 });
  same([begun, server.bodies()], [["a0", "b1"], []]);
});

modelled("a block does not discard an answer that has arrived", async ({ server, connect }) => {
  server.fault = async (_, serve) => (block(20_000), await sleep(1), serve());
  await connect({ autoKeys: false }).publish("jobs", "a");
  same(server.bodies(), ["a"]);
});

modelled("a handler with yield is refused", async ({ server, work, stopAt, options }) => {
  server.add("a");
  stopAt(1000);
  await rejects(work.consume(async function* () { yield; }, options), TypeError);
  same(server.bodies(), ["a"]);
});

// Rules and limits

modelled("an expired message goes back, and the others keep their order", async ({ server, work, stopAt, options }) => {
  server.add("a", "b", "c", "d");
  const c = Object.assign(server.messages[2], { expires_ms: 1000 });
  setTimeout(() => (c.due = Infinity), 1000);
  const seen = [];
  stopAt(20_000);
  await work.consume((d) => (seen.push(d.text), sleep(5000)), { ...options, prefetch: 9 });
  const released = server.requests.filter((request) => request.body.release).map((request) => [request.body.release, request.at < 1100]);
  same([seen, released, c.failed], [["a", "b", "d"], [[["3/1"], true]], 0]);
});

modelled("a limit falls and rises", async ({ server, work, stop, options }) => {
  server.add(...numbers(20));
  const limit = new Limit(6);
  const consumed = work.consume(() => sleep(10_000), { ...options, workers: 3, prefetch: 10, limit });
  const held = [];
  for (const [messages, time] of [[6, 1000], [1, 1000], [1, 10_000], [0, 10_000], [2, 1000]]) {
    limit.messages = messages;
    await sleep(time);
    held.push(server.messages.filter((m) => m.until).length);
  }
  stop.abort();
  await consumed;
  same([held, server.messages.filter((m) => m.failed)], [[6, 3, 1, 0, 2], []]);
  await rejects(async () => new Limit(-1), RangeError);
});

for (const messages of [1, 4]) {
  modelled(`consumers take turns at a shared limit of ${messages}, and an idle one delays none`, async ({ server, client, stop, options }) => {
    server.add(...numbers(40));
    const idle = async ({ body }) => (await sleep(parseInt(body.wait)), answer(200, { messages: [], lease_ms: 0 }));
    server.fault = (request, serve) => (request.path.includes("idle") ? idle(request) : serve());
    const [limit, counts, held] = [new Limit(messages), { idle: 0, a: 0, b: 0 }, []];
    const handle = async (name) => {
      counts[name]++;
      if (held.push(server.messages.filter((m) => m.until).length) === 40) stop.abort();
      await sleep(50);
    };
    await Promise.all(Object.keys(counts).map((name) => client.durable("jobs", name).consume(() => handle(name), { ...options, workers: 8, limit })));
    same(Math.max(...held), messages);
    ok(Math.min(counts.a, counts.b) >= 10 && now() < 3000, `${counts.a} and ${counts.b} in ${now()} ms`);
  });
}

modelled("a consumer keeps its login when another caller changes its limit", async ({ server, connect, stopAt, options }) => {
  server.add("a");
  const [caller, limit] = [new AsyncLocalStorage(), new Limit(0)];
  const work = connect({ token: () => caller.getStore(), join: undefined }).durable("jobs", "work");
  stopAt(1000);
  caller.run("other", () => setTimeout(() => (limit.messages = 1), 100));
  await caller.run("worker", () => work.consume(() => undefined, { ...options, limit }));
  same([...new Set(server.requests.map((request) => request.headers.get("Authorization")))], ["Bearer worker"]);
});

// Time limits and order

for (const [name, rules, limit] of [["ack_timeout", { ack_timeout_ms: 5000 }, {}], ["maxTime", {}, { maxTime: 5000, lease: 2000 }]]) {
  modelled(`${name} fails the delivery of a handler that hangs`, async ({ server, work, errors, options }) => {
    server.add("a");
    server.rules = rules;
    let told;
    void work.consume((_, lost) => (aborted(lost).then(() => (told = now())), forever()), { ...options, ...limit });
    await sleep(5100);
    const [{ until, failed, lapsed, reason }] = server.messages;
    same([Math.round(told / 100), errors, until, failed, lapsed, reason], [50, ["TIMEOUT"], undefined, 1, undefined, "the handler has taken too long"]);
  });
}

modelled("work that ends after ack_timeout is acknowledged", async ({ server, work, stop, options }) => {
  server.add("a");
  server.rules = { ack_timeout_ms: 2000 };
  await work.consume(() => (stop.abort(), sleep(10_000)), options);
  same([server.messages[0].failed, server.bodies("acked")], [1, ["a"]]);
});

modelled("a handler can extend beyond ack_timeout", async ({ server, work, stop, errors, options }) => {
  server.add("a");
  server.rules = { ack_timeout_ms: 2000 };
  await work.consume(async (d) => (stop.abort(), await d.extend(20_000), sleep(19_000)), options);
  same([errors, server.messages[0].failed, server.bodies("acked")], [[], 0, ["a"]]);
});

modelled("leases stay whole up to ack_timeout", async ({ server, work, stop, options }) => {
  server.add("a");
  server.rules = { ack_timeout_ms: 6000 };
  await work.consume(() => (stop.abort(), sleep(5900)), options);
  same(server.requests.filter((request) => request.body.extend).map((request) => request.body.lease), ["6000ms", "6000ms"]);
});

modelled("a longer lease takes the place of ack_timeout, with one warning", async ({ server, work, stopAt, errors, options }) => {
  server.add("29000", "31000");
  server.rules = { ack_timeout_ms: 2000 };
  const [{ warn }, warnings] = [console, []];
  console.warn = (text) => warnings.push(text);
  stopAt(50_000);
  await work.consume((d) => sleep(Number(d.text)), { ...options, lease: 30_000 }).finally(() => (console.warn = warn));
  same([server.messages.map((m) => m.failed), errors, warnings.length], [[0, 1], ["TIMEOUT"], 1]);
});

modelled("a prefetch does not use up ack_timeout", async ({ server, work, stopAt, errors, options }) => {
  server.add(...numbers(10));
  server.rules = { ack_timeout_ms: 2000 };
  stopAt(30_000);
  await work.consume(() => sleep(1500), { ...options, prefetch: 100 });
  same([errors, server.bodies(), server.messages.filter((m) => m.failed > 0 || m.count > 2)], [[], [], []]);
});

modelled("a standard durable keeps its order with many workers", async ({ server, work, stopAt, options }) => {
  server.add(...numbers(20));
  server.rules = { ordered: true };
  const done = [];
  stopAt(10_000);
  await work.consume(async (d) => (await sleep(100 - 4 * d.text), done.push(d.text)), { ...options, workers: 8 });
  same(done, numbers(20));
});

// Passing failures

for (const [name, fault] of Object.entries({
  "a proxy's 404": () => answer(404, "<html>"),
  "a proxy's redirect": () => answer(302, ""),
  "a proxy's empty object": () => answer(200, "{}"),
  "an expired certificate": () => Promise.reject(new Error("fetch failed", { cause: { code: "CERT_HAS_EXPIRED" } })),
  "an outage": unreachable,
})) {
  modelled(`consume outlasts ${name}`, async ({ server, work, stop, errors, options }) => {
    server.fault = during(0, 100_000, fault);
    server.add("a");
    await work.consume(() => stop.abort(), options);
    same([server.bodies("acked"), errors.length > 0], [["a"], true]);
  });

  modelled(`watch outlasts ${name}`, async ({ server, client }) => {
    const { error } = console;
    server.watch = () => answer(200, "event: ready\ndata: {}\n\n");
    server.fault = during(0, 100_000, fault);
    console.error = () => undefined;
    const first = await client.map("jobs", "m").watch().next().finally(() => (console.error = error));
    same(first.value.kind, "ready");
  });
}

modelled("consume outlasts tokens that expire while it waits", async ({ server, connect, stop, options }) => {
  let tokens = 0;
  server.fault = (request, serve) => (parseInt(request.body.wait) > 0 && tokens < 6 ? refusal("UNAUTHENTICATED") : serve());
  setTimeout(() => server.add("a"), 1000);
  await connect({ token: () => `${tokens++}` }).durable("jobs", "work").consume(() => stop.abort(), options);
  same(server.bodies("acked"), ["a"]);
});

modelled("watch outlasts tokens that expire, but no refusal", async ({ server, client }) => {
  const expired = 'event: error\ndata: {"error":{"reason":"UNAUTHENTICATED","outcome":"not_done","retryable":false}}\n\n';
  const answers = [answer(200, expired), answer(200, expired), answer(200, "event: ready\ndata: {}\n\n")];
  server.watch = () => answers.shift() ?? refusal("PERMISSION_DENIED");
  const changes = client.map("jobs", "m").watch();
  same((await changes.next()).value.kind, "ready");
  await rejects(changes.next(), { reason: "PERMISSION_DENIED" });
});

modelled("a watch ends with the refusal that follows an expired token", async ({ server, client }) => {
  const answers = [answer(200, 'event: error\ndata: {"error":{"reason":"UNAUTHENTICATED","outcome":"not_done","retryable":false}}\n\n')];
  server.watch = () => answers.shift() ?? refusal("NO_SUCH_DURABLE");
  await rejects(client.map("jobs", "m").watch().next(), { reason: "NO_SUCH_DURABLE" });
});

modelled("a lasting refusal ends consume after its handlers", async ({ server, work, options }) => {
  server.add("a");
  server.fault = (request, serve) => (request.route === "receive" && now() > 1 ? refusal("PERMISSION_DENIED") : serve());
  await rejects(work.consume(() => sleep(5000), { ...options, workers: 2 }), { reason: "PERMISSION_DENIED" });
  same(server.bodies("acked"), ["a"]);
});

modelled("a proxy's 404 sends a call to the next address", async ({ server, connect }) => {
  server.fault = (request, serve) => (request.host === "127.0.0.1:1" ? answer(404, "") : serve());
  await connect({}, "http://127.0.0.1:1,http://127.0.0.1:2").publish("jobs", "a");
  same(server.bodies(), ["a"]);
});

modelled("a path has nothing that a proxy could misread", async ({ server, client }) => {
  server.fault = () => answer(200, {});
  for (const key of ["users/17", "a:b ü😀", "..", "../../d", "a//b", "a/", "~%2F?#", "a\\b", "a;b", "a\nb", ""]) await client.map("e", "m").delete(key);
  await client.map("e", "m/keys").delete("a");
  await client.durable("e", "x/../d").delete();
  same(
    server.requests.map((request) => request.path),
    [
      ...["users%2F17", "a%3Ab%20%C3%BC%F0%9F%98%80", "_.."].map((key) => `/v1/endpoints/e/maps/m/keys/${key}`),
      ...["..~2F..~2Fd", "a~2F~2Fb", "a~2F", "~7E~252F~3F~23", "a~5Cb", "a~3Bb", "a~0Ab", "~"].map((key) => `/v1/~/endpoints/e/maps/m/keys/${key}`),
      "/v1/~/endpoints/e/maps/m~2Fkeys/keys/a",
      "/v1/~/endpoints/e/durables/x~2F..~2Fd",
    ],
  );
});

modelled("rules travel with the names and units of the API", async ({ server, work }) => {
  server.fault = () => answer(200, {});
  await work.create({ rules: { maxDeliveries: 3, backoff: [500, 2000] } });
  await work.change({ subjects: "a" });
  same(server.requests.map((request) => request.body), [{ rules: { max_deliveries: 3, backoff: ["500ms", "2000ms"] } }, { subjects: "a" }]);
});

modelled("an unknown path is not a missing key", async ({ server, client }) => {
  server.fault = noPath;
  await rejects(client.map("e", "m").get("a"), { reason: "NO_SUCH_PATH" });
});

modelled("the limit of a proxy is named", async ({ server, client }) => {
  server.fault = () => answer(413, "<html>");
  await rejects(client.publish("jobs", "a"), { name: "NotDoneError", reason: "MESSAGE_TOO_LARGE" });
});

modelled("a long text with many escapes goes as Base64", async ({ server, client }) => {
  const lines = "1\n".repeat(300_000);
  await client.publish("jobs", [lines, { body: lines }, "a line\n".repeat(90_000), "\n", `${lines}\ud800`]);
  await client.publish("jobs", Array(1000).fill("\0".repeat(1000)));
  same(server.messages.slice(0, 6).map((m) => "body_base64" in m), [true, true, false, false, false, true]);
  ok(Buffer.from(server.messages[0].body_base64, "base64").toString() === lines);
});

// Hosts

modelled("a burst uses few connections, and outlasts the timeout while it moves", async ({ server, connect }) => {
  server.fault = async (_, serve) => (await sleep(1000), serve());
  const client = connect({ timeout: 5000, join: false });
  await Promise.all(numbers(600).map((n) => client.publish("jobs", n)));
  same([server.bodies(), server.mostInFlight], [numbers(600), 64]);
});

modelled("a burst under one signal adds one listener to it", async ({ server, connect, stop }) => {
  const client = connect({ join: false });
  server.fault = unreachable;
  const calls = outcomes(numbers(100).map((n) => client.publish("jobs", n, { signal: stop.signal })));
  await sleep(500);
  same(getEventListeners(stop.signal, "abort").length, 1);
  stop.abort();
  same(new Set(await calls), new Set(["INTERRUPTED"]));
});

modelled("a stuck store delays neither settling nor other stores", async ({ server, connect }) => {
  const client = connect({ join: false });
  server.add("a");
  const [d] = await client.durable("jobs", "work").receive();
  server.fault = (request, serve) => (request.path.includes("stuck") ? forever() : serve());
  const stuck = (store) => outcomes(numbers(100).map((n) => client.publish(store, n)));
  const first = stuck("stuck1");
  await client.publish("jobs", "b");
  void stuck("stuck2");
  await d.ack();
  ok(now() < 100);
  same(new Set(await first), new Set(["OUTCOME_UNKNOWN", "TIMEOUT"]));
});

for (const [name, stuck] of Object.entries({
  "publishes to many stores": (client, n) => client.publish(`stuck${Math.floor(n / 70)}`, "a"),
  "publishes to many subjects": (client, n) => client.publishTo(`orders.stuck.${n}`, "a"),
  "reads of many keys": (client, n) => client.map("stuck", "m").get(n),
  transactions: (client, _, d) => client.transact({ publish: { jobs: "a" }, ack: [d] }),
  "settlements of many stores": (client, n, d) => client.durable(`stuck${n % 10}`, "work").settle("ack", [d]),
})) {
  modelled(`stuck ${name} delay no other store`, async ({ server, connect }) => {
    const client = connect({ join: false });
    server.add("a");
    const [d] = await client.durable("stuck", "work").receive();
    server.transactions = ({ body }) => (body.ack ? forever() : answer(200, { ids: ["1"] }));
    server.k = () => answer(200, { version: "1" });
    server.fault = (request, serve) => (request.path.includes("stuck") ? forever() : serve());
    void outcomes(numbers(1000).map((n) => stuck(client, n, d)));
    await sleep(10);
    await Promise.all([client.publish("jobs", "b"), client.publishTo("orders.us.1", "b"), client.transact({ publish: { jobs: "b" } })]);
    await Promise.all([client.map("jobs", "m").put("k", "v"), client.durable("jobs", "work").settle("ack", [d])]);
    ok(now() < 100 && server.mostInFlight <= 256);
  });
}

modelled("a call that leaves the queue is not done, and frees its place", async ({ server, connect, stop }) => {
  const client = connect({ join: false });
  server.fault = async (_, serve) => (await sleep(1000), serve());
  const publish = (n, options) => client.publish("jobs", n, options);
  const first = numbers(64).map((n) => publish(n));
  const left = outcomes([publish("x", { timeout: 100 }), publish("y", { signal: stop.signal })]);
  stop.abort();
  same(await left, ["TIMEOUT", "INTERRUPTED"]);
  await Promise.all(first);
  server.mostInFlight = 0;
  await Promise.all(numbers(100).map((n) => publish(`again ${n}`)));
  same([server.messages.length, server.mostInFlight], [164, 64]);
});

modelled("each call ends at its own timeout", async ({ server, connect, client, work }) => {
  server.add("a");
  const [d] = await work.receive();
  server.fault = forever;
  const [o, map] = [{ timeout: 700 }, client.map("jobs", "m")];
  const calls = [
    ...[client.publish("jobs", "a", o), client.publishTo("a.b", "a", o), client.subscribeTo("a.b", "n", o), client.transact({ ack: [d], ...o })],
    ...[client.request("jobs", "a", o), work.create(o), work.delete(o), work.receive(o), work.settle("ack", [d], o)],
    ...[d.ack(o), d.nack(0, "", o), d.release(o), d.reject("", o), d.extend(1000, o), d.reply("a", o)],
    ...[map.create(o), map.get("k", o), map.put("k", "v", o), map.delete("k", o), map.entries(o).next()],
    connect({ token: forever }).publish("jobs", "a", o),
  ];
  const began = now();
  same(await Promise.all(calls.map((call) => call.catch((error) => error.reason && now() - began))), calls.map(() => 700));
});

modelled("a short timeout leaves the server its second", async ({ server, connect, client }) => {
  server.fault = async () => (await sleep(1000), refusal("NO_LEADER", true));
  await rejects(connect({ timeout: 2000 }).publish("jobs", "a"), { name: "NotDoneError", reason: "NO_LEADER" });
  await rejects(client.publish("jobs", "a", { timeout: 3000 }), { name: "NotDoneError", reason: "NO_LEADER" });
});

modelled("requests name the process and the client", async ({ server, connect, client }) => {
  await client.publish("jobs", "a");
  await connect({ name: "bill ü" }).publish("jobs", "a");
  const [plain, named] = server.requests.map((request) => request.headers.get("Perdure-Client"));
  match(plain, /^[0-9a-f]{16} virtual\.js$/);
  same(named, `${plain.slice(0, 16)} bill%20%C3%BC`);
});

// Values

modelled("a message that is passed on gets the rest of its life at the delivery, whatever the clocks say", async ({ server, client, work }) => {
  server.add("a");
  Object.assign(server.messages[0], { ttl: "1h0m0.5s", left: 3_000_500, expires_ms: 9000, stored: 0 });
  const [[d], [again]] = [await work.receive({ lease: 1000 }), await work.receive()];
  await sleep(600_000 - now());
  await client.publish("jobs", d);
  same(server.messages[1].ttl, "3000500ms");
  await client.publish("jobs", again, { idempotencyKey: "k" });
  await sleep(1000);
  ok((await client.publish("jobs", again, { idempotencyKey: "k" })).duplicate);
});

modelled("a message that is passed on keeps the changes of the program", async ({ server, client, work }) => {
  await client.publish("jobs", { body: "a", fields: { n: 1 } });
  const [d] = await work.receive();
  d.fields.n++;
  await client.publish("jobs", Object.assign(d, { body: "b", headers: undefined, ttl: 5 }));
  const { body, fields, ttl } = server.messages[1];
  same([body, fields, ttl], ["b", '{"n":2}', "5ms"]);
});

modelled("a delivery inside a Proxy can be passed on", async ({ server, client, work }) => {
  await client.publish("jobs", { body: "a", fields: { n: 1 } });
  const [d] = await work.receive();
  await client.publish("jobs", new Proxy(d, {}), { delay: 1 });
  same([server.messages[1].body_base64, server.messages[1].fields], ["YQ==", '{"n":1}']);
});

modelled("results can be logged", async ({ client, work }) => {
  same(JSON.stringify(await client.publish("jobs", { body: "a", fields: { n: 2, big: [2n ** 60n] } })), '{"ids":["1"],"interested":true,"duplicate":false}');
  const { id, body, fields } = JSON.parse(JSON.stringify((await work.receive())[0]));
  same([id, body, fields], ["1", "a", { n: 2, big: ["1152921504606846976"] }]);
});

modelled("a message has a body or json", async ({ server, client }) => {
  await client.publish("jobs", [{ json: [1, "a"] }, { json: null }]);
  for (const wrong of [{ body: "a", json: 1 }, { json: () => 1 }]) await rejects(client.publish("jobs", wrong), TypeError);
  same(server.bodies(), ['[1,"a"]', "null"]);
});

modelled("the option numbers rounds nothing", async ({ connect }) => {
  const client = connect({ numbers: true });
  await client.publish("jobs", { json: { a: 1 }, fields: { price: 10, big: 2n ** 53n } });
  const [d] = await client.durable("jobs", "work").receive();
  same([d.id, d.fields, d.json()], [1n, { price: 10, big: 2n ** 53n }, { a: 1 }]);
});

// Joined calls

const sizes = (server) => server.requests.splice(0).map((request) => request.body.publishes?.length ?? "alone");

modelled("without joining, the key of an error is that of its own request", async ({ server, connect }) => {
  server.fault = lose;
  const client = connect({ join: false });
  const keys = await Promise.all(numbers(3).map((n) => client.publish("jobs", n).catch((error) => error.idempotencyKey)));
  same(new Set(keys), new Set(server.requests.map((request) => request.headers.get("Idempotency-Key"))));
});

modelled("concurrent publishes share requests, and keep their ids", async ({ server, client }) => {
  const results = await Promise.all(numbers(1500).map((n) => client.publish("jobs", n === "7" ? [n, n] : n)));
  same(results.map(({ ids }) => ids.map((id) => server.messages[id - 1n].body).join()), numbers(1500).with(7, "7,7"));
  same([sizes(server), server.messages.length], [[999, 501], 1501]);
});

modelled("publishers that call again at once stay in one request", async ({ server, client }) => {
  const publisher = async (name) => {
    for (const round of numbers(3)) await client.publish("jobs", name + round);
  };
  await Promise.all(numbers(50).map(publisher));
  same(sizes(server), [50, 50, 50]);
});

modelled("a joined publish keeps its bytes, delay and key", async ({ server, client }) => {
  const bytes = [0, 255, 1, 2];
  await Promise.all([
    client.publish("jobs", [new Uint8Array(bytes).subarray(1, 3), Buffer.from(bytes).subarray(1, 3)], { delay: 5, idempotencyKey: 'a "b" \\' }),
    client.publish("jobs", '"', { idempotencyKey: 7 }),
  ]);
  same(server.requests[0].body.publishes, [
    { messages: [{ body_base64: "/wE=" }, { body_base64: "/wE=" }], delay: "5ms", idempotency_key: 'a "b" \\' },
    { messages: [{ body: '"' }], idempotency_key: "7" },
  ]);
});

for (const hook of ["token", "fetch", "global fetch"]) {
  modelled(`each caller keeps the login that its ${hook} gives`, async ({ server, connect, stop, options }) => {
    const [caller, { fetch }] = [new AsyncLocalStorage(), globalThis];
    const signing = (url, init) => (init.headers.set("Authorization", `Bearer ${caller.getStore()}`), server.fetch(url, init));
    const hooks = { token: { token: () => caller.getStore() }, fetch: { fetch: signing }, "global fetch": { fetch: undefined } };
    const client = connect({ join: undefined, ...hooks[hook] });
    const [work, each] = [client.durable("jobs", "work"), (run) => Promise.all(["1", "2", "3"].map((name) => caller.run(name, run, name)))];
    const held = {}; // by receipt: who has received it
    if (hook === "global fetch") globalThis.fetch = signing;
    try {
      await each((name) => client.publish("jobs", name));
      const all = await caller.run("1", () => work.receive({ max: 3 }));
      await each((name) => ((held[all[name - 1].receipt] = name), all[name - 1].release()));
      await each((name) => work.consume((d) => ((held[d.receipt] = name), sleep(3000).then(() => stop.abort())), { ...options, lease: 2000 }));
    } finally {
      globalThis.fetch = fetch;
    }
    for (const { headers, body } of server.requests) {
      const parts = (body.publishes ?? [body]).flatMap((part) => part.messages ?? []).map((m) => m.body);
      for (const name of [...parts, ...(body.release ?? body.extend ?? body.ack ?? []).map((receipt) => held[receipt])]) {
        same(headers.get("Authorization"), `Bearer ${name}`);
      }
    }
  });
}

modelled("a joined call ends at its own timeout or abort, and is not sent afterwards", async ({ server, client, stop }) => {
  server.fault = during(0, 3000, forever);
  const end = (body, options) => client.publish("jobs", body, options).then(() => "stored", now);
  const calls = [end("a", { timeout: 1000 }), sleep(2).then(() => Promise.all([end("b", { timeout: 1000 }), end("c", { timeout: 1000 })]))];
  calls.push(end("d", { signal: stop.signal }), end("e", { signal: stop.signal }), end("f"), end("g"));
  setTimeout(() => stop.abort(), 500);
  same([(await Promise.all(calls)).flat(), server.bodies()], [[1000, 1002, 1002, 500, 500, "stored", "stored"], ["f", "g"]]);
});

modelled("a refused part is not repeated after the client's timeout", async ({ server, connect }) => {
  server.room = 0;
  server.fault = async (_, serve) => (await sleep(1000), serve());
  const client = connect({ timeout: 1000 });
  same([await outcomes(numbers(2).map((n) => client.publish("jobs", n))), sizes(server)], [["STORE_FULL", "STORE_FULL"], [2]]);
});

modelled("a stuck publish delays only one request", async ({ server, client }) => {
  server.fault = (request, serve) => (request.body.messages[0].body === "stuck" ? forever() : serve());
  void client.publish("jobs", "stuck").catch(() => undefined);
  await sleep(1);
  for (const n of numbers(20)) await client.publish("jobs", n).then(() => sleep(1));
  ok(now() < 70);
});

modelled("a bad message fails only its own call", async ({ server, client }) => {
  const bodies = numbers(32).with(9, "bad");
  same(await outcomes(bodies.map((body) => client.publish("jobs", body))), bodies.map((body) => (body === "bad" ? "INVALID_ARGUMENT" : "stored")));
  same([server.bodies(), sizes(server)], [bodies.toSpliced(9, 1), [32]]);
});

modelled("a store with little room takes what fits", async ({ server, client }) => {
  server.room = 3;
  same(await outcomes(numbers(5).map((n) => client.publish("jobs", n))), ["stored", "stored", "stored", "STORE_FULL", "STORE_FULL"]);
  same(await outcomes(numbers(2).map((n) => client.publish("jobs", n))), ["STORE_FULL", "STORE_FULL"]);
});

modelled("publishes go alone for a minute to a server that cannot join them", async ({ server, client }) => {
  const publish = () => Promise.all(numbers(2).map((n) => client.publish("jobs", n))).then(() => sizes(server));
  server.fault = during(0, 60_000, (request, serve) => (request.route === "publishes" ? noPath(request) : serve()));
  same([await publish(), await publish(), await sleep(60_000).then(publish)], [[2, "alone", "alone"], ["alone", "alone"], [2]]);
});

modelled("a proxy's limit splits a joined request", async ({ server, client }) => {
  server.fault = (request, serve) => (request.body.publishes?.length > 2 ? answer(413, "") : serve());
  await Promise.all(numbers(8).map((n) => client.publish("jobs", n)));
  same(server.bodies(), numbers(8));
});

modelled("joined publishes keep interest, delay and signal apart", async ({ server, client, stop }) => {
  const both = await Promise.all([{ body: "a" }, { fields: { unwanted: true } }].map((m) => client.publish("jobs", m)));
  same([both.map((result) => result.interested), sizes(server)], [[true, false], [2]]);
  const calls = [{ idempotencyKey: 'order "17"' }, { delay: 5 }, { signal: stop.signal }].map((options) => client.publish("jobs", "a", options));
  stop.abort();
  same(await outcomes(calls), ["stored", "stored", "INTERRUPTED"]);
  const [chosen, delayed] = server.requests[0].body.publishes;
  same([chosen.idempotency_key, chosen.delay, delayed.delay], ['order "17"', undefined, "5ms"]);
});

modelled("a refusal after a lost answer stores nothing twice", async ({ server, client }) => {
  const faults = [lose, () => refusal("NOT_FOUND")];
  server.fault = (request, serve) => (faults.shift() ?? serve)(request, serve);
  same(await outcomes(["a", "b", "bad"].map((body) => client.publish("jobs", body))), ["stored", "stored", "OUTCOME_UNKNOWN"]);
  same(server.bodies(), ["a", "b"]);
});

modelled("joined publishes without keys are not repeated", async ({ server, connect }) => {
  server.fault = lose;
  const client = connect({ autoKeys: false });
  same([await outcomes(numbers(2).map((n) => client.publish("jobs", n))), sizes(server)], [["OUTCOME_UNKNOWN", "OUTCOME_UNKNOWN"], [2]]);
});

for (const [name, fault] of [["stored", lose], ["not stored", forever]]) {
  modelled(`each caller can repeat a joined publish that was ${name}`, async ({ server, client, connect }) => {
    server.fault = during(0, 60_000, fault);
    const keys = await Promise.all(numbers(3).map((n) => client.publish("jobs", n).catch((error) => error.idempotencyKey)));
    await sleep(60_000);
    const repeat = (n, body = `${n}`) => connect().publish("jobs", body, { idempotencyKey: keys[n] });
    same([(await repeat(0)).ids, ...(await Promise.all([repeat(1), repeat(2)])).map(({ ids }) => ids)], [[1n], [2n], [3n]]);
    await rejects(repeat(1, "other"), { reason: "CONFLICT" });
    same(server.bodies(), numbers(3));
  });
}

modelled("a refusal has its cause and its durable", async ({ server, client }) => {
  const error = { reason: "STORE_FULL", message: "x", outcome: "not_done", retryable: true, cause: "durable-limit", durable: "work" };
  server.fault = () => answer(503, { error });
  await rejects(client.publish("jobs", "a"), { name: "NotDoneError", causeCode: "durable-limit", durable: "work" });
});

modelled("a publish that waits for room says why, once a minute", async ({ server, connect }) => {
  const { warn } = console;
  const warnings = [];
  server.room = 0;
  console.warn = (text) => warnings.push(text);
  const client = connect({ timeout: 90_000 });
  await outcomes(numbers(3).map((n) => client.publish("jobs", n))).finally(() => (console.warn = warn));
  same(warnings.map((text) => text.startsWith("perdure: a call waits for room: STORE_FULL")), [true, true]);
});

modelled("a forgotten key is replaced only if it is new", async ({ server, client }) => {
  const error = { reason: "KEY_FORGOTTEN", message: "evicted", outcome: "unknown", retryable: false };
  const evicted = ({ body, headers }, serve) => {
    if (body.publishes) return answer(200, { results: body.publishes.map(() => ({ error })) });
    return /^perdure-auto:\d{13}:/.test(headers.get("Idempotency-Key")) ? answer(504, { error }) : serve();
  };
  const faults = [lose];
  server.fault = (request, serve) => (faults.shift() ?? evicted)(request, serve);
  const [a, b] = await Promise.all(["a", "b"].map((body) => client.publish("jobs", body).catch((error) => error)));
  await rejects(client.publish("jobs", "a", { idempotencyKey: a.idempotencyKey }), { name: "OutcomeUnknownError", retryable: false });
  await Promise.all(["c", "d"].map((body) => client.publish("jobs", body)));
  same([b.name, server.bodies()], ["OutcomeUnknownError", [..."abcd"]]);
});

modelled("concurrent settlements share a request, and keep their results", async ({ server, work }) => {
  server.add(...numbers(3));
  const all = await work.receive({ max: 3 });
  server.messages[1].count++; // a later delivery has it
  same(await outcomes([...all, all[0]].map((d) => d.ack())), ["stored", "NOT_OWNER", "stored", "stored"]);
  same([server.requests.length, all.map((d) => d.settled)], [2, [true, false, true]]);
});

modelled("acknowledgements go with the next receive", async ({ server, work, stopAt, options }) => {
  server.add(...numbers(5));
  stopAt(1000);
  await work.consume(() => undefined, options);
  same([server.bodies(), server.requests.filter((request) => request.route === "settle")], [[], []]);
});

modelled("a prefetch is bounded, keeps its leases, and goes back at a stop", async ({ server, work, stopAt, options }) => {
  server.add(...numbers(20));
  stopAt(9000);
  await work.consume(() => sleep(10_000), { ...options, workers: 2, prefetch: 5, lease: 2000 });
  same([server.bodies("acked"), server.messages.filter((m) => m.count > 0).length], [["0", "1"], 7]);
  same(server.messages.filter((m) => m.until || m.failed), []);
});

modelled("a prefetch needs few requests", async ({ server, work, stopAt, options }) => {
  server.add(...numbers(1010));
  stopAt(1000);
  await work.consume(() => undefined, { ...options, prefetch: 100 });
  same([server.bodies(), server.requests.length], [[], 12]);
});

modelled("finished work does not wait for a slow neighbour", async ({ server, work, options }) => {
  server.add(...numbers(10));
  void work.consume((d) => d.text === "1" && forever(), { ...options, prefetch: 100, maxTime: 1000 });
  await sleep(100);
  same(server.bodies("acked"), ["0"]);
  await sleep(1000);
  same(server.messages.filter((m) => m.until), []); // other workers can have the rest
});

modelled("a handler that hangs after its own settlement holds up no prefetch", async ({ server, work, errors, options }) => {
  server.add("a", "b");
  void work.consume((d) => d.ack().then(forever), { ...options, prefetch: 100, maxTime: 1000 });
  await sleep(1100);
  same([errors, server.messages.filter((m) => m.until || m.failed)], [[], []]);
});

modelled("a failed batch comes again one by one", async ({ server, work, stopAt, options }) => {
  server.add("a", "b", "c", "d");
  const batches = [];
  const handle = async (batch) => {
    if (batches.push(batch.map((d) => d.text).join("")) > 1) return;
    await batch[0].reject();
    throw new Error("no cheese");
  };
  stopAt(5000);
  await work.consumeBatches(handle, { ...options, size: 3 });
  same([batches.sort(), server.bodies("acked")], [["abc", "b", "c", "d"], ["b", "c", "d"]]);
});

// Seeded storms

for (let seed = 1; seed <= 12; seed++) {
  modelled(`storm ${seed} loses nothing, and stores nothing twice`, async ({ server, connect, work, stop, options }) => {
    const client = connect({ join: seed % 4 > 0 });
    let state = seed * 7919;
    const pick = (...choices) => choices[Math.floor(((state = (state * 48271) % 2147483647) / 2147483647) * choices.length)];
    const faults = [lose, unreachable, forever, () => refusal("NO_LEADER", true), () => answer(502, ""), () => answer(404, "")];
    server.fault = during(0, 60_000, (request, serve) => pick(serve, serve, () => pick(...faults)(request, serve))());
    server.rules = pick({}, { ordered: true }, { ack_timeout_ms: 3000 });
    const [done, workers] = [new Set(), pick(1, 4)];
    let running = 0;
    let most = 0;
    const handle = async (batch, lost) => {
      most = Math.max(most, ++running);
      await sleep(pick(0, 0, 50, 700));
      if (now() < 60_000) block(pick(0, 0, 0, 0, 0, 4000));
      running--;
      if (pick(true, false) && lost.aborted) return;
      if (pick(false, false, false, true)) throw new Error("no cheese");
      for (const d of batch) done.add(d.text);
    };
    const consumed = work.consumeBatches(handle, { ...options, workers, size: pick(1, 5), prefetch: pick(0, 20), lease: 2000 });
    const publish = (n, idempotencyKey) => client.publish("jobs", n, { idempotencyKey }).catch((error) => publish(n, error.idempotencyKey ?? idempotencyKey));
    await Promise.all(numbers(80).map((n) => sleep(Math.floor(n / 8) * 3000).then(() => publish(n))));
    while (server.bodies().length > 0) await sleep(1000);
    stop.abort();
    await consumed;
    same([server.bodies("acked").sort(), done.size], [numbers(80).sort(), 80]);
    ok(most <= (server.rules.ordered ? 1 : workers));
  });
}
