// Publishes messages. Concurrent calls share a request, and each keeps its own result, key and error.

import { type ErrorJson, fromJson, NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
import { beginOf, boundsKey, Joiner, type Part } from "./join.js";
import { duration, encode, type Sendable, withJson } from "./message.js";
import { type Bounded, type Call, checkKey, type Transport } from "./transport.js";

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
  /** False if no durable wants the messages. Without an idempotency key, true may be due to the message of another caller. */
  interested: boolean;
  /** An earlier request with the same idempotency key has stored them. */
  duplicate: boolean;
}

export interface PublishedJson {
  ids: string[];
  interested: boolean;
  duplicate: boolean;
}

/** One call. */
interface Publish {
  /** The body of its own request. */
  body: string;
  chosenKey: string | undefined;
}

/** The result of a call in a joined request. It has one of its members. */
interface PartJson extends Partial<ErrorJson> {
  published?: PublishedJson;
}

/** Publishes go alone so long after a server or a proxy has not known the route that joins them. */
const aloneTime = 60_000;

function resultOf({ ids, interested, duplicate }: PublishedJson): Published {
  return withJson({ ids: ids.map(BigInt), interested, duplicate });
}

export class Publisher {
  readonly #transport: Transport;
  readonly #joiner = new Joiner<Publish, Published>();
  #aloneUntil = -Infinity;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  publish(path: string, messages: Sendable | readonly Sendable[], options: PublishOptions): Promise<Published> {
    const { idempotencyKey, ifLast, mustBeWanted, delay, timeout, signal } = options;
    const chosenKey = (idempotencyKey as string | number | null | undefined)?.toString(); // JavaScript may give others
    const encoded = (Array.isArray(messages) ? (messages as Sendable[]) : [messages as Sendable]).map((m) => encode(m, chosenKey));
    const body = JSON.stringify({ messages: encoded, delay: duration(delay), if_last: ifLast?.toString(), must_be_wanted: mustBeWanted ? true : undefined });
    const { join = true, autoKeys = true } = this.#transport.options;
    if (!join || !this.#transport.shares() || ifLast !== undefined || mustBeWanted || encoded.length === 0 || performance.now() < this.#aloneUntil) {
      return this.#alone({ path, body, timeout, signal }, chosenKey);
    }
    if (chosenKey !== undefined) checkKey(chosenKey);
    const lane = `${path} ${boundsKey(options)} ${autoKeys || chosenKey !== undefined ? "keyed" : ""}`;
    return this.#joiner.add(lane, { body, chosenKey }, encoded.length, body.length, (parts) => this.#send(path, parts, { timeout, signal }));
  }

  async #alone(call: Omit<Call, "method">, key: string | undefined, isNew?: boolean): Promise<Published> {
    return resultOf(await this.#transport.change<PublishedJson>({ ...call, method: "POST", expects: "ids" }, key, isNew));
  }

  async #send(path: string, parts: Part<Publish, Published>[], bounds: Bounded): Promise<void> {
    const [first] = parts;
    const began = beginOf(parts, bounds);
    if (first && parts.length === 1) {
      first.resolve(await this.#alone({ ...bounds, path, body: first.input.body, began }, first.input.chosenKey));
      return;
    }
    const stem = this.#transport.newKey();
    const keys = parts.map(({ input }, i) => input.chosenKey ?? (stem && `${stem}.${i}`));
    const keyed = keys[0] !== undefined;
    const entries = parts.map(({ input }, i) => (keyed ? `${input.body.slice(0, -1)},"idempotency_key":${JSON.stringify(keys[i])}}` : input.body));
    const call: Call = { ...bounds, method: "POST", path: path.replace(/messages$/, "publishes"), expects: "results", repeat: keyed ? undefined : "unsafe" };
    call.began = began;
    call.body = `{"publishes":[${entries.join(",")}]}`;
    let results: PartJson[] = [];
    let failure: PerdureError | undefined;
    try {
      ({ results } = await this.#transport.call<{ results: PartJson[] }>(call));
    } catch (error) {
      if (!(error instanceof PerdureError)) throw error;
      failure = error;
      if (!error.retryable && /^(NOT_FOUND|UNAVAILABLE)$/.test(error.reason)) this.#aloneUntil = performance.now() + aloneTime;
    }
    const late = performance.now() - (call.began ?? 0) >= (bounds.timeout ?? this.#transport.timeout);
    parts.forEach(({ input, resolve, reject }, i) => {
      const { published, error: own } = results[i] ?? {};
      if (published) {
        resolve(resultOf(published));
        return;
      }
      const error = own ? fromJson({ error: own }) : (failure ?? new OutcomeUnknownError("the answer has no result for this publish"));
      // If the whole request has failed for a temporary reason, the time is over. Its refusal may concern only the joined request.
      const final = error.retryable ? late || !own : own !== undefined && error.reason !== "KEY_FORGOTTEN";
      const doubtful = call.doubtful === true || !(error instanceof NotDoneError);
      if (doubtful && (final || !keyed)) reject(unknownUnder(keys[i], error));
      else if (final) reject(error);
      else resolve(this.#alone({ ...bounds, path, body: input.body, began: call.began, doubtful }, keys[i], input.chosenKey === undefined));
    });
  }
}

function unknownUnder(key: string | undefined, last: PerdureError): OutcomeUnknownError {
  const text = last instanceof NotDoneError ? `an answer was lost, and then: ${last.reason}: ${last.message}` : last.message;
  return Object.assign(new OutcomeUnknownError(text, last.retryable, last instanceof NotDoneError ? last : last.cause), { idempotencyKey: key });
}
