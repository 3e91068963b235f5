import { type CreatedJson, type CreateOptions, type Delivery, describe, described, Durable, endpointOf, noteTransaction, receiptOf } from "./durable.js";
import { KeyValueMap } from "./map.js";
import { duration, encode, type MessageJson, Received, type Sendable, withJson } from "./message.js";
import { path, route } from "./paths.js";
import { unnamed } from "./places.js";
import { lastId, type Published, type PublishedJson, Publisher, type PublishOptions } from "./publish.js";
import { type Bounded, checkOptions, type ClientOptions, Transport } from "./transport.js";

export interface Transaction extends Bounded {
  /** Messages by endpoint. */
  publish?: Readonly<Record<string, Sendable | readonly Sendable[]>>;
  ack?: readonly (Delivery | string)[];
  /** The id of the newest message, by endpoint. Undefined or null means that the store must never have had a message. */
  expectLast?: Readonly<Record<string, bigint | null | undefined>>;
  /** The transaction fails with UNWANTED if no durable wants one of the messages. */
  mustBeWanted?: boolean;
  idempotencyKey?: string;
}

export interface Transacted {
  /** By endpoint. */
  ids: Record<string, bigint[]>;
  duplicate: boolean;
}

/** Remembers the paths of up to 256 names. */
function cached(make: (name: string) => string): (name: string) => string {
  const known = new Map<string, string>();
  return (name) => {
    let made = known.get(name);
    if (made !== undefined) return made;
    if (known.size === 256) known.clear();
    known.set(name, (made = make(name)));
    return made;
  };
}

const endpointPath = cached((endpoint) => path(endpoint, "messages"));
const subjectPath = cached((subject) => route("subjects", subject, "messages"));

/** Talks to the servers of one realm. All durations are in milliseconds. */
export class Client {
  readonly #transport: Transport;
  readonly #publisher: Publisher;

  /** Takes URLs of servers or load balancers: a list, or a text with commas between. It uses one until it fails. */
  constructor(addresses: string | readonly string[], options: ClientOptions = {}) {
    this.#transport = new Transport(addresses, options);
    this.#publisher = new Publisher(this.#transport);
  }

  /** Returns a handle, without asking a server. */
  durable(endpoint: string, name: string): Durable {
    return new Durable(this.#transport, endpoint, name);
  }

  /** Returns a handle, without asking a server. */
  map(endpoint: string, name: string): KeyValueMap {
    return new KeyValueMap(this.#transport, endpoint, name);
  }

  /** Stores up to 1,000 messages, all or none. Concurrent calls may share a request: see `ClientOptions.join`. */
  async publish(endpoint: string, messages: Sendable | readonly Sendable[], options: PublishOptions = {}): Promise<Published> {
    checkOptions(options, "idempotencyKey", "delay", "ifLast", "mustBeWanted", "signal", "timeout");
    return await this.#publisher.publish(endpointPath(endpoint), messages, options);
  }

  /** Is `publish` to the endpoint that has a subject, such as "orders.eu.new". Each message gets that subject. */
  async publishTo(subject: string, messages: Sendable | readonly Sendable[], options: Omit<PublishOptions, "ifLast"> = {}): Promise<Published> {
    checkOptions(options, "idempotencyKey", "delay", "mustBeWanted", "signal", "timeout");
    return await this.#publisher.publish(subjectPath(subject), messages, options);
  }

  /** Is `Durable.create` at the endpoint that has all subjects of these patterns, such as "orders.*.new". */
  async subscribeTo(subjects: string | readonly string[], name: string, options: Omit<CreateOptions, "subjects"> = {}): Promise<Durable> {
    checkOptions(options, "kind", "matcher", "rules", "from", "signal", "timeout");
    const { signal, timeout } = options;
    const call = { method: "PUT", path: route("durables", name), body: describe({ ...options, subjects }), expects: "endpoint", signal, timeout };
    const answer = await this.#transport.call<CreatedJson & { endpoint: string }>(call);
    return described(this.durable(answer.endpoint, name), answer);
  }

  /** Publishes to endpoints and acknowledges deliveries in one step. After CONFLICT, nothing was done. With the causeCode "delivery-gone", no further try can succeed. */
  async transact(transaction: Transaction): Promise<Transacted> {
    checkOptions(transaction, "publish", "ack", "expectLast", "mustBeWanted", "idempotencyKey", "signal", "timeout");
    const { publish = {}, ack = [], expectLast = {}, idempotencyKey, signal, timeout } = transaction;
    const some = <T>(list: T[]) => (list.length > 0 ? list : undefined);
    const count = Object.values(publish).flat().length;
    const batches = Object.entries(publish).map(([endpoint, all]) => ({ endpoint, messages: [all].flat().map((m) => encode(m, idempotencyKey, count)) }));
    const body = {
      publish: some(batches.filter((batch) => batch.messages.length > 0)),
      ack: some(ack.map(receiptOf)),
      expect_last: some(Object.entries(expectLast).map(([endpoint, id]) => ({ endpoint, id: lastId(id) }))),
      must_be_wanted: transaction.mustBeWanted ? true : undefined,
    };
    const deliveries = ack.filter((delivery) => typeof delivery !== "string");
    const endpoints = new Set([...Object.keys(publish), ...Object.keys(expectLast), ...deliveries.map(endpointOf)]);
    const call = { method: "POST", path: "/v1/transactions", target: unnamed("transactions", [...endpoints].sort()), body, expects: "ids", signal, timeout };
    const committed = this.#transport.change<PublishedJson>(call, idempotencyKey).then((answer) => {
      for (const delivery of deliveries) delivery.settled = true;
      return answer;
    });
    for (const delivery of deliveries) noteTransaction(delivery, committed);
    const { ids, duplicate } = await committed;
    return withJson({ ids: Object.fromEntries(batches.map((b) => [b.endpoint, ids.splice(0, b.messages.length).map(BigInt)])), duplicate });
  }

  /** Publishes a message, and waits for the first `Delivery.reply`. Without one, the outcome is unknown. */
  async request(endpoint: string, message: Sendable, options: Bounded & { wait?: number } = {}): Promise<Received> {
    return this.#request(path(endpoint, "requests"), message, options);
  }

  /** Is `request` to the endpoint that has a subject, such as "prices.eu". The message gets that subject. */
  async requestTo(subject: string, message: Sendable, options: Bounded & { wait?: number } = {}): Promise<Received> {
    return this.#request(route("subjects", subject, "requests"), message, options);
  }

  async #request(to: string, message: Sendable, options: Bounded & { wait?: number }): Promise<Received> {
    checkOptions(options, "wait", "signal", "timeout");
    const { timeout, wait = Math.min(timeout ?? Infinity, 30_000), signal } = options;
    const answer = await this.#transport.call<{ message: MessageJson }>({
      method: "POST",
      path: to,
      body: { message: encode(message), fields: "text" },
      query: { timeout: duration(wait) },
      repeat: "unsafe",
      places: "requests",
      expects: "message",
      wait,
      signal,
      timeout,
    });
    return new Received(answer.message, this.#transport.options.numbers);
  }
}
