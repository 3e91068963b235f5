import { type ErrorJson, fromJson, NotDoneError } from "./errors.js";
import { encode, type MessageJson, Received } from "./message.js";
import { type Abortable, type Call, checkOptions, path, sleep, type Transport } from "./transport.js";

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

  constructor(json: EntryJson) {
    super(json);
    this.version = json.version;
    this.revision = BigInt(json.revision);
    this.stamp = new Date(json.stamp);
  }
}

/**
 * An event of a watch. After "reset", forget your copy: a "put" of each present value follows, then "ready".
 * A later watch can continue from `position`, and then gets only the changes.
 */
export type Change = { position?: string } & (
  | { kind: "reset" | "ready" }
  | { kind: "put"; key: string; entry: Entry }
  | { kind: "delete"; key: string }
);

export interface PutOptions extends Abortable {
  ifVersion?: string;
  ifAbsent?: boolean;
  ttl?: number;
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
  async create({ signal }: Abortable = {}): Promise<this> {
    await this.#transport.call({ method: "PUT", path: path(this.endpoint, "durables", this.name), body: { kind: "map" }, signal });
    return this;
  }

  async get(key: string, { signal }: Abortable = {}): Promise<Entry | undefined> {
    try {
      return new Entry(await this.#transport.call(this.#read(["keys", key], {}, signal)));
    } catch (error) {
      if (error instanceof NotDoneError && error.reason === "NOT_FOUND") return undefined;
      throw error;
    }
  }

  /** Sets a key, and returns its new version. A condition that does not hold gives CONFLICT. */
  async put(key: string, value: string | Uint8Array, options: PutOptions = {}): Promise<string> {
    checkOptions(options, "ifVersion", "ifAbsent", "ttl", "signal");
    const call = { ...this.#write("PUT", key, options), body: encode({ body: value, ttl: options.ttl }) };
    return (await this.#transport.change<{ version: string }>(call)).version;
  }

  /** Deletes a key if it exists. */
  async delete(key: string, options: Pick<PutOptions, "ifVersion" | "signal"> = {}): Promise<void> {
    checkOptions(options, "ifVersion", "signal");
    await this.#transport.change(this.#write("DELETE", key, options));
  }

  /** Yields the entries in the order of their keys. It reads pages, and each page shows its own moment. */
  async *entries(options: Abortable & { prefix?: string } = {}): AsyncGenerator<Entry, void> {
    checkOptions(options, "prefix", "signal");
    const { prefix, signal } = options;
    let from: string | undefined;
    do {
      const page = await this.#transport.call<{ entries: EntryJson[]; next?: string }>(this.#read(["keys"], { prefix, from }, signal));
      yield* page.entries.map((json) => new Entry(json));
      from = page.next;
    } while (from !== undefined);
  }

  /** Yields the present values, and then the changes, until the signal aborts. If a server fails, it continues at another one. */
  async *watch(options: Abortable & { prefix?: string; position?: string } = {}): AsyncGenerator<Change, void> {
    checkOptions(options, "prefix", "position", "signal");
    const { prefix, signal } = options;
    let { position } = options;
    try {
      for (;;) {
        for await (const { event: kind, id, data } of events(this.#transport.lines(this.#read(["watch"], { prefix, after: position }, signal)))) {
          if (id !== undefined) position = id || undefined; // that of a reset is empty
          const json = JSON.parse(data ?? "") as EntryJson & ErrorJson;
          if (kind === "error" && !json.error.retryable) throw fromJson(json);
          if (kind === "reset" || kind === "ready") yield { kind, position };
          if (kind === "put") yield { kind, key: json.key, entry: new Entry(json), position };
          if (kind === "delete") yield { kind, key: json.key, position };
        }
        await sleep(200, signal);
      }
    } catch (error) {
      if (!signal?.aborted) throw error;
    }
  }

  #read(names: string[], query: Call["query"], signal?: AbortSignal): Call {
    return { method: "GET", path: path(this.endpoint, "maps", this.name, ...names), query: { ...query, fields: "text" }, repeat: "reads", signal };
  }

  #write(method: string, key: string, { ifVersion, ifAbsent, signal }: PutOptions): Call {
    const headers: Record<string, string> = {};
    if (ifVersion !== undefined) headers["If-Match"] = `"${ifVersion}"`;
    if (ifAbsent) headers["If-None-Match"] = "*";
    return { method, path: path(this.endpoint, "maps", this.name, "keys", key), headers, signal };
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
