// Sends requests to the first server that answers, and decides which of them may be repeated.

import { Addresses } from "./addresses.js";
import { type Answer, type Dispatcher, isIntercepted, type Outgoing, resolvingAgent, sendDirectly, type Stopper } from "./direct.js";
import { type ErrorJson, foreignStatus, fromJson, markForeign, NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
import { instance, isLoopback, isTrue, likeNode, newDenoPool, onNode, onWorkerd, programName, proxyVariable } from "./host.js";
import { duration, isPlain, toBase64 } from "./message.js";
import { Places, type Target, targetOf } from "./places.js";
import { type Follower, promotionHeader, Sites } from "./sites.js";

/** A store remembers an idempotency key for 10 minutes. An attempt takes a third of the timeout, so the last one ends in time. */
const maxTimeout = 300_000;
/** The server sends a comment on a stream every 15 s. */
const maxSilence = 45_000;
/** The server's shortest timeout is 1 s. It gives up first, because it knows whether it has made the change. */
const minPatience = 1250;
/** A timer that is so late shows that the program has blocked the event loop. */
const blocked = 250;
/** A client logs the waits for room at one path so seldom. */
const waitLogEvery = 60_000;

export interface ClientOptions {
  /** Names the program in each request. The default is the name of its file. */
  name?: string;
  user?: string;
  /** The client calls a function for each request, so the password can change while the program runs. */
  password?: string | (() => string | Promise<string>);
  /** Sends the password to another machine also without TLS, where others can read it. The default is PERDURE_CLIENT_PLAIN_LOGIN. */
  plainLogin?: boolean;
  /** The client calls a function for each request. */
  token?: string | (() => string | Promise<string>);
  /** The client begins no attempt later than this after the first: 30,000 by default. */
  timeout?: number;
  /** Gives each change an idempotency key, so that the client can repeat it if the answer is lost. The default is true. */
  autoKeys?: boolean;
  /**
   * On Node.js, concurrent publishes share requests, unless this is false. Each keeps its own key, result and error. With a function for `token`,
   * or with a fetch or a dispatcher of your own, calls share requests only if it is true. Then these must treat all callers alike.
   * Other hosts also need true. On workerd, give true only to a client that serves a single incoming request.
   */
  join?: boolean;
  /** Integer fields arrive as numbers if these hold them exactly, and otherwise as bigints. Ids remain bigints. */
  numbers?: boolean;
  /** Replaces the global fetch, for example to show a client certificate. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

export interface Abortable {
  /** Ends the call. The error has the reason INTERRUPTED, unless the outcome is unknown. */
  signal?: AbortSignal;
}

export interface Bounded extends Abortable {
  /** The call ends after this time, with all its waiting and retries. It replaces the client's timeout. */
  timeout?: number;
}

export interface Call extends Bounded {
  method: string;
  path: string;
  /** A value, or its JSON. */
  body?: object | string;
  /** A member that the answer has if it is Perdure's. */
  expects?: string;
  /** Settling has places of its own, so that it never waits behind publishes. A receive or a watch that waits needs none. */
  places?: "settling" | "requests" | "none";
  /** Is needed if the path does not tell it. */
  target?: Target;
  query?: Record<string, string | undefined>;
  headers?: Record<string, string>;
  /** What a repeat does after a lost answer: it only reads, or may make the change twice. By default it is safe. */
  repeat?: "reads" | "unsafe";
  /** The caller reads the answer while it arrives. */
  stream?: boolean;
  /** How long the server may hold the request on purpose. */
  wait?: number;
  /** Applies if the client's timeout is longer. */
  retryFor?: number;
  /** When the caller began to wait, if that was earlier. */
  began?: number;
  /** Ends the retries, but not the present attempt. */
  stop?: AbortSignal;
  /** An attempt may have made the change without saying so. */
  doubtful?: boolean;
  /** When the last attempt began. */
  sent?: number;
  /** The last attempt has got the status 200. */
  answered?: boolean;
}

/** Refuses options that a call would ignore. In JavaScript, a misspelt idempotencyKey would store a message twice. */
export function checkOptions<T extends object>(options: T, ...names: (keyof T & string)[]): void {
  const wrong = isPlain(options) ? Object.keys(options).find((name) => !(names as string[]).includes(name)) : typeof options;
  if (wrong !== undefined) throw new TypeError(`give the options as an object with ${names.join(", ")}; got ${wrong}`);
}

function randomText(): string {
  return toBase64(crypto.getRandomValues(new Uint8Array(18)));
}

export function checkKey(key: string): void {
  if (!/^[!-~]([ -~]*[!-~])?$/.test(key)) throw new NotDoneError("INVALID_ARGUMENT", "give an idempotency key of printable ASCII, without outer spaces");
}

function checkTimeout(timeout: number): void {
  if (!(timeout > 0 && timeout <= maxTimeout)) {
    throw new RangeError(`give a timeout of at most ${maxTimeout} ms, because stores forget idempotency keys`);
  }
}

/** Has all that wait for each caller's signal. One listener serves them, so Node.js sees no leak in a burst. */
const followers = new WeakMap<AbortSignal, Set<Follower>>();

function followersOf(signal: AbortSignal): Set<Follower> {
  const known = followers.get(signal);
  if (known) return known;
  const all = new Set<Follower>();
  followers.set(signal, all);
  signal.addEventListener("abort", () => {
    for (const follower of all) follower.abort(signal.reason);
  });
  return all;
}

/** Resolves after a time, or as soon as the signal aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const all = signal && followersOf(signal);
    const abort = () => {
      clearTimeout(timer);
      all?.delete(follower);
      resolve();
    };
    const [follower, timer] = [{ abort }, setTimeout(abort, signal?.aborted ? 0 : ms)];
    all?.add(follower);
  });
}

/** Aborts one attempt when its time is over, or when the caller's signal aborts. */
class Limit implements Stopper {
  #timer: ReturnType<typeof setTimeout> | undefined;
  #aborted: { reason: unknown } | undefined;
  #listener: ((reason: unknown) => void) | undefined;
  #controller: AbortController | undefined;

  /** Runs when the attempt has ended. */
  ended?: () => void;

  constructor(private readonly caller?: AbortSignal) {
    if (caller?.aborted) this.abort(caller.reason);
    else if (caller) followersOf(caller).add(this);
  }

  /** A signal is costly in Node.js, so only those get one who need it. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#aborted) this.#controller.abort(this.#aborted.reason);
    return this.#controller.signal;
  }

  onAbort(run: (reason: unknown) => void): void {
    if (this.#aborted) run(this.#aborted.reason);
    else this.#listener = run;
  }

  abort(reason?: unknown): void {
    if (this.#aborted) return;
    this.#aborted = { reason };
    this.#controller?.abort(reason);
    this.#listener?.(reason);
  }

  /** Begins the time again; without an argument, it only stops the clock. */
  allow(ms?: number, grace = true): void {
    clearTimeout(this.#timer);
    if (ms === undefined) return;
    const due = performance.now() + ms;
    this.#timer = setTimeout(() => {
      // After a block, timers run before the event loop reads the answer that has come meanwhile.
      if (grace && performance.now() - due > blocked) this.allow(minPatience, false);
      else this.abort(new Error("the time is over"));
    }, ms);
  }

  end(): void {
    this.allow();
    this.ended?.();
    if (this.caller) followers.get(this.caller)?.delete(this);
  }
}

interface Attempt {
  /** The time for the server, apart from a wait on purpose. */
  patience: number;
  /** The whole time. */
  allowed: number;
  /** An earlier attempt has failed. */
  again: boolean;
}

export class Transport {
  readonly #urls: string[];
  readonly #addresses: Addresses[]; // for each URL, unless the program has its own fetch
  readonly options: ClientOptions;
  readonly timeout: number;
  readonly #sites: Sites;
  readonly #identity: string | undefined;
  readonly #places = { calls: new Places(256, 32), settling: new Places(64, 8), requests: new Places(384, 16) };
  readonly #loggedWaits = new Map<string, number>(); // by path
  #current = 0; // the server to ask first

  constructor(addresses: string | readonly string[], options: ClientOptions) {
    checkOptions(options, "name", "user", "password", "plainLogin", "token", "timeout", "autoKeys", "join", "numbers", "fetch");
    const listed = typeof addresses === "string" ? addresses.split(",") : [addresses].flat();
    const urls = listed.every((address) => URL.canParse(address)) ? listed.map((address) => new URL(address)) : [];
    const { name, user, token, timeout = 30_000 } = options;
    if (urls.length === 0 || urls.some((u) => !/^https?:$/.test(u.protocol) || u.username)) {
      throw new TypeError("give addresses such as http://127.0.0.1:7403, without a user; the options user and password log in");
    }
    if (user !== undefined && token !== undefined) throw new TypeError("give a user or a token, not both");
    if ((user ?? token) && urls.some((u) => u.protocol === "http:" && !isLoopback(u.hostname))) {
      const refusal = "passwords and tokens leave this machine only over TLS; give https addresses";
      if (user === undefined) throw new TypeError(refusal);
      const allowed: unknown = options.plainLogin ?? isTrue("PERDURE_CLIENT_PLAIN_LOGIN");
      if (allowed !== true) throw new TypeError(`${refusal}, or allow it with plainLogin: true or PERDURE_CLIENT_PLAIN_LOGIN=true`);
    }
    checkTimeout(timeout);
    // A browser may send only the headers that the server lists, and each one costs a preflight.
    if (likeNode || name !== undefined) this.#identity = encodeURIComponent((name ?? programName()).replace(/\p{Surrogate}/gu, "?"));
    this.#urls = urls.map((u) => u.origin + u.pathname.replace(/\/$/, ""));
    this.#addresses = options.fetch ? [] : urls.map((u) => new Addresses(u));
    this.options = options;
    this.timeout = timeout;
    this.#sites = new Sites(urls.length, (server, signal) =>
      (options.fetch ?? fetch)(`${this.#urls[server] ?? ""}/v1/openapi.json`, { method: "HEAD", redirect: "manual", signal }),
    );
  }

  async call<T>(call: Call): Promise<T> {
    if (call.timeout !== undefined) checkTimeout(call.timeout);
    call.began ??= performance.now();
    // workerd drops the calls of an incoming request that has ended, so they would never give their places back.
    const places = call.places === "none" || onWorkerd ? undefined : this.#places[call.places ?? "calls"];
    const target = call.target ?? targetOf(call.path);
    if (places && !places.tryTake(target)) call.began = await this.#queue(call, call.began, places, target);
    try {
      const answer = await this.#retry(call, async (response, limit) => {
        const json = JSON.parse(await response.text()) as T;
        if (!isPlain(json) || (call.expects !== undefined && !(call.expects in (json as object)))) throw new Error("the answer is not Perdure's");
        limit.end();
        return json;
      });
      if (places) places.moved = performance.now();
      return answer;
    } finally {
      places?.give(target);
    }
  }

  /** Waits for a place, and returns from when the time of the call counts. The client's timeout does not run out in a queue that moves. */
  async #queue(call: Call, began: number, places: Places, target: Target): Promise<number> {
    const limit = new Limit(call.signal);
    const start = () => (call.timeout === undefined ? Math.max(began, places.moved) : began);
    let timer: ReturnType<typeof setTimeout> | undefined;
    const check = () => {
      const left = start() + this.#timeoutOf(call) - performance.now();
      if (left > 0) timer = setTimeout(check, left);
      else limit.abort();
    };
    check();
    const taken = await places.take(target, limit.signal);
    clearTimeout(timer);
    limit.end();
    if (taken) return start();
    const late = new NotDoneError("TIMEOUT", "the call has waited behind others of this client until its time was over", true);
    throw verdict(call, call.signal?.aborted ? interrupted(call.signal) : late);
  }

  #timeoutOf(call: Call): number {
    return Math.min(call.timeout ?? this.timeout, call.retryFor ?? Infinity);
  }

  /**
   * Reports whether callers may share a request. Code of the program may give each its own login, and a request has only one.
   * Other hosts than Node.js may keep their callers apart: workerd cancels an incoming request that waits for the work of another.
   */
  shares(): boolean {
    const { join, token, fetch } = this.options;
    return join === true || (onNode && typeof token !== "function" && fetch === undefined && !isIntercepted());
  }

  /** Returns an automatic key. A busy store may evict it, and then tells that from its time. */
  newKey(): string | undefined {
    return (this.options.autoKeys ?? true) ? `perdure-auto:${Date.now()}:${randomText()}` : undefined;
  }

  /** Sends a request under an idempotency key. Without one, it does not repeat a doubtful attempt. `isNew` says that the key was made for this call. */
  async change<T>(call: Call, key?: string, isNew = key == null): Promise<T> {
    key ??= this.newKey();
    if (key === undefined) return this.call({ ...call, repeat: "unsafe" });
    checkKey(key);
    const began = call.began ?? performance.now();
    const under = (key: string) => this.call<T>({ ...call, began, headers: { ...call.headers, "Idempotency-Key": key } });
    try {
      return await under(key);
    } catch (error) {
      if (!(error instanceof NotDoneError && error.reason === "KEY_FORGOTTEN")) throw error;
      if (!isNew) throw Object.assign(new OutcomeUnknownError(error.message, false, error), { idempotencyKey: key });
      return under(randomText()); // No attempt is in doubt, so nothing is stored. The clock may be behind, and a plain key needs none.
    }
  }

  /** Yields the whole lines of an answer, until it ends or the connection breaks. */
  async *lines(call: Call): AsyncGenerator<string, void> {
    call.stream = true;
    const { body, limit } = await this.#retry(call, ({ body }, limit) => Promise.resolve({ body, limit }));
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    try {
      for (let rest = ""; ; ) {
        limit.allow(maxSilence);
        const chunk = await reader?.read().catch(() => undefined);
        limit.allow();
        if (!chunk || chunk.done) return;
        const [first = "", ...more] = chunk.value.split("\n");
        const lines = [rest + first, ...more];
        rest = lines.pop() ?? "";
        yield* lines;
      }
    } finally {
      limit.end();
      limit.abort();
    }
  }

  async #retry<T>(call: Call, read: (response: Answer, limit: Limit) => Promise<T>): Promise<T> {
    const timeout = this.#timeoutOf(call);
    const servers = this.#urls.length;
    const steady = call.began ?? performance.now();
    const wall = Date.now() - (performance.now() - steady);
    // The steady clock stands while the machine sleeps, and the wall clock can be set back.
    const left = () => timeout - Math.max(performance.now() - steady, Date.now() - wall);
    const stop = call.stop ?? call.signal;
    for (let failures = 1; ; failures++) {
      const server = this.#sites.choose(this.#current);
      const turn = this.#addresses[server]?.turn ?? 0;
      const patience = Math.max(timeout / 3, minPatience);
      const allowed = Math.min(patience + (call.wait ?? 0), call.timeout === undefined ? Infinity : left());
      const began = performance.now();
      if (allowed <= 0) throw verdict(call, new NotDoneError("TIMEOUT", "the time of the call is over", true));
      try {
        return await this.#attempt(server, call, { patience: Math.min(patience, allowed), allowed, again: failures > 1 }, read);
      } catch (error) {
        if (!(error instanceof PerdureError)) throw error;
        const doubtful = error instanceof OutcomeUnknownError;
        call.doubtful ||= doubtful;
        if (call.signal?.aborted) throw verdict(call, interrupted(call.signal));
        // A wrong certificate, or a proxy's own answer, concerns one address.
        const local = error.reason === "TLS" || foreignStatus(error) !== undefined;
        if (error.retryable || local) {
          this.#current = (server + 1) % servers;
          this.#addresses[server]?.leave(turn);
        }
        const again = error.retryable || (local && failures < servers);
        if (!again || (doubtful && call.repeat === "unsafe")) throw verdict(call, error);
        // Under a call's own timeout, an attempt without enough time could only turn a refusal into an unknown outcome.
        const needed = call.timeout === undefined ? 0 : Math.max(Math.min(timeout / 10, minPatience), doubtful ? 0 : performance.now() - began);
        const pause = (Math.min(25 * 2 ** (failures / servers), 1000) * (1 + Math.random())) / 2;
        if (failures % servers === 0 && left() > needed) await sleep(Math.min(pause, left()), stop);
        if (call.stop?.aborted || left() <= needed) throw verdict(call, error);
        if (error.reason === "STORE_FULL") this.#logWait(call.path, error);
      }
    }
  }

  #logWait(path: string, why: PerdureError): void {
    const now = performance.now();
    for (const [logged, at] of this.#loggedWaits) {
      if (now - at >= waitLogEvery) this.#loggedWaits.delete(logged);
    }
    if (this.#loggedWaits.has(path)) return;
    this.#loggedWaits.set(path, now);
    console.warn(`perdure: a call waits for room: ${why.reason}: ${why.message}`);
  }

  /** Sends a request, and gives `read` an answer that has the status 200. If `read` succeeds, it owns the limit. */
  async #attempt<T>(server: number, call: Call, attempt: Attempt, read: (response: Answer, limit: Limit) => Promise<T>): Promise<T> {
    const url = this.#urls[server] ?? "";
    call.answered = false;
    const request = this.#request(url, call, attempt);
    if (call.signal?.aborted) throw interrupted(call.signal);
    // If a used connection breaks, Deno sends the request again by itself, and reports only the result of that repeat.
    const pool = call.repeat === "unsafe" && !this.options.fetch ? newDenoPool() : undefined;
    const limit = new Limit(call.signal);
    limit.allow(attempt.allowed);
    try {
      const authorization = await this.#authorization(limit);
      if (authorization !== undefined) request.headers.authorization = authorization;
      if (call.signal?.aborted) throw interrupted(call.signal);
      limit.ended = this.#sites.watch(server, limit);
      call.sent = performance.now();
      const dispatcher = this.#addresses[server]?.dispatcher();
      const direct = this.options.fetch || call.stream ? undefined : sendDirectly(request, limit, dispatcher);
      const response = await (direct ?? this.#fetch(request, limit.signal, dispatcher, pool));
      this.#sites.note(server, response);
      if (response.status !== 200) throw refusal(url, response.status, await response.text());
      call.answered = true;
      return await read(response, limit);
    } catch (error) {
      limit.end();
      throw error instanceof PerdureError ? error : broken(url, error, this.options.fetch ? "" : proxyAdvice(url), pool !== undefined);
    } finally {
      pool?.close();
    }
  }

  #request(url: string, call: Call, attempt: Attempt): Outgoing {
    const headers: Record<string, string> = {};
    if (call.headers) new Headers(call.headers).forEach((value, name) => (headers[name] = value)); // refuses what HTTP cannot carry
    const body = typeof call.body === "object" ? JSON.stringify(call.body) : call.body;
    if (body) headers["content-type"] = "application/json";
    // Even 0 lets the server of a second realm refuse.
    if (this.#sites.highest > 0 || this.#urls.length > 1) headers[promotionHeader] = String(this.#sites.highest);
    if (this.#identity !== undefined) headers["perdure-client"] = `${instance()} ${this.#identity}`;
    // A balancer keeps a connection at its server. So a retry uses up its connection, and the next one can get another server.
    if (attempt.again && likeNode) headers.connection = "close";
    const pathAt = `${url}/`.indexOf("/", "https://".length);
    const path = `${url.slice(pathAt)}${call.path}?${queryOf(attempt.patience * 0.8, call.query)}`;
    return { origin: url.slice(0, pathAt), path, method: call.method, headers, body };
  }

  #fetch({ origin, path, method, headers, body }: Outgoing, signal: AbortSignal, dispatcher?: Dispatcher, pool?: object): Promise<Response> {
    const ofHost = { ...(dispatcher && { dispatcher }), ...(pool && { client: pool }) };
    return (this.options.fetch ?? fetch)(origin + path, { method, headers: new Headers(headers), body, signal, redirect: "manual", ...ofHost });
  }

  async #authorization(limit: Limit): Promise<string | undefined> {
    const { user, password = "", token } = this.options;
    if (user !== undefined) return `Basic ${toBase64(`${user}:${typeof password === "string" ? password : await ask(password, "passwords", limit)}`)}`;
    if (token === undefined) return undefined;
    return typeof token === "string" ? bearer(token) : ask(async () => bearer(await token()), "tokens", limit);
  }
}

/** Returns the secret that a function of the program gives. */
async function ask(source: () => string | Promise<string>, kind: string, limit: Limit): Promise<string> {
  try {
    const late = new Promise<never>((_, reject) => {
      limit.onAbort(() => {
        reject(new Error("it has not returned in time"));
      });
    });
    const secret: unknown = await Promise.race([late, (async () => source())()]);
    if (typeof secret !== "string") throw new TypeError("it has returned no string");
    return secret;
  } catch (error) {
    throw new NotDoneError("UNAUTHENTICATED", `the function that gives ${kind} has failed: ${String(error)}`, true, error);
  }
}

function queryOf(timeout: number, others: Call["query"]): string {
  if (!others) return `timeout=${duration(timeout)}`;
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries({ timeout: duration(timeout), ...others })) {
    if (value) query.set(name, value);
  }
  return query.toString();
}

function bearer(token: string): string {
  if (/[^ -~]/.test(token.trim())) throw new NotDoneError("UNAUTHENTICATED", "give a token of printable ASCII");
  return `Bearer ${token.trim()}`;
}

function interrupted(signal: AbortSignal): PerdureError {
  return new NotDoneError("INTERRUPTED", "the caller has aborted the call", false, signal.reason);
}

/** Returns the error of a whole call, from that of its last attempt. */
function verdict(call: Call, last: PerdureError): PerdureError {
  const doubtful = last instanceof OutcomeUnknownError;
  if (call.repeat === "reads") return doubtful ? new NotDoneError("UNAVAILABLE", last.message, last.retryable, last) : last;
  if (!call.doubtful) return last;
  // The refusal of a repeat says nothing about the earlier attempt.
  const error = doubtful ? last : new OutcomeUnknownError(`an answer was lost, and then: ${last.reason}: ${last.message}`, last.retryable, last);
  error.idempotencyKey = call.headers?.["Idempotency-Key"];
  return error;
}

function refusal(url: string, status: number, body: string): PerdureError {
  try {
    const json = JSON.parse(body) as ErrorJson;
    if (json.error.outcome) return fromJson(json);
  } catch {
    // Another program has answered.
  }
  const text = `${url} has answered with the status ${status}, but not as Perdure does; check address and proxy`;
  if (status >= 500) return new OutcomeUnknownError(text); // a proxy may have passed the request on
  if (status === 413) return markForeign(new NotDoneError("MESSAGE_TOO_LARGE", `a proxy at ${url} takes no body of this size; raise its limit`), status);
  return markForeign(new NotDoneError("UNAVAILABLE", text, status === 408 || status === 429), status);
}

/** Returns the end of an error's text if the request has not used the proxy of the environment. */
function proxyAdvice(url: string): string {
  const variable = resolvingAgent() && proxyVariable(url);
  return variable ? `; Node.js has ignored the proxy in ${variable}: to use it, call setGlobalDispatcher(new EnvHttpProxyAgent()) of undici` : "";
}

/**
 * Judges a failure of fetch. Node.js says if it could not connect. Browsers and workerd do not, so their outcomes are unknown.
 * Deno says it too, but only with a new pool does that prove that it has sent nothing before.
 */
function broken(url: string, error: unknown, ofProxy: string, hasNewPool: boolean): PerdureError {
  const cause = ((error as Error | undefined)?.cause ?? error ?? {}) as { code?: unknown; syscall?: string; data?: unknown; message?: string };
  const code = String(cause.code);
  const text = `${url}: ${cause.message || code}`;
  if (/CERT|UNKNOWN_CA|^UNABLE_TO_|WRONG_VERSION_NUMBER/.test(code)) {
    return new NotDoneError("TLS", `connect to ${text}; check the scheme and the certificates`, false, error);
  }
  if (code === "HPE_INVALID_CONSTANT" && String(cause.data).startsWith("\0\0") && String(cause.data)[3] === "\x04") {
    // That is the first frame of HTTP/2.
    const advice = "give the address of --listen-http, usually with port 7403";
    return new NotDoneError("UNAVAILABLE", `${url} speaks only HTTP/2, as the port for gRPC does; ${advice}`, false, error);
  }
  const unsentByDeno = hasNewPool && text.includes("client error (Connect)");
  if (unsentByDeno || /^(ECONNREFUSED|UND_ERR_CONNECT_TIMEOUT)$/.test(code) || cause.syscall === "connect" || cause.syscall === "getaddrinfo") {
    return new NotDoneError("UNAVAILABLE", `connect to ${text}; check that it runs${ofProxy}`, true, error);
  }
  return new OutcomeUnknownError(`no answer from ${text}${ofProxy}`, true, error);
}
