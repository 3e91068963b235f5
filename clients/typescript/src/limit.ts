// A limit on held messages that can change, and that consumers can share.

/** What the consumers of a limit have in common. */
interface Pool {
  messages: number;
  shares: Set<Share>;
  /** They wait for a place, and get one in this order. */
  line: Set<Share>;
}

/** Bounds a receive that keeps a place, in ms, because the limit may fall while others need that place. */
const sharedWait = 1000;

let poolOf: (limit: Limit) => Pool;

/** Bounds the messages that consumers hold together, in handlers and prefetched. Give it to `consume`. */
export class Limit {
  readonly #pool: Pool = { messages: 0, shares: new Set(), line: new Set() };

  static {
    poolOf = (limit) => limit.#pool;
  }

  constructor(messages: number) {
    this.messages = messages;
  }

  /**
   * You may set it at any time. Below what they hold, the consumers give their prefetched messages back, and receive none until
   * enough handlers have finished. 0 pauses them.
   */
  get messages(): number {
    return this.#pool.messages;
  }

  set messages(messages: number) {
    if (!(Number.isInteger(messages) && messages >= 0)) throw new RangeError("give a limit of 0 or more messages");
    this.#pool.messages = messages;
    for (const share of this.#pool.shares) share.wake();
  }
}

/** The places of one consumer. A receive takes its places before it is sent, so no answer passes the limit. */
export class Share {
  readonly #pool: Pool;
  readonly #held: () => number;
  #asked = 0;
  #idle = false; // the last answer was empty
  /** The receive may wait at the server. */
  waits = false;

  constructor(
    limit: Limit,
    held: () => number,
    readonly wake: () => void,
  ) {
    this.#pool = poolOf(limit);
    this.#held = held;
    this.#pool.shares.add(this);
  }

  /** Is below 0 after the limit has fallen. */
  get free(): number {
    let free = this.#pool.messages;
    for (const share of this.#pool.shares) free -= share.#held() + share.#asked;
    return free;
  }

  get inLine(): boolean {
    return this.#pool.line.has(this);
  }

  /** Returns how many messages the next receive may ask for. After 0, `wake` says when to ask again. */
  ask(wanted: number): number {
    const { line, shares } = this.#pool;
    const { free } = this;
    const [first] = line.add(this);
    if (wanted > 0 && (free <= 0 || first !== this)) return 0;
    line.delete(this);
    this.#asked = Math.max(Math.min(wanted, free, this.#idle ? 1 : wanted), 0);
    // A waiting receive keeps its place, so it must leave one for each other consumer.
    this.waits = this.#idle && this.#asked > 0 && free >= [...shares].filter((share) => !share.waits).length;
    return this.#asked;
  }

  /** Returns how long the receive of the last `ask` may wait at the server. */
  patience(wait: number): number {
    if (!this.waits) return 0;
    return this.#pool.shares.size > 1 ? Math.min(wait, sharedWait) : wait;
  }

  /** Ends a receive. Reports whether the consumer must pause before the next one. */
  answered(empty: boolean): boolean {
    const pauses = empty && this.#idle && !this.waits;
    [this.#asked, this.waits, this.#idle] = [0, false, empty];
    return pauses;
  }

  /** Offers the free places to the first consumer in the line. */
  offer(): void {
    const [first] = this.#pool.line;
    if (first && this.free > 0) first.wake();
  }

  leave(): void {
    this.#pool.shares.delete(this);
    this.#pool.line.delete(this);
    this.offer();
  }
}
