// A model of a server with one durable, and a virtual clock. Tests on them depend on no speed, and can take hours of virtual time.

import { AsyncResource } from "node:async_hooks";
import { test } from "node:test";
import { Client } from "perdure";

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
export const forever = () => new Promise(() => undefined);

let now = 0;

/** Lets time pass without a turn of the event loop, as a long computation does. */
export function block(ms) {
  now += ms;
}

/** Runs a function. The clock jumps to the next timer whenever nothing else is left to do. */
async function virtually(run) {
  const real = { setTimeout, setImmediate, clearTimeout: globalThis.clearTimeout };
  const [dateNow, random, timers, turns] = [Date.now, Math.random, new Set(), []];
  const add = (run, ms = 0) => {
    const timer = { run: AsyncResource.bind(run), at: now + Math.max(ms, 1) };
    timers.add(timer);
    return timer;
  };
  Object.assign(globalThis, { setTimeout: add, clearTimeout: (timer) => timers.delete(timer), setImmediate: (run) => turns.push(AsyncResource.bind(run)) });
  [now, performance.now, Date.now] = [0, () => now, () => Date.UTC(2030, 0) + now];
  Math.random = () => 0.5;
  try {
    let ended = false;
    const result = run().finally(() => (ended = true));
    result.catch(() => undefined);
    for (let steps = 0; ; steps++) {
      await new Promise((resolve) => real.setImmediate(resolve));
      if (ended) return await result;
      if (steps > 50_000 || turns.length + timers.size === 0) throw new Error(`the test does not end; it is at ${now} ms`);
      const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a), { at: Infinity });
      if (turns.length > 0 && next.at > now) {
        turns.shift()();
      } else {
        timers.delete(next);
        now = Math.max(now, next.at);
        next.run();
      }
    }
  } finally {
    Object.assign(globalThis, real);
    delete performance.now;
    [Date.now, Math.random] = [dateNow, random];
  }
}

export function answer(status, body) {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const stream = { pipeThrough: () => ({ getReader: () => ({ read: async () => chunks.shift() }) }) };
  const chunks = [{ value: text }];
  return { status, ok: status === 200, headers: new Headers(), body: stream, text: async () => text, json: async () => JSON.parse(text) };
}

export const refusal = (reason, retryable = false) => answer(retryable ? 503 : 400, { error: { reason, message: reason, outcome: "not_done", retryable } });

export function unreachable() {
  throw new Error("fetch failed", { cause: { code: "ECONNREFUSED" } });
}

class Server {
  /** Each has `state`: "pending", "acked" or "rejected". */
  messages = [];
  requests = [];
  /** Further members of the answer to a receive. */
  rules = {};
  /** The most messages that the store has room for. */
  room = Infinity;
  mostInFlight = 0;
  /** Gets each request, and a function that serves it. */
  fault = (request, serve) => serve();
  #keys = new Map();
  #inFlight = 0;

  add(...bodies) {
    for (const body of bodies) this.#store({ body });
  }

  bodies(state = "pending") {
    return this.messages.filter((m) => m.state === state).map((m) => m.body);
  }

  /** Ends the leases whose time is over. */
  lapse() {
    for (const m of this.messages) if (m.state === "pending" && m.until <= now) Object.assign(m, { until: undefined, failed: m.failed + 1, lapsed: true });
  }

  fetch = async (url, { method, headers, body, signal }) => {
    const { host, pathname, searchParams } = new URL(url);
    if (method === "HEAD") return answer(200, "");
    const request = { host, path: pathname, route: pathname.split("/").pop(), query: searchParams, headers, body: JSON.parse(body ?? "{}"), at: now };
    this.requests.push(request);
    this.mostInFlight = Math.max(this.mostInFlight, ++this.#inFlight);
    const aborted = new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
    const served = sleep(1).then(() => this.fault(request, () => this[request.route === "messages" ? "publish" : request.route](request)));
    return Promise.race([aborted, served]).finally(() => this.#inFlight--);
  };

  #store(message) {
    return String(this.messages.push({ ...message, id: this.messages.length + 1, state: "pending", count: 0, failed: 0, due: 0, stored: Date.now() }));
  }

  publish({ body: { messages }, headers }) {
    const [key, content] = [headers.get("Idempotency-Key"), JSON.stringify(messages)];
    const known = key && this.#keys.get(key);
    if (known) return known.content === content ? answer(200, { ...known.result, duplicate: true }) : refusal("CONFLICT");
    if (messages.some((m) => m.body === "bad")) return refusal("INVALID_ARGUMENT");
    if (this.messages.length + messages.length > this.room) return refusal("STORE_FULL", true);
    const result = { ids: messages.map((m) => this.#store(m)), interested: messages.some((m) => !m.fields?.includes("unwanted")), duplicate: false };
    this.#keys.set(key, { content, result });
    return answer(200, result);
  }

  async publishes({ body }) {
    const each = body.publishes.map((part) => this.publish({ body: part, headers: { get: () => part.idempotency_key } }));
    const results = await Promise.all(each.map(async (one) => (one.ok ? { published: await one.json() } : one.json())));
    return results.every((result) => result.error?.retryable && result.error.reason !== "STORE_FULL") ? each[0] : answer(200, { results });
  }

  async receive({ body: { max = 1, wait, lease, ack } }) {
    const acked = ack?.map((receipt) => this.#settle("ack", receipt, {}));
    const ms = lease ? parseInt(lease) : (this.rules.ack_timeout_ms ?? 30_000);
    for (const end = now + parseInt(wait); ; await sleep(Math.min(end - now, 100))) {
      this.lapse();
      const pending = this.messages.filter((m) => m.state === "pending");
      const free = this.rules.ordered && pending.some((m) => m.until) ? [] : pending.filter((m) => !m.until && m.due <= now).slice(0, max);
      if (free.length === 0 && now < end) continue;
      const messages = free.map((m) => {
        const { id, body, failed, ttl, expires_ms, fields = "{}", headers = {} } = Object.assign(m, { until: now + ms, count: m.count + 1 });
        const [stamp, life] = [new Date(m.stored).toISOString(), { ttl, expires_ms, ttl_left_ms: m.left }];
        return { id: `${id}`, stamp, receipt: `${id}/${m.count}`, delivery_count: m.count - 1, failed_deliveries: failed, ...life, fields, headers, body };
      });
      return answer(200, { messages, lease_ms: free.length > 0 ? ms : 0, ack: acked, ...(free.length > 0 && this.rules) });
    }
  }

  settle({ body }) {
    const [verb] = Object.keys(body);
    if (new Set(body[verb]).size < body[verb].length) return refusal("INVALID_ARGUMENT");
    return answer(200, { [verb]: body[verb].map((receipt) => this.#settle(verb, receipt, body)) });
  }

  // As the table of receipts in docs/develop/durables.md says.
  #settle(verb, receipt, { lease = "30000", delay = "0", reason }) {
    this.lapse();
    const [id, count] = receipt.split("/").map(Number);
    const m = this.messages[id - 1];
    if (m.state !== "pending") return verb === "extend" ? "NOT_OWNER" : "OK";
    if (m.until ? m.count !== count : verb === "extend" || verb === "reject") return "NOT_OWNER";
    if (verb === "ack" || verb === "reject") m.state = `${verb}ed`;
    if (verb === "nack" && m.until) Object.assign(m, { failed: m.failed + 1, due: now + parseInt(delay), reason });
    m.until = verb === "extend" ? now + parseInt(lease) : undefined;
    return "OK";
  }
}

/** Runs a test with a new model. `options` are for consume: they stop it, and collect its errors. */
export function modelled(name, run) {
  test(name, () =>
    virtually(async () => {
      const [server, stop, errors] = [new Server(), new AbortController(), []];
      const connect = (options, addresses = "http://127.0.0.1:1") => new Client(addresses, { fetch: server.fetch, join: true, ...options });
      const client = connect();
      const options = { signal: stop.signal, onError: (error) => errors.push(error.reason ?? error.message) };
      const stopAt = (ms) => setTimeout(() => stop.abort(), ms);
      await run({ server, connect, client, work: client.durable("jobs", "work"), stop, stopAt, errors, options });
    }),
  );
}
