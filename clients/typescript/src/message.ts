/** A bigint or a safe integer becomes an int64, any other number a float64. An int64 arrives as a bigint, unless the client has the option numbers. */
export type Field = string | number | bigint | boolean | Uint8Array | Date | readonly Field[] | Fields;

export interface Fields {
  readonly [name: string]: Field | undefined;
}

/** A message to publish. Matchers see its fields, but not its body or headers. */
export interface Message {
  body?: string | Uint8Array;
  /** Instead of a body: a value whose JSON becomes the body. */
  json?: unknown;
  key?: string;
  fields?: Fields;
  headers?: Readonly<Record<string, string>>;
  ttl?: number;
  deliverAt?: Date;
}

export type Sendable = Message | string | Uint8Array;

/** The package asks for `fields` as text, because JSON.parse would round their integers. */
export interface MessageJson {
  key?: string;
  fields: string;
  headers: Record<string, string>;
  body: string | null;
  body_base64?: string;
  ttl?: string;
  ttl_left_ms?: number;
  stamp?: string;
}

/** A message in a request. */
interface Encoded {
  body?: string;
  body_base64?: string;
  key?: string;
  fields?: string;
  headers?: Readonly<Record<string, string>>;
  ttl?: string;
  deliver_at?: string;
}

/** The Buffer of Node.js converts Base64 many times as fast as atob and btoa. */
const NodeBuffer = (globalThis as { Buffer?: BufferClass }).Buffer;

interface NodeBytes extends Uint8Array {
  toString(encoding?: "base64"): string;
}

interface BufferClass {
  isBuffer(bytes: Uint8Array): boolean;
  from(text: string, encoding: "base64"): Uint8Array;
  from(buffer: ArrayBufferLike, offset: number, length: number): NodeBytes;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Corrects the encoding of a received message. */
let passOn: (message: Received, encoded: Encoded, keyed: boolean) => Encoded;

/** A message that a server has sent. If you publish it, it keeps the types of its fields and the rest of its life. */
export class Received {
  readonly body: Uint8Array;
  /** Empty if the message has none. */
  readonly key: string;
  readonly fields: Fields;
  readonly headers: Record<string, string>;

  readonly #fieldsJson: string;
  readonly #numbers: boolean;
  /** Of a copy. */
  #ttl: string | undefined;
  /** No clock of the client can tell it, because the time of a store stands still during an outage. */
  readonly #ttlLeft: string | undefined;

  constructor(json: MessageJson, numbers = false) {
    this.body = json.body === null ? fromBase64(json.body_base64 ?? "") : encoder.encode(json.body);
    this.key = json.key ?? "";
    this.fields = decodeFields(json.fields, numbers);
    this.headers = json.headers;
    this.#fieldsJson = json.fields;
    this.#numbers = numbers;
    this.#ttl = json.ttl;
    this.#ttlLeft = duration(json.ttl_left_ms) ?? json.ttl;
  }

  static {
    passOn = (message, encoded, keyed) => {
      if (!(#ttl in message)) return encoded; // a Proxy shows only the public members
      // JavaScript cannot tell 10.0 from 10, and has no nanoseconds. So the received JSON goes on, unless the program has changed the fields.
      const unchanged = encoded.fields === encodeField(decodeFields(message.#fieldsJson, message.#numbers));
      // Without its header, a packed dead letter would pass for the message inside it. With it, the server refuses.
      const headers = Object.entries(encoded.headers ?? {}).filter(([name]) => !name.startsWith("_perdure") || name === "_perdure-packed");
      // Under a chosen key, the life begins again: after a redelivery, the same key must have the same content.
      // But the key of an unknown outcome repeats a call that had no chosen key, and so the rest stays.
      if (!keyed) message.#ttl = message.#ttlLeft;
      return {
        ...encoded,
        fields: unchanged ? message.#fieldsJson : encoded.fields,
        headers: Object.fromEntries(headers),
        ttl: encoded.ttl ?? message.#ttl,
      };
    };
  }

  /** The field subject. It is empty if the message has none. */
  get subject(): string {
    const { subject } = this.fields;
    return typeof subject === "string" ? subject : "";
  }

  /** The body, decoded as UTF-8. */
  get text(): string {
    return decoder.decode(this.body);
  }

  /** The body, parsed as JSON. */
  json(): unknown {
    return JSON.parse(this.text);
  }

  /** Lets JSON.stringify log the message. Ids become texts, and so do integer fields that a number cannot hold. */
  toJSON(): Record<string, unknown> {
    const { body, fields, ...rest } = this as Pick<Received, "body" | "fields">;
    const json = { ...(jsonOf(rest, false) as object), fields: jsonOf(fields, true) };
    try {
      return { ...json, body: decoder.decode(body) };
    } catch {
      return { ...json, bodyBase64: toBase64(body) };
    }
  }
}

/** Returns a value that JSON.stringify accepts. */
function jsonOf(value: unknown, numbers: boolean): unknown {
  if (typeof value === "bigint") return numbers && Number.isSafeInteger(Number(value)) ? Number(value) : value.toString();
  if (value instanceof Uint8Array) return toBase64(value);
  if (Array.isArray(value)) return value.map((element) => jsonOf(element, numbers));
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value as object).map(([name, member]) => [name, jsonOf(member, numbers)]));
}

const toJson = {
  value(this: object): unknown {
    return jsonOf(this, false);
  },
  writable: true,
  configurable: true,
};

/** Lets JSON.stringify write the ids of a result as texts. The result stays equal to a plain object. */
export function withJson<T extends object>(result: T): T {
  return Object.defineProperty(result, "toJSON", toJson);
}

const units: Record<string, number> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1, µs: 1e-3, ns: 1e-6 };

/** Returns the milliseconds of a text such as 1h30m0s. */
export function parseDuration(text: string): number {
  return [...text.matchAll(/([\d.]+)([^\d.]+)/g)].reduce((sum, [, count, unit = ""]) => sum + Number(count) * (units[unit] ?? 0), 0);
}

export function duration(ms: number | undefined): string | undefined {
  if (ms === undefined) return undefined;
  if (!Number.isFinite(ms)) throw new TypeError(`a duration is a number of milliseconds, not the ${typeof ms} ${ms}`);
  return `${Math.ceil(ms)}ms`;
}

export function toBase64(data: string | Uint8Array): string {
  const bytes = typeof data === "string" ? encoder.encode(data) : data;
  if (NodeBuffer?.isBuffer(bytes)) return (bytes as NodeBytes).toString("base64");
  if (NodeBuffer) return NodeBuffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64");
  let text = "";
  for (let i = 0; i < bytes.length; i += 8192) text += String.fromCharCode(...bytes.subarray(i, i + 8192));
  return btoa(text);
}

function fromBase64(base64: string): Uint8Array {
  if (NodeBuffer) return new Uint8Array(NodeBuffer.from(base64, "base64"));
  const text = atob(base64);
  return new Uint8Array(text.length).map((_, i) => text.charCodeAt(i));
}

const members = ["body", "json", "key", "fields", "headers", "ttl", "deliverAt"];

/** Reports whether the members of an object are its content, unlike those of a Map, a promise or an ArrayBuffer. */
export function isPlain(value: unknown): boolean {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/** Returns the JSON of a message. Base64 needs no escapes, and JSON.stringify would look at each of its characters. */
export function encodeJson(message: Sendable, idempotencyKey?: string, count?: number): string {
  return message instanceof Uint8Array ? `{"body_base64":"${toBase64(message)}"}` : JSON.stringify(encode(message, idempotencyKey, count));
}

/** Characters of a request's bodies. With escapes, fewer stay below the 4 MiB of any request. */
const longText = 512 << 10;

/** Returns the bytes of a text if escapes make it longer than Base64. A server allows only that length. */
function shorter(text: string): string | Uint8Array {
  let growth = 0;
  for (let i = 0; i < text.length; i++) {
    const code = text.charCodeAt(i);
    if (code < 0x20) growth += code >= 8 && code <= 13 && code !== 11 ? 1 : 5;
    else if (code === 0x22 || code === 0x5c) growth++;
  }
  // The encoder would replace half of a surrogate pair, which the server refuses in a text.
  return growth * 3 > text.length && !/\p{Surrogate}/u.test(text) ? encoder.encode(text) : text;
}

/** Encodes one of `count` messages of a request. */
export function encode(message: Sendable, idempotencyKey?: string, count = 1): Encoded {
  if (typeof message === "string") return message.length * count > longText ? encode({ body: message }, idempotencyKey, count) : { body: message };
  if (message instanceof Uint8Array) return { body_base64: toBase64(message) };
  const m: Message = message;
  // Otherwise publish("orders", order) would store an empty message.
  if (!(message instanceof Received || (isPlain(m) && Object.keys(m).every((name) => members.includes(name))))) {
    throw new TypeError(`a message has only ${members.join(", ")}; put your data into body, json or fields`);
  }
  // JSON.stringify would turn an ArrayBuffer or a Blob into {}.
  if (!(m.body === undefined || typeof m.body === "string" || (m.body as unknown) instanceof Uint8Array)) {
    throw new TypeError("a body is a string or a Uint8Array; use json, or fields");
  }
  let { body } = m;
  if (m.json !== undefined && !(message instanceof Received)) {
    const text = JSON.stringify(m.json) as string | undefined;
    if (body !== undefined || text === undefined) throw new TypeError("give a message either a body, or as json a value that JSON can hold");
    body = text;
  }
  if (typeof body === "string" && body.length * count > longText) body = shorter(body);
  const encoded = {
    body: typeof body === "string" ? body : undefined,
    body_base64: typeof body === "object" ? toBase64(body) : undefined,
    key: m.key,
    fields: m.fields && encodeField(m.fields),
    headers: m.headers,
    ttl: duration(m.ttl),
    deliver_at: m.deliverAt?.toISOString(),
  };
  return message instanceof Received ? passOn(message, encoded, idempotencyKey !== undefined) : encoded;
}

/** Returns the JSON of a field. JSON.stringify refuses a bigint, and writes a large float like an integer. */
export function encodeField(value: Field | null): string {
  if (typeof value === "bigint") return value.toString();
  if (typeof value === "number") {
    if (Number.isSafeInteger(value)) return value.toString();
    if (Number.isFinite(value)) return value.toExponential();
    return `{"_float64":"${Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf"}"}`;
  }
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  if (value instanceof Uint8Array) return `{"_bytes":"${toBase64(value)}"}`;
  if (value instanceof Date) return `{"_time":"${value.toISOString()}"}`;
  if (Array.isArray(value)) return `[${value.map(encodeField).join(",")}]`;
  if (!isPlain(value)) throw new TypeError("a field cannot hold this object; use a plain object, an array or a Uint8Array");
  const pairs = Object.entries(value as Fields).flatMap(([name, member]) =>
    member === undefined ? [] : `${JSON.stringify(name)}:${encodeField(member)}`,
  );
  return `{${pairs.join(",")}}`;
}

function decodeFields(text: string, numbers: boolean): Fields {
  if (text === "{}") return {};
  let quoted = false;
  const tagged = text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') quoted = !quoted;
    return !quoted && /^-?\d+$/.test(token) ? `{"_int64":"${token}"}` : token;
  });
  return JSON.parse(tagged, (_, value: unknown) => {
    if (typeof value !== "object" || value === null) return value;
    const { _int64, _bytes, _time, _float64, _empty } = value as Record<string, unknown>;
    if (typeof _int64 === "string") return numbers && Number.isSafeInteger(Number(_int64)) ? Number(_int64) : BigInt(_int64);
    if (typeof _bytes === "string") return fromBase64(_bytes);
    if (typeof _time === "string") return new Date(_time); // a time beyond the year 9999 is a list, and keeps that form
    if (typeof _float64 === "string") return _float64 === "+Inf" ? Infinity : _float64 === "-Inf" ? -Infinity : NaN;
    return _empty ? [] : value;
  }) as Fields;
}
