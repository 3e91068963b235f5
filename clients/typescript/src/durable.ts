import { consume, type ConsumeOptions, type Handler } from "./consume.js";
import { NotDoneError, OutcomeUnknownError } from "./errors.js";
import { duration, encode, encodeField, type Fields, type MessageJson, Received, type Sendable } from "./message.js";
import { type Abortable, type Call, checkOptions, path, type Transport } from "./transport.js";

/** The shortest lease that a request may ask for. A durable's ack_timeout can be shorter. */
const minLease = 1000;

export type Action = "ack" | "nack" | "release" | "extend" | "reject";

export interface CreateOptions extends Abortable {
  /** Several workers need a shared durable. The default is standard. */
  kind?: "standard" | "shared";
  matcher?: string | Fields;
  /** Patterns, such as "orders.*.new" or "orders.>". A message must match one of them, and the matcher. */
  subjects?: string | readonly string[];
  from?: "new" | "earliest" | bigint | Date;
}

/** Returns the body of a request that creates a durable. */
export function describe({ kind, matcher, subjects, from }: CreateOptions) {
  return {
    kind,
    matcher: typeof matcher === "object" ? encodeField(matcher) : matcher,
    subjects,
    from: from instanceof Date ? from.toISOString() : from?.toString(),
  };
}

export interface ReceiveOptions extends Abortable {
  /** 1 by default, at most 1,000. */
  max?: number;
  /** 20,000 by default. */
  wait?: number;
  /** By default the durable's ack_timeout, or else 30,000. The messages of a lost answer return after it. */
  lease?: number;
}

export interface SettleOptions extends Abortable {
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

  constructor(
    transport: Transport,
    durable: Durable,
    json: DeliveryJson,
    readonly lease: number,
  ) {
    super(json);
    this.id = BigInt(json.id);
    this.stamp = new Date(json.stamp);
    this.receipt = json.receipt;
    this.deliveryCount = json.delivery_count;
    this.failedDeliveries = json.failed_deliveries;
    this.isRequest = json.request ?? false;
    this.#transport = transport;
    this.#durable = durable;
  }

  ack(): Promise<void> {
    return this.#settle("ack");
  }

  /** Gives the message back as a failed delivery. If it becomes a dead letter, that has the reason. */
  nack(delay?: number, reason?: string): Promise<void> {
    return this.#settle("nack", { delay, reason });
  }

  /** Gives the message back without a failure. */
  release(): Promise<void> {
    return this.#settle("release");
  }

  /** Gives the message up as a dead letter. A durable without the rule dead_letter deletes it. */
  reject(reason?: string): Promise<void> {
    return this.#settle("reject", { reason });
  }

  /** Begins the lease again. */
  extend(lease = Math.max(this.lease, minLease)): Promise<void> {
    return this.#settle("extend", { lease });
  }

  /** Answers a request. Acknowledge it afterwards. */
  async reply(message: Sendable): Promise<void> {
    const body = { receipt: this.receipt, message: encode(message) };
    await this.#transport.call({ method: "POST", path: path(this.#durable.endpoint, "replies"), body });
  }

  async #settle(action: Action, options?: SettleOptions): Promise<void> {
    const [result = "OUTCOME_UNKNOWN"] = await this.#durable.settle(action, [this], options);
    if (result === "OUTCOME_UNKNOWN") throw new OutcomeUnknownError(`${action} of message ${this.id} may have failed; expect it again`, false);
    if (result !== "OK") throw new NotDoneError(result, `${action} of message ${this.id} was refused; stop working on it`);
  }
}

export function receiptOf(delivery: Delivery | string): string {
  return typeof delivery === "string" ? delivery : delivery.receipt;
}

/** A standard or shared durable. The handle has no state on any server. */
export class Durable {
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

  /** Creates the durable unless it exists. */
  async create(options: CreateOptions = {}): Promise<this> {
    checkOptions(options, "kind", "matcher", "subjects", "from", "signal");
    await this.#transport.call({ method: "PUT", path: this.#path, body: describe(options), signal: options.signal });
    return this;
  }

  /** Deletes the durable with its messages. */
  async delete({ signal }: Abortable = {}): Promise<void> {
    await this.#transport.call({ method: "DELETE", path: this.#path, signal });
  }

  /** Waits for a message, and returns up to `max` of them. The list is empty if none has come. */
  async receive(options: ReceiveOptions = {}): Promise<Delivery[]> {
    checkOptions(options, "max", "wait", "lease", "signal");
    return this.#receive(options);
  }

  /** Settles up to 1,000 deliveries or receipts. Returns "OK" or an error reason for each. */
  async settle(action: Action, deliveries: readonly (Delivery | string)[], options: SettleOptions = {}): Promise<string[]> {
    checkOptions(options, "delay", "lease", "reason", "signal");
    return this.#settle(action, deliveries, options);
  }

  /**
   * Calls the handler for each message until the signal aborts, and extends the lease meanwhile. Unless the handler has
   * settled the message, it acknowledges it after a return, and gives it back after an exception or a lost lease.
   *
   * Only a permanent error, such as NO_SUCH_DURABLE, rejects the promise. Either way, the handlers finish first.
   */
  async consume(handler: Handler, options: ConsumeOptions = {}): Promise<void> {
    checkOptions(options, "workers", "lease", "wait", "signal", "onError");
    const { lease, wait = 2000, signal } = options;
    return consume(handler, { ...options, wait }, {
      receive: (max) => this.#receive({ max, wait, lease }, signal),
      extend: (deliveries, timeout) => this.#settle("extend", deliveries, { lease }, timeout),
      release: (deliveries) => this.settle("release", deliveries),
    });
  }

  async #receive({ max, wait = 20_000, lease, signal }: ReceiveOptions, stop?: AbortSignal): Promise<Delivery[]> {
    const body = { max, wait: duration(wait), lease: duration(lease), fields: "text" };
    const call: Call = { method: "POST", path: `${this.#path}/receive`, body, repeat: "reads", wait, signal, stop };
    const answer = await this.#transport.call<{ messages: DeliveryJson[]; lease_ms: number }>(call);
    return answer.messages.map((json) => new Delivery(this.#transport, this, json, answer.lease_ms));
  }

  async #settle(action: Action, deliveries: readonly (Delivery | string)[], options: SettleOptions, timeout?: number): Promise<string[]> {
    if (deliveries.length === 0) return [];
    const { delay, lease, reason, signal } = options;
    const body = { [action]: deliveries.map(receiptOf), delay: duration(delay), lease: duration(lease), reason };
    const call: Call = { method: "POST", path: `${this.#path}/settle`, body, timeout, signal };
    const results = (await this.#transport.call<Record<Action, string[]>>(call))[action];
    if (action === "extend") return results;
    deliveries.forEach((delivery, i) => {
      if (typeof delivery !== "string" && results[i] === "OK") delivery.settled = true;
    });
    // If an attempt without an answer has settled a message, the server refuses the repeat.
    return results.map((result) => (call.doubtful && result !== "OK" ? "OUTCOME_UNKNOWN" : result));
  }
}
