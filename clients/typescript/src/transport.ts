// Sends requests to the first server that answers, and decides which of them may be repeated.

import { type ErrorJson, fromJson, NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
import { duration, isPlain, toBase64 } from "./message.js";
import { promotionHeader, Sites } from "./sites.js";

/** A store remembers an idempotency key for 10 minutes. An attempt takes a third of the timeout, so the last one ends in time. */
const maxTimeout = 300_000;
/** The server sends a comment on a stream every 15 s. */
const maxSilence = 45_000;

export interface ClientOptions {
  user?: string;
  password?: string;
  /** The client calls a function for each request. */
  token?: string | (() => string | Promise<string>);
  /** The client begins no attempt later than this after the first: 30,000 by default. */
  timeout?: number;
  /** Gives each change an idempotency key, so that the client can repeat it if the answer is lost. The default is true. */
  autoKeys?: boolean;
  /** Replaces the global fetch, for example to show a client certificate. */
  fetch?: (url: string, init: RequestInit) => Promise<Response>;
}

export interface Abortable {
  /** Ends the call. The error has the reason INTERRUPTED, unless the outcome is unknown. */
  signal?: AbortSignal;
}

export interface Call extends Abortable {
  method: string;
  path: string;
  body?: object;
  query?: Record<string, string | undefined>;
  headers?: Record<string, string>;
  /** What a repeat does after a lost answer: it only reads, or may make the change twice. By default it is safe. */
  repeat?: "reads" | "unsafe";
  /** How long the server may hold the request on purpose. */
  wait?: number;
  /** Applies if the client's timeout is longer. */
  timeout?: number;
  /** Ends the retries, but not the present attempt. */
  stop?: AbortSignal;
  /** An attempt may have made the change without saying so. */
  doubtful?: boolean;
}

/** Returns a path below an endpoint. */
export function path(...names: string[]): string {
  return route("endpoints", ...names);
}

/** Returns a path of the API. URLs cannot carry . and .., so a _ protects those. */
export function route(...names: string[]): string {
  return `/v1/${names.map((name) => (/^_*\.{1,2}$/.test(name) ? "_" : "") + encodeURIComponent(name)).join("/")}`;
}

/** Refuses options that a call would ignore. In JavaScript, a misspelt idempotencyKey would store a message twice. */
export function checkOptions<T extends object>(options: T, ...names: (keyof T & string)[]): void {
  const wrong = isPlain(options) ? Object.keys(options).find((name) => !(names as string[]).includes(name)) : typeof options;
  if (wrong !== undefined) throw new TypeError(`give the options as an object with ${names.join(", ")}; got ${wrong}`);
}

/** Resolves after a time, or as soon as the signal aborts. */
export function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", wake);
      resolve();
    };
    const timer = setTimeout(wake, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", wake);
  });
}

/** Aborts one attempt when its time is over, or when the caller's signal aborts. */
class Limit extends AbortController {
  #timer: ReturnType<typeof setTimeout> | undefined;
  readonly #follow = () => {
    this.abort(this.caller?.reason);
  };

  /** Runs when the attempt has ended. */
  ended?: () => void;

  constructor(private readonly caller?: AbortSignal) {
    super();
    caller?.addEventListener("abort", this.#follow);
    if (caller?.aborted) this.#follow();
  }

  /** Begins the time again; without an argument, it only stops the clock. */
  allow(ms?: number): void {
    clearTimeout(this.#timer);
    if (ms === undefined) return;
    this.#timer = setTimeout(() => {
      this.abort(new Error("the time is over"));
    }, ms);
  }

  end(): void {
    this.allow();
    this.ended?.();
    this.caller?.removeEventListener("abort", this.#follow);
  }
}

export class Transport {
  readonly #urls: string[];
  readonly #options: ClientOptions;
  readonly #timeout: number;
  readonly #sites: Sites;
  #current = 0; // the server to ask first

  constructor(addresses: string | readonly string[], options: ClientOptions) {
    checkOptions(options, "user", "password", "token", "timeout", "autoKeys", "fetch");
    const listed = typeof addresses === "string" ? addresses.split(",") : [addresses].flat();
    const urls = listed.every((address) => URL.canParse(address)) ? listed.map((address) => new URL(address)) : [];
    const { user, token, timeout = 30_000 } = options;
    if (urls.length === 0 || urls.some((u) => !/^https?:$/.test(u.protocol) || u.username)) {
      throw new TypeError("give addresses such as http://127.0.0.1:7403, without a user");
    }
    if (user !== undefined && token !== undefined) throw new TypeError("give a user or a token, not both");
    if ((user ?? token) && urls.some((u) => u.protocol === "http:" && !/^(localhost|127\.[\d.]+|\[::1])$/.test(u.hostname))) {
      throw new TypeError("passwords and tokens leave this machine only over TLS; give https addresses");
    }
    if (!(timeout > 0 && timeout <= maxTimeout)) {
      throw new RangeError(`give a timeout of at most ${maxTimeout} ms, because stores forget idempotency keys`);
    }
    this.#urls = urls.map((u) => u.origin + u.pathname.replace(/\/$/, ""));
    this.#options = options;
    this.#timeout = timeout;
    this.#sites = new Sites(urls.length, (server, signal) =>
      (options.fetch ?? fetch)(`${this.#urls[server] ?? ""}/v1/openapi.json`, { method: "HEAD", redirect: "manual", signal }),
    );
  }

  call<T>(call: Call): Promise<T> {
    return this.#retry(call, async (response, limit) => {
      const answer = (await response.json()) as T;
      limit.end();
      return answer;
    });
  }

  /** Sends a request under an idempotency key. Without one, it does not repeat a doubtful attempt. */
  async change<T>(call: Call, key?: string): Promise<T> {
    if (this.#options.autoKeys ?? true) key ??= toBase64(crypto.getRandomValues(new Uint8Array(18)));
    if (key === undefined) return this.call({ ...call, repeat: "unsafe" });
    if (!/^[!-~]([ -~]*[!-~])?$/.test(key)) {
      throw new NotDoneError("INVALID_ARGUMENT", "give an idempotency key of printable ASCII, without outer spaces");
    }
    return this.call({ ...call, headers: { ...call.headers, "Idempotency-Key": key } });
  }

  /** Yields the whole lines of an answer, until it ends or the connection breaks. */
  async *lines(call: Call): AsyncGenerator<string, void> {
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

  async #retry<T>(call: Call, read: (response: Response, limit: Limit) => Promise<T>): Promise<T> {
    const timeout = Math.min(this.#timeout, call.timeout ?? Infinity);
    const [steady, wall, servers] = [performance.now(), Date.now(), this.#urls.length];
    const stop = call.stop ?? call.signal;
    for (let failures = 1; ; failures++) {
      const server = this.#sites.choose(this.#current);
      try {
        return await this.#attempt(server, call, timeout / 3, read);
      } catch (error) {
        if (!(error instanceof PerdureError)) throw error;
        const doubtful = error instanceof OutcomeUnknownError;
        call.doubtful ||= doubtful;
        if (call.signal?.aborted) throw verdict(call, interrupted(call.signal));
        if (error.retryable || error.reason === "TLS") this.#current = (server + 1) % servers;
        const again = error.retryable || (error.reason === "TLS" && failures < servers);
        if (!again || (doubtful && call.repeat === "unsafe")) throw verdict(call, error);
        if (failures % servers === 0) await sleep((Math.min(25 * 2 ** (failures / servers), 1000) * (1 + Math.random())) / 2, stop);
        // The steady clock stands while the machine sleeps, and the wall clock can be set back.
        if (call.stop?.aborted || Math.max(performance.now() - steady, Date.now() - wall) >= timeout) throw verdict(call, error);
      }
    }
  }

  /** Sends a request, and gives `read` an answer that has the status 200. If `read` succeeds, it owns the limit. */
  async #attempt<T>(server: number, call: Call, patience: number, read: (response: Response, limit: Limit) => Promise<T>): Promise<T> {
    const url = this.#urls[server] ?? "";
    const query = new URLSearchParams();
    // The server gives up first, because it knows whether it has made the change.
    for (const [name, value] of Object.entries({ timeout: duration(patience * 0.8), ...call.query })) {
      if (value) query.set(name, value);
    }
    const headers = new Headers({ ...call.headers, ...(await this.#authorization()) });
    const body = call.body && JSON.stringify(call.body);
    if (body) headers.set("Content-Type", "application/json");
    // Even 0 lets the server of a second realm refuse.
    if (this.#sites.highest > 0 || this.#urls.length > 1) headers.set(promotionHeader, String(this.#sites.highest));
    if (call.signal?.aborted) throw interrupted(call.signal);
    const limit = new Limit(call.signal);
    limit.ended = this.#sites.watch(server, limit);
    limit.allow(patience + (call.wait ?? 0));
    try {
      const init: RequestInit = { method: call.method, headers, body, redirect: "manual", signal: limit.signal };
      const response = await (this.#options.fetch ?? fetch)(`${url}${call.path}?${query.toString()}`, init);
      this.#sites.note(server, response);
      if (response.status !== 200) throw refusal(url, response.status, await response.text());
      return await read(response, limit);
    } catch (error) {
      limit.end();
      throw error instanceof PerdureError ? error : broken(url, error);
    }
  }

  async #authorization(): Promise<Record<string, string>> {
    const { user, password = "", token } = this.#options;
    if (user !== undefined) return { Authorization: `Basic ${toBase64(`${user}:${password}`)}` };
    if (token === undefined) return {};
    try {
      return { Authorization: `Bearer ${(typeof token === "string" ? token : await token()).trim()}` };
    } catch (error) {
      throw new NotDoneError("UNAUTHENTICATED", `the function that gives tokens has failed: ${String(error)}`, true, error);
    }
  }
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
  return new NotDoneError("UNAVAILABLE", text, status === 408 || status === 429);
}

/** Judges a failure of fetch. Node.js says if it could not connect. Browsers do not, so their outcomes are unknown. */
function broken(url: string, error: unknown): PerdureError {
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
  if (/^(ECONNREFUSED|UND_ERR_CONNECT_TIMEOUT)$/.test(code) || cause.syscall === "connect" || cause.syscall === "getaddrinfo") {
    return new NotDoneError("UNAVAILABLE", `connect to ${text}; check that it runs`, true, error);
  }
  return new OutcomeUnknownError(`no answer from ${text}`, true, error);
}
