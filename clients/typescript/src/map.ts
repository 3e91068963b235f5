import { type ErrorJson, fromJson, isRefusal, NotDoneError, PerdureError, report } from "./errors.js";
import { encode, type MessageJson, Received } from "./message.js";
import { path } from "./paths.js";
import { type Abortable, type Bounded, type Call, checkOptions, sleep, type Transport } from "./transport.js";

interface EntryJson extends MessageJson {
  key: string;
  version: string;
  revision: string;
  stamp: string;
}

/** The value of a key. */
export class Entry extends Received {
  /** The ETag. Unlike the revision, it does not recur after a restore. */
  readonly version: string;
  readonly revision: bigint;
  readonly stamp: Date;

  constructor(json: EntryJson, numbers?: boolean) {
    super(json, numbers);
    this.version = json.version;
    this.revision = BigInt(json.revision);
    this.stamp = new Date(json.stamp);
  }
}

/**
 * An event of a watch. After "reset", forget your copy: a "put" of each present value follows, then "ready".
 * A later watch can continue from `position`, and then gets only what came after it.
 */
export type Change = { position?: string } & (
  | { kind: "reset" | "ready" }
  | { kind: "put"; key: string; entry: Entry }
  | { kind: "delete"; key: string }
);

export interface PutOptions extends Bounded {
  /** The key must have this version. Undefined or null means that the key must be absent. For no condition, leave the option out. */
  ifVersion?: string | null | undefined;
  ifAbsent?: boolean;
  ttl?: number;
}

export interface WatchOptions extends Abortable {
  prefix?: string;
  position?: string;
  /** Gets the failures that do not end the watch. The default is console.error. */
  onError?: (error: unknown) => void;
}

/** A map. You can also read and watch a last-value durable through it. */
export class KeyValueMap {
  readonly #transport: Transport;

  constructor(
    transport: Transport,
    readonly endpoint: string,
    readonly name: string,
  ) {
    this.#transport = transport;
  }

  /** Creates the map unless it exists. The first put does that, too; reads fail until then. */
  async create({ signal, timeout }: Bounded = {}): Promise<this> {
    await this.#transport.call({ method: "PUT", path: path(this.endpoint, "durables", this.name), body: { kind: "map" }, signal, timeout });
    return this;
  }

  async get(key: string, options: Bounded = {}): Promise<Entry | undefined> {
    try {
      return this.#entry(await this.#transport.call({ ...this.#read(["keys", key], {}, options), expects: "version" }));
    } catch (error) {
      if (error instanceof NotDoneError && error.reason === "NOT_FOUND") return undefined;
      throw error;
    }
  }

  /** Sets a key, and returns its new version. A condition that does not hold gives CONFLICT. */
  async put(key: string, value: string | Uint8Array, options: PutOptions = {}): Promise<string> {
    checkOptions(options, "ifVersion", "ifAbsent", "ttl", "signal", "timeout");
    const call = { ...this.#write("PUT", key, options), body: encode({ body: value, ttl: options.ttl }), expects: "version" };
    return (await this.#transport.change<{ version: string }>(call)).version;
  }

  /** Deletes a key if it exists. With an `ifVersion` that is undefined or null, an existing key gives CONFLICT. */
  async delete(key: string, options: Pick<PutOptions, "ifVersion" | "signal" | "timeout"> = {}): Promise<void> {
    checkOptions(options, "ifVersion", "signal", "timeout");
    await this.#transport.change(this.#write("DELETE", key, options));
  }

  /** Yields the entries in the order of their keys. It reads pages, and each page shows its own moment and has its own timeout. */
  async *entries(options: Bounded & { prefix?: string } = {}): AsyncGenerator<Entry, void> {
    checkOptions(options, "prefix", "signal", "timeout");
    const { prefix } = options;
    let from: string | undefined;
    do {
      const call = { ...this.#read(["keys"], { prefix, from }, options), expects: "entries" };
      const page = await this.#transport.call<{ entries: EntryJson[]; next?: string }>(call);
      yield* page.entries.map((json) => this.#entry(json));
      from = page.next;
    } while (from !== undefined);
  }

  /** Yields the present values, and then the changes, until the signal aborts. Only a lasting refusal by Perdure ends it earlier. */
  async *watch(options: WatchOptions = {}): AsyncGenerator<Change, void> {
    checkOptions(options, "prefix", "position", "signal", "onError");
    const { prefix, signal, onError } = options;
    let { position } = options;
    let refusal: PerdureError | undefined;
    while (!signal?.aborted) {
      const call: Call = { ...this.#read(["watch"], { prefix, after: position }, { signal }), places: "none" };
      try {
        for await (const { event: kind, id, data } of events(this.#transport.lines(call))) {
          const json = parseEvent(data);
          if (id !== undefined) position = id || undefined; // that of a reset is empty
          if (kind === "error") {
            if (json.error.retryable) break;
            throw fromJson(json);
          }
          refusal = undefined;
          if (kind === "reset" || kind === "ready") yield { kind, position };
          if (kind === "put") yield { kind, key: json.key, entry: this.#entry(json), position };
          if (kind === "delete") yield { kind, key: json.key, position };
        }
      } catch (error) {
        if (signal?.aborted) return;
        if (!(error instanceof PerdureError)) throw error;
        // A stream is refused when its token expires. Only a new request shows whether a refusal lasts.
        if (!isRefusal(error)) report(onError, error);
        else if (call.answered && error.reason === "UNAUTHENTICATED") refusal = undefined;
        else if (refusal) throw refusal;
        else refusal = error;
      }
      await sleep(200, signal);
    }
  }

  #entry(json: EntryJson): Entry {
    return new Entry(json, this.#transport.options.numbers);
  }

  #read(names: string[], query: Call["query"], { signal, timeout }: Bounded): Call {
    const to = path(this.endpoint, "maps", this.name, ...names);
    return { method: "GET", path: to, query: { ...query, fields: "text" }, repeat: "reads", signal, timeout };
  }

  #write(method: string, key: string, options: PutOptions): Call {
    const { ifVersion, ifAbsent, signal, timeout } = options;
    const headers: Record<string, string> = {};
    if (ifVersion != null) headers["If-Match"] = `"${ifVersion}"`;
    if (ifAbsent || ("ifVersion" in options && ifVersion == null)) headers["If-None-Match"] = "*";
    return { method, path: path(this.endpoint, "maps", this.name, "keys", key), headers, signal, timeout };
  }
}

function parseEvent(data = ""): EntryJson & ErrorJson {
  try {
    return JSON.parse(data) as EntryJson & ErrorJson;
  } catch (error) {
    throw new NotDoneError("UNAVAILABLE", "a watch has got an event that is not Perdure's; check address and proxy", true, error);
  }
}

/** Parses server-sent events, whose data has one line. */
async function* events(lines: AsyncIterable<string>): AsyncGenerator<Record<string, string>, void> {
  let event: Record<string, string> = {};
  for await (const line of lines) {
    const [, name = "", value = ""] = /^([^:]*): ?(.*)$/s.exec(line) ?? [];
    event[name] = value;
    if (line === "") {
      if ("data" in event) yield event;
      event = {};
    }
  }
}
