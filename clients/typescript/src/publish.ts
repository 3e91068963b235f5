// Publishes messages. Concurrent calls share a request, and each keeps its own result, key and error.

import { foreignStatus, NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
import { Joiner, type Part, sendAll, signalKey } from "./join.js";
import { duration, encode, type Sendable, withJson } from "./message.js";
import { type Bounded, type Call, newKey, type Transport } from "./transport.js";

export interface PublishOptions extends Bounded {
  /** Give a key that your program finds again after a restart, such as the number of an order. */
  idempotencyKey?: string;
  delay?: number;
  /** The newest message of the store must have this id. */
  ifLast?: bigint;
  /** The call fails with UNWANTED if no durable wants one of the messages. */
  mustBeWanted?: boolean;
}

export interface Published {
  ids: bigint[];
  /** A durable wants the messages. Otherwise the store has dropped them. */
  interested: boolean;
  /** An earlier request with the same idempotency key has stored them. */
  duplicate: boolean;
}

export interface PublishedJson {
  ids: string[];
  interested: boolean;
  duplicate: boolean;
}

/** The JSON of the messages of one call, with commas between. */
interface Messages {
  json: string;
  count: number;
}

/** A joined request whose outcome is unknown. Only the same content under the same key is a safe repeat. */
interface Doubtful {
  path: string;
  delay: number | undefined;
  calls: Messages[];
  size: number;
  /** By the wall clock, which also runs while the machine sleeps. */
  sent: number;
  sentSteady: number;
}

/** A store remembers a key for 10 minutes. The last attempt of a repeat needs some of them. */
const keyLife = 570_000;
/** Publishes go alone so long after STORE_FULL, because a store takes its time to refuse a joined request. */
const fullTime = 60_000;
const maxDoubtfulSize = 64 << 20;
/** The key of one call in a joined request: that of the request, and the number of the call. */
const partKey = /^perdure-joined:([\w+/]{24}):(\d+)$/;

/** By key, the oldest first. All clients of the process share them, because any client may repeat a call. */
const doubtful = new Map<string, Doubtful>();
let doubtfulSize = 0;

function timeLeft(request: Doubtful): number {
  return keyLife - Math.max(Date.now() - request.sent, performance.now() - request.sentSteady);
}

function remember(key: string, request: Doubtful): void {
  doubtful.set(key, request);
  doubtfulSize += request.size;
  for (const [oldKey, old] of doubtful) {
    if (doubtfulSize <= maxDoubtfulSize && timeLeft(old) > 0) break;
    doubtful.delete(oldKey);
    doubtfulSize -= old.size;
  }
}

function callFor(path: string, calls: Messages[], { delay, ifLast, mustBeWanted, signal, timeout }: PublishOptions): Call {
  const rest = JSON.stringify({ delay: duration(delay), if_last: ifLast?.toString(), must_be_wanted: mustBeWanted ? true : undefined }).slice(1);
  const body = `{"messages":[${calls.map((call) => call.json).join(",")}]${rest === "}" ? "" : ","}${rest}`;
  return { method: "POST", path, body, expects: "ids", signal, timeout };
}

function resultOf({ ids, interested, duplicate }: PublishedJson, from = 0, count = ids.length): Published {
  return withJson({ ids: ids.slice(from, from + count).map(BigInt), interested, duplicate });
}

/** Reports whether a refusal of a joined request may be due to some of its messages, or to their number. */
function concernsSome(error: PerdureError): boolean {
  if (error.reason === "STORE_FULL" || foreignStatus(error) === 413) return true;
  return !error.retryable && !/^(NO_SUCH_.*|UNAUTHENTICATED|PERMISSION_DENIED|READ_ONLY|TLS|UNAVAILABLE|INTERRUPTED)$/.test(error.reason);
}

export class Publisher {
  readonly #transport: Transport;
  readonly #joiner = new Joiner<Messages, Published>();
  /** Until when the publishes to a path go alone. */
  readonly #full = new Map<string, number>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  publish(path: string, messages: Sendable | readonly Sendable[], options: PublishOptions): Promise<Published> {
    const { idempotencyKey, ifLast, delay, timeout, signal } = options;
    const encoded = (Array.isArray(messages) ? (messages as Sendable[]) : [messages as Sendable]).map((m) => encode(m, idempotencyKey));
    const own = { json: JSON.stringify(encoded).slice(1, -1), count: encoded.length };
    const [, key, index] = partKey.exec(idempotencyKey ?? "") ?? [];
    if (key !== undefined) return this.#repeat(key, Number(index), path, own, options);
    const { join = false } = this.#transport.options;
    const full = performance.now() < (this.#full.get(path) ?? 0);
    const special = idempotencyKey !== undefined || ifLast !== undefined || options.mustBeWanted;
    if (!join || full || special || own.count === 0) return this.#alone(path, own, options);
    // The server says only whether a durable wants some message of a request. Matchers look at the fields, and a map wants a key.
    const fields = join === "all" ? "" : [...new Set(encoded.map((m) => `${m.key ? "key" : ""}${m.fields ?? ""}`))].join("\n");
    const lane = `${path} ${duration(delay) ?? ""} ${timeout ?? ""} ${signalKey(signal)} ${fields}`;
    return this.#joiner.add(lane, own, own.count, own.json.length, (parts) => this.#send(path, parts, { delay, timeout, signal }));
  }

  async #alone(path: string, messages: Messages, options: PublishOptions, began?: number): Promise<Published> {
    return resultOf(await this.#transport.change<PublishedJson>({ ...callFor(path, [messages], options), began }, options.idempotencyKey));
  }

  async #send(path: string, parts: Part<Messages, Published>[], options: PublishOptions, began = performance.now()): Promise<void> {
    const [first] = parts;
    if (first && parts.length === 1) {
      first.resolve(await this.#alone(path, first.input, options, began));
      return;
    }
    const calls = parts.map((part) => part.input);
    const key = (this.#transport.options.autoKeys ?? true) ? newKey() : undefined;
    const [sent, sentSteady] = [Date.now(), performance.now()];
    try {
      const answer = await this.#transport.change<PublishedJson>({ ...callFor(path, calls, options), began, givesUpAt: concernsSome }, key);
      let from = 0;
      for (const { input, resolve } of parts) {
        resolve(resultOf(answer, from, input.count));
        from += input.count;
      }
    } catch (error) {
      if (error instanceof OutcomeUnknownError && key !== undefined) {
        remember(key, { path, delay: options.delay, calls, size: calls.reduce((sum, call) => sum + call.json.length + 64, 0), sent, sentSteady });
        parts.forEach((part, i) => {
          part.reject(partError(error, key, i));
        });
      } else if (error instanceof NotDoneError && concernsSome(error)) {
        // Nothing was stored, so smaller requests under new keys are safe. A full store takes its time to refuse, so halves would take too long.
        if (error.reason === "STORE_FULL") this.#noteFull(path);
        const size = error.reason === "STORE_FULL" ? 1 : Math.ceil(parts.length / 2);
        const groups = Array.from({ length: Math.ceil(parts.length / size) }, (_, i) => parts.slice(i * size, (i + 1) * size));
        await Promise.all(groups.map((group) => sendAll((some) => this.#send(path, some, options, began), group)));
      } else {
        throw error;
      }
    }
  }

  #noteFull(path: string): void {
    const now = performance.now();
    for (const [other, end] of this.#full) if (end <= now) this.#full.delete(other);
    this.#full.set(path, now + fullTime);
  }

  /** Repeats the whole request of which a call was a part, and returns the result of that call. */
  async #repeat(key: string, index: number, path: string, own: Messages, options: PublishOptions): Promise<Published> {
    const request = doubtful.get(key);
    if (!request || timeLeft(request) <= 0) {
      const text = "this key belongs to a joined publish, which only its own process can repeat, and only for a while; give keys of your own";
      throw new OutcomeUnknownError(text, false);
    }
    if (request.path !== path || request.delay !== options.delay || request.calls[index]?.json !== own.json) {
      throw new NotDoneError("CONFLICT", "the idempotency key belongs to a publish with other content");
    }
    // A refusal may be due to another call's message, and says nothing about the first request.
    const timeout = Math.min(options.timeout ?? this.#transport.timeout, timeLeft(request));
    const call = { ...callFor(path, request.calls, options), doubtful: true, timeout };
    try {
      const from = request.calls.slice(0, index).reduce((sum, { count }) => sum + count, 0);
      return resultOf(await this.#transport.change<PublishedJson>(call, key), from, own.count);
    } catch (error) {
      throw error instanceof OutcomeUnknownError ? partError(error, key, index) : error;
    }
  }
}

function partError(whole: OutcomeUnknownError, key: string, index: number): OutcomeUnknownError {
  const error = new OutcomeUnknownError(whole.message, whole.retryable, whole.cause);
  error.idempotencyKey = `perdure-joined:${key}:${index}`;
  return error;
}
