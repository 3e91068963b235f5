// Publishes messages. Concurrent calls share a request, and each keeps its own result, key and error.

import { type ErrorJson, fromJson, NotDoneError, OutcomeUnknownError, PerdureError } from "./errors.js";
import { beginOf, boundsKey, Joiner, type Part } from "./join.js";
import { duration, encodeJson, type Sendable, withJson } from "./message.js";
import { type Bounded, type Call, checkKey, type Transport } from "./transport.js";

export interface PublishOptions extends Bounded {
  /** Give a key that your program finds again after a restart, such as the number of an order. */
  idempotencyKey?: string;
  delay?: number;
  /** The newest message of the store must have this id. Undefined or null means that the store must never have had a message. */
  ifLast?: bigint | null | undefined;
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
  /** The JSON of its parameters, without the braces. */
  members: string;
  chosenKey: string | undefined;
}

/** The result of a call in a joined request. It has one of its members. */
interface PartJson extends Partial<ErrorJson> {
  published?: PublishedJson;
}

/** Publishes go alone so long after a server or a proxy has not known the route that joins them. */
const aloneTime = 60_000;

/** Returns the id that a condition demands. The id 0 demands a store that has never had a message. */
export function lastId(id: bigint | null | undefined): string {
  return (id ?? 0).toString();
}

/** Returns the further members of a publish, each after a comma. */
function optionsJson(options: PublishOptions): string {
  const { delay, ifLast, mustBeWanted } = options;
  const last = "ifLast" in options ? lastId(ifLast) : undefined;
  const after = delay === undefined ? "" : `,"delay":"${duration(delay)}"`;
  return after + (last === undefined ? "" : `,"if_last":${JSON.stringify(last)}`) + (mustBeWanted ? ',"must_be_wanted":true' : "");
}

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
    const chosenKey = (options.idempotencyKey as string | number | null | undefined)?.toString(); // JavaScript may give others
    const batch = Array.isArray(messages) ? (messages as Sendable[]) : undefined;
    const list = batch ? batch.map((m) => encodeJson(m, chosenKey, batch.length)).join(",") : encodeJson(messages as Sendable, chosenKey);
    const members = `"messages":[${list}]${optionsJson(options)}`;
    const { signal, timeout } = options;
    if (batch?.length === 0 || !this.#joins(options)) return this.#alone({ path, body: `{${members}}`, timeout, signal }, chosenKey);
    if (chosenKey !== undefined) checkKey(chosenKey);
    const lane = path + boundsKey(options) + ((this.#transport.options.autoKeys ?? true) || chosenKey !== undefined ? "" : " unkeyed");
    return this.#joiner.add(lane, { members, chosenKey }, batch?.length ?? 1, members.length, (parts) => this.#send(path, parts, { timeout, signal }));
  }

  #joins(options: PublishOptions): boolean {
    const { join = true } = this.#transport.options;
    return join && !("ifLast" in options) && !options.mustBeWanted && this.#transport.shares() && performance.now() >= this.#aloneUntil;
  }

  async #alone(call: Omit<Call, "method">, key: string | undefined, isNew?: boolean): Promise<Published> {
    return resultOf(await this.#transport.change<PublishedJson>({ ...call, method: "POST", expects: "ids" }, key, isNew));
  }

  async #send(path: string, parts: Part<Publish, Published>[], bounds: Bounded): Promise<void> {
    const first = parts[0];
    const began = beginOf(parts, bounds);
    if (first && parts.length === 1) {
      first.resolve(await this.#alone({ ...bounds, path, body: `{${first.input.members}}`, began }, first.input.chosenKey));
      return;
    }
    const stem = this.#transport.newKey();
    const keys = parts.map(({ input }, i) => input.chosenKey ?? (stem && `${stem}.${i}`));
    const keyed = keys[0] !== undefined;
    // An automatic key needs no escapes.
    const keyOf = ({ chosenKey }: Publish, i: number) => (chosenKey === undefined ? `"${keys[i]}"` : JSON.stringify(chosenKey));
    const entries = parts.map(({ input }, i) => (keyed ? `{${input.members},"idempotency_key":${keyOf(input, i)}}` : `{${input.members}}`));
    const { signal, timeout } = bounds;
    const body = `{"publishes":[${entries.join(",")}]}`;
    const call: Call = { method: "POST", path: path.replace(/messages$/, "publishes"), body, expects: "results", began, signal, timeout };
    if (!keyed) call.repeat = "unsafe";
    let results: PartJson[] = [];
    let failure: PerdureError | undefined;
    try {
      ({ results } = await this.#transport.call<{ results: PartJson[] }>(call));
    } catch (error) {
      if (!(error instanceof PerdureError)) throw error;
      failure = error;
      if (!error.retryable && /^(NO_SUCH_PATH|UNAVAILABLE|MESSAGE_TOO_LARGE)$/.test(error.reason)) this.#aloneUntil = performance.now() + aloneTime;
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
      else resolve(this.#alone({ ...bounds, path, body: `{${input.members}}`, began: call.began, doubtful }, keys[i], input.chosenKey === undefined));
    });
  }
}

function unknownUnder(key: string | undefined, last: PerdureError): OutcomeUnknownError {
  const text = last instanceof NotDoneError ? `an answer was lost, and then: ${last.reason}: ${last.message}` : last.message;
  return Object.assign(new OutcomeUnknownError(text, last.retryable, last instanceof NotDoneError ? last : last.cause), { idempotencyKey: key });
}
