import { type BatchHandler, type BatchOptions, type ConsumeOptions, Consumer, type Handler, minLease, type Notes, settleError, type Taken } from "./consume.js";
import { beginOf, boundsKey, Joiner, type Part } from "./join.js";
import { duration, encode, encodeField, type Fields, type MessageJson, Received, type Sendable } from "./message.js";
import { path } from "./paths.js";
import { decodeRules, encodeRules, type Rules } from "./rules.js";
import { type Bounded, type Call, checkOptions, type Transport } from "./transport.js";

export type Action = "ack" | "nack" | "release" | "extend" | "reject";

export interface ChangeOptions extends Bounded {
  matcher?: string | Fields;
  /** Patterns, such as "orders.*.new" or "orders.>". A message must match one of them, and the matcher. */
  subjects?: string | readonly string[];
  /** They lie over those of the endpoint's template. */
  rules?: Rules;
  /** Lets the new rules delete waiting messages. Without it, such a change fails with WOULD_DELETE. */
  allowDelete?: boolean;
}

export interface CreateOptions extends Omit<ChangeOptions, "allowDelete"> {
  /** Several workers need a shared durable. The default is standard. */
  kind?: "standard" | "shared";
  from?: "new" | "earliest" | bigint | Date;
}

/** Returns the body of a request that creates or changes a durable. */
export function describe({ kind, matcher, subjects, rules, from }: CreateOptions) {
  return {
    kind,
    matcher: typeof matcher === "object" ? encodeField(matcher) : matcher,
    subjects,
    rules: rules && encodeRules(rules),
    from: from instanceof Date ? from.toISOString() : from?.toString(),
  };
}

export interface ReceiveOptions extends Bounded {
  /** 1 by default, at most 1,000. */
  max?: number;
  /** 20,000 by default. */
  wait?: number;
  /** By default the durable's ack_timeout, or else 30,000. The messages of a lost answer return after it. */
  lease?: number;
}

export interface SettleOptions extends Bounded {
  /** Of nack. */
  delay?: number;
  /** Of extend. */
  lease?: number;
  /** Of nack and reject. */
  reason?: string;
}

interface DeliveryJson extends MessageJson {
  id: string;
  stamp: string;
  receipt: string;
  delivery_count: number;
  failed_deliveries: number;
  request?: boolean;
  expires_ms?: number;
}

interface ReceivedJson {
  messages: DeliveryJson[];
  lease_ms: number;
  ack?: string[];
  ordered?: boolean;
  ack_timeout_ms?: number;
}

/** Joins the settlements of one client, whichever handles of a durable they use. */
const joiners = new WeakMap<Transport, Joiner<string, string>>();

/** Returns the joiner for one caller. Unless the client's callers may share requests, nobody else has it. */
function joinerFor(transport: Transport): Joiner<string, string> {
  if (!transport.shares()) return new Joiner();
  const joiner = joiners.get(transport) ?? new Joiner();
  joiners.set(transport, joiner);
  return joiner;
}

interface Settlement extends SettleOptions, Pick<Call, "retryFor" | "began"> {}

/** Settles one message in a request that it shares with others. Returns "OK" or an error reason. */
function settleJoined(transport: Transport, joiner: Joiner<string, string>, to: string, action: Action, receipt: string, options: Settlement): Promise<string> {
  const { delay, lease, reason, retryFor } = options;
  const key = JSON.stringify([to, action, duration(delay), duration(lease), reason, retryFor, boundsKey(options)]);
  const send = async (parts: Part<string, string>[]) => {
    const receipts = [...new Set(parts.map((part) => part.input))]; // the server refuses a request that has one twice
    const results = await settleReceipts(transport, to, action, receipts, { ...options, began: beginOf(parts, options) });
    const byReceipt = new Map(receipts.map((receipt, i) => [receipt, results[i]]));
    for (const part of parts) part.resolve(byReceipt.get(part.input) ?? "OUTCOME_UNKNOWN");
  };
  return joiner.add(key, receipt, 1, receipt.length, send);
}

async function settleReceipts(transport: Transport, to: string, action: Action, receipts: string[], options: Settlement) {
  const { delay, lease, reason, signal, timeout, retryFor, began } = options;
  const body = { [action]: receipts, delay: duration(delay), lease: duration(lease), reason };
  const call: Call = { method: "POST", path: `${to}/settle`, body, places: "settling", expects: action, retryFor, began, signal, timeout };
  const results = (await transport.call<Record<Action, string[]>>(call))[action];
  return action === "extend" ? results : judge(call, results);
}

/** If an attempt without an answer has settled a message, the server refuses the repeat. */
function judge(call: Call, results: string[]): string[] {
  return results.map((result) => (call.doubtful && result !== "OK" ? "OUTCOME_UNKNOWN" : result));
}

/** Only a delivery of consume has notes. A WeakMap would do, but it costs the garbage collector much more than a field. */
let notesOf: (delivery: Delivery) => Notes | undefined;
let durableOf: (delivery: Delivery) => Durable | undefined;
let follow: (delivery: Delivery, notes: Notes) => void;

/** Notes that the program begins to settle a message. If that fails, consume repeats it, and does not acknowledge instead. */
function noteIntent(delivery: Delivery, action: Action, { delay, reason }: SettleOptions): void {
  const notes = notesOf(delivery);
  if (notes && action !== "extend") notes.intent = { action, options: { delay, reason } };
}

/** Notes that the program has extended a lease until this time. */
function noteExtension(delivery: Delivery, until: number): void {
  const notes = notesOf(delivery);
  if (notes) notes.asked = until;
}

/** Notes that a transaction acknowledges a message. Its commit ends the lease before the program hears of it. */
export function noteTransaction(delivery: Delivery, transaction: Promise<unknown>): void {
  const notes = notesOf(delivery);
  if (notes) notes.transaction = transaction.catch(() => undefined);
}

export function endpointOf(delivery: Delivery): string {
  return durableOf(delivery)?.endpoint ?? "";
}

/** A message under a lease. Settle it before the lease ends, or the durable delivers it again. */
export class Delivery extends Received {
  readonly id: bigint;
  readonly stamp: Date;
  /** Lets any client settle the message. */
  readonly receipt: string;
  /** Above 0 if the message may have been delivered before. */
  readonly deliveryCount: number;
  readonly failedDeliveries: number;
  /** The sender waits for a reply. */
  readonly isRequest: boolean;
  settled = false;
  readonly #transport: Transport;
  readonly #durable: Durable;
  readonly #path: string;
  #notes: Notes | undefined;

  static {
    notesOf = (delivery) => (#notes in delivery ? delivery.#notes : undefined); // JavaScript may give a copy
    durableOf = (delivery) => (#durable in delivery ? delivery.#durable : undefined);
    follow = (delivery, notes) => (delivery.#notes = notes);
  }

  constructor(
    transport: Transport,
    durable: Durable,
    durablePath: string,
    json: DeliveryJson,
    readonly lease: number,
  ) {
    super(json, transport.options.numbers);
    this.id = BigInt(json.id);
    this.stamp = new Date(json.stamp);
    this.receipt = json.receipt;
    this.deliveryCount = json.delivery_count;
    this.failedDeliveries = json.failed_deliveries;
    this.isRequest = json.request ?? false;
    this.#transport = transport;
    this.#durable = durable;
    this.#path = durablePath;
  }

  ack(options?: Bounded): Promise<void> {
    return this.#settle("ack", {}, options);
  }

  /** Gives the message back as a failed delivery. If it becomes a dead letter, that has the reason. */
  nack(delay?: number, reason?: string, options?: Bounded): Promise<void> {
    return this.#settle("nack", { delay, reason }, options);
  }

  /** Gives the message back without a failure. */
  release(options?: Bounded): Promise<void> {
    return this.#settle("release", {}, options);
  }

  /** Gives the message up as a dead letter. A durable without the rule dead_letter deletes it. */
  reject(reason?: string, options?: Bounded): Promise<void> {
    return this.#settle("reject", { reason }, options);
  }

  /** Begins the lease again. Within `consume`, it also gives the handler that time. */
  extend(lease = Math.max(this.lease, minLease), options?: Bounded): Promise<void> {
    return this.#settle("extend", { lease }, options);
  }

  /** Answers a request. Acknowledge it afterwards. */
  async reply(message: Sendable, options?: Bounded): Promise<void> {
    const body = { receipt: this.receipt, message: encode(message) };
    const call: Call = { method: "POST", path: path(this.#durable.endpoint, "replies"), body, signal: options?.signal, timeout: options?.timeout };
    await this.#transport.call(call);
  }

  // The bounds are not checked: `work().then(delivery.ack.bind(delivery))` passes anything.
  async #settle(action: Action, how: SettleOptions, bounds?: Bounded): Promise<void> {
    const began = performance.now();
    duration(how.delay); // refuses a wrong one before consume notes it
    noteIntent(this, action, how);
    const options = { ...how, signal: bounds?.signal, timeout: bounds?.timeout };
    const result = await settleJoined(this.#transport, joinerFor(this.#transport), this.#path, action, this.receipt, options);
    if (result !== "OK") throw settleError(action, this, result);
    if (how.lease === undefined) this.settled = true;
    else noteExtension(this, began + how.lease);
  }
}

export function receiptOf(delivery: Delivery | string): string {
  return typeof delivery === "string" ? delivery : delivery.receipt;
}

export interface CreatedJson {
  rules?: Record<string, unknown>;
  warnings?: string[];
}

/** Notes the rules in force, and prints the server's doubts about the matcher and the subjects. */
export function described<T extends Durable>(durable: T, { rules = {}, warnings = [] }: CreatedJson): T {
  durable.rules = decodeRules(rules);
  for (const text of warnings) console.warn(`perdure: durable ${durable.name}: ${text}`);
  return durable;
}

/** A standard or shared durable. The handle has no state on any server. */
export class Durable {
  /** The rules in force, as of the last `create` or `change`. */
  rules: Readonly<Rules> = {};
  readonly #transport: Transport;
  readonly #path: string;

  constructor(
    transport: Transport,
    readonly endpoint: string,
    readonly name: string,
  ) {
    this.#transport = transport;
    this.#path = path(endpoint, "durables", name);
  }

  /** Creates the durable unless it exists. If it has other subjects or rules, the call fails with MATCHER_MISMATCH or RULES_MISMATCH. */
  async create(options: CreateOptions = {}): Promise<this> {
    checkOptions(options, "kind", "matcher", "subjects", "rules", "from", "signal", "timeout");
    const call = { method: "PUT", path: this.#path, body: describe(options), signal: options.signal, timeout: options.timeout };
    return described(this, await this.#transport.call<CreatedJson>(call));
  }

  /**
   * Changes a durable that a program has created. Its backlog stays, and its consumers continue.
   *
   * `matcher` and `subjects` together replace the earlier ones, for later messages. To add a pattern, give all of them.
   * `rules` replace those that a program has given before.
   */
  async change(options: ChangeOptions): Promise<this> {
    checkOptions(options, "matcher", "subjects", "rules", "allowDelete", "signal", "timeout");
    const body = { ...describe(options), allow_delete: options.allowDelete || undefined };
    const call = { method: "PATCH", path: this.#path, body, signal: options.signal, timeout: options.timeout };
    return described(this, await this.#transport.call<CreatedJson>(call));
  }

  /** Deletes the durable with its messages. It fails with ALREADY_SUBSCRIBED while a worker holds some of them. */
  async delete({ signal, timeout }: Bounded = {}): Promise<void> {
    await this.#transport.call({ method: "DELETE", path: this.#path, signal, timeout });
  }

  /** Waits for a message, and returns up to `max` of them. The list is empty if none has come. */
  async receive(options: ReceiveOptions = {}): Promise<Delivery[]> {
    checkOptions(options, "max", "wait", "lease", "signal", "timeout");
    return (await this.#receive(options)).deliveries;
  }

  /** Settles up to 1,000 deliveries or receipts. Returns "OK" or an error reason for each. */
  async settle(action: Action, deliveries: readonly (Delivery | string)[], options: SettleOptions = {}): Promise<string[]> {
    checkOptions(options, "delay", "lease", "reason", "signal", "timeout");
    if (deliveries.length === 0) return [];
    const began = performance.now();
    duration(options.delay); // refuses a wrong one before consume notes it
    for (const delivery of deliveries) if (typeof delivery !== "string") noteIntent(delivery, action, options);
    const results = await settleReceipts(this.#transport, this.#path, action, deliveries.map(receiptOf), options);
    deliveries.forEach((delivery, i) => {
      if (typeof delivery === "string" || results[i] !== "OK") return;
      if (action !== "extend") delivery.settled = true;
      else if (options.lease !== undefined) noteExtension(delivery, began + options.lease);
    });
    return results;
  }

  /**
   * Calls the handler for each message until the signal aborts, and extends the lease meanwhile. Unless the handler has
   * settled the message, it acknowledges it after a return, and gives it back after an exception.
   *
   * Only a lasting refusal by Perdure, such as NO_SUCH_DURABLE, rejects the promise. Either way, the handlers finish first.
   */
  async consume(handler: Handler, options: ConsumeOptions = {}): Promise<void> {
    checkOptions(options, ...consumeOptions);
    checkHandler(handler);
    return this.#consume((batch, lost) => batch[0] && handler(batch[0], lost), handler.length > 1, options);
  }

  /** Is `consume` with a handler for several messages. Its return or exception counts for each message that it has not settled. */
  async consumeBatches(handler: BatchHandler, options: BatchOptions = {}): Promise<void> {
    checkOptions(options, ...consumeOptions, "size");
    checkHandler(handler);
    return this.#consume(handler, handler.length > 1, { ...options, size: options.size ?? 100 });
  }

  #consume(handler: BatchHandler, takesSignal: boolean, options: BatchOptions): Promise<void> {
    const { lease, signal } = options;
    const joiner = joinerFor(this.#transport);
    return new Consumer(handler, takesSignal, options, {
      receive: (max, wait, ack) => this.#receive({ max, wait, lease }, ack, signal),
      settle: (action, receipt, how = {}, retryFor) => settleJoined(this.#transport, joiner, this.#path, action, receipt, { ...how, retryFor }),
      follow,
    }).run();
  }

  async #receive(options: ReceiveOptions, ack: Delivery[] = [], stop?: AbortSignal): Promise<Taken> {
    const { max, lease, signal, timeout } = options;
    // Half of the caller's time is left for the answer, whose loss would fail its deliveries.
    const wait = Math.min(options.wait ?? 20_000, (timeout ?? Infinity) / 2);
    const body = { max, wait: duration(wait), lease: duration(lease), ack: ack.length > 0 ? ack.map(receiptOf) : undefined, fields: "text" };
    const call: Call = { method: "POST", path: `${this.#path}/receive`, body, repeat: "reads", expects: "messages", wait, signal, timeout, stop };
    call.places = wait > 0 ? "none" : "settling";
    const answer = await this.#transport.call<ReceivedJson>(call);
    return {
      deliveries: answer.messages.map((json) => new Delivery(this.#transport, this, this.#path, json, answer.lease_ms)),
      lives: answer.messages.map((json) => json.expires_ms ?? Infinity),
      acked: judge(call, answer.ack ?? []),
      ordered: answer.ordered ?? false,
      ackTimeout: answer.ack_timeout_ms || Infinity,
      sent: call.sent ?? 0,
    };
  }
}

const consumeOptions = ["workers", "prefetch", "limit", "lease", "maxTime", "wait", "signal", "onError"] as const;

/** A generator returns at once, without running its body. So consume would acknowledge messages that nobody has handled. */
function checkHandler(handler: unknown): void {
  if (Object.prototype.toString.call(handler).endsWith("GeneratorFunction]")) {
    throw new TypeError("a handler with yield never runs; give a plain or an async function");
  }
}
