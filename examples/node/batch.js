// The batch format: see "Batches" in api/perdure/v1/README.md. A message is { body, fields, headers }, and each
// of these may be missing. This file does not know compression.

const HEADER = 44;
const PARTS = 1; // a flag of the batch
const TTL = 1, DELIVER_AT = 2, KEY = 4, FIELDS = 8, HEADERS = 16; // the contents of a part
const STRING = 1, INT = 2, FLOAT = 3, BOOL = 4, BYTES = 5, TIME = 6, MESSAGE = 7, ARRAY = 0x10;
const SIZES = { [INT]: 8, [FLOAT]: 8, [BOOL]: 1, [TIME]: 12 }; // of the kinds that have a fixed one

const CRC = Uint32Array.from({ length: 256 }, (_, n) => {
  for (let bit = 0; bit < 8; bit++) n = n & 1 ? (n >>> 1) ^ 0x82f63b78 : n >>> 1;
  return n;
});

function crc32c(bytes) {
  let crc = ~0;
  for (const byte of bytes) crc = CRC[(crc ^ byte) & 0xff] ^ (crc >>> 8);
  return ~crc >>> 0;
}

function fixed(size, write, value) {
  const bytes = Buffer.alloc(size);
  bytes[write](value);
  return bytes;
}

const u16 = (n) => fixed(2, 'writeUInt16LE', n);
const u32 = (n) => fixed(4, 'writeUInt32LE', n);
const uvarint = (n) => (n < 0x80 ? Buffer.of(n) : Buffer.of((n & 0x7f) | 0x80, ...uvarint(n >>> 7)));
const prefixed = (bytes) => [uvarint(bytes.length), bytes];

// encodeValue returns the kind, the length and the bytes of a field's value.
function encodeValue(value) {
  switch (typeof value) {
    case 'string': return [Buffer.of(STRING), ...prefixed(Buffer.from(value))];
    case 'bigint': return [Buffer.of(INT), ...prefixed(fixed(8, 'writeBigInt64LE', value))];
    case 'number': return [Buffer.of(FLOAT), ...prefixed(fixed(8, 'writeDoubleLE', value))];
    case 'boolean': return [Buffer.of(BOOL), ...prefixed(Buffer.of(value ? 1 : 0))];
  }
  throw new TypeError('this example writes only fields that are strings, bigints, numbers or booleans');
}

// encode returns the batch of some messages.
export function encode(messages) {
  const names = new Map();
  const named = (entries, value) => entries.length === 0 ? [] : [
    uvarint(entries.length),
    ...entries.flatMap(([name, v]) => {
      if (!names.has(name)) names.set(name, names.size);
      return [uvarint(names.get(name)), ...value(v)];
    }),
  ];
  const bodies = messages.map((m) => Buffer.from(m.body ?? ''));
  const parts = messages.map((m) => {
    const fields = named(Object.entries(m.fields ?? {}), encodeValue);
    const headers = named(Object.entries(m.headers ?? {}), (text) => prefixed(Buffer.from(text)));
    const contents = (fields.length ? FIELDS : 0) | (headers.length ? HEADERS : 0);
    return Buffer.concat(contents ? [Buffer.of(contents), ...fields, ...headers] : []);
  });

  const flags = names.size > 0 ? PARTS : 0;
  const spelled = [...names.keys()].map((name) => Buffer.from(name));
  let partEnd = 0, bodyEnd = 0, nameEnd = 0;
  const head = Buffer.concat([
    ...bodies.flatMap((body, i) => [...(flags ? [u32((partEnd += parts[i].length))] : []), u32((bodyEnd += body.length))]),
    ...(flags ? [u16(names.size), ...spelled.map((name) => u16((nameEnd += name.length))), ...spelled, ...parts] : []),
  ]);
  const body = Buffer.concat(bodies);
  const header = Buffer.concat([
    Buffer.of(1, flags, 0, 0),
    ...[messages.length, head.length, head.length, body.length, body.length, crc32c(head), crc32c(body)].map(u32),
    Buffer.alloc(8), // no message has a TTL
  ]);
  return Buffer.concat([header, u32(crc32c(header)), head, body]);
}

// Reader takes values off the front of some bytes.
class Reader {
  constructor(rest) { this.rest = rest; }

  bytes(n) {
    if (n > this.rest.length) throw new Error('the batch is cut off');
    const taken = this.rest.subarray(0, n);
    this.rest = this.rest.subarray(n);
    return taken;
  }

  byte() { return this.bytes(1)[0]; }
  prefixed() { return this.bytes(this.uvarint()); }
  list(item) { return Array.from({ length: this.uvarint() }, item); }

  uvarint() {
    const byte = this.byte();
    return byte < 0x80 ? byte : (byte & 0x7f) + 0x80 * this.uvarint();
  }
}

function decodeFields(r, names) {
  return Object.fromEntries(r.list(() => [names[r.uvarint()], decodeValue(r.byte(), r.prefixed(), names)]));
}

function decodeValue(kind, bytes, names) {
  switch (kind) {
    case STRING: return bytes.toString();
    case INT: return bytes.readBigInt64LE();
    case FLOAT: return bytes.readDoubleLE();
    case BOOL: return bytes[0] === 1;
    case BYTES: return bytes;
    case TIME: return new Date(Number(bytes.readBigInt64LE()) * 1e3 + Math.floor(bytes.readUInt32LE(8) / 1e6));
    case MESSAGE: return decodeFields(new Reader(bytes), names);
  }
  if (!(kind & ARRAY)) throw new Error(`a field has the unknown kind ${kind}`);
  const r = new Reader(bytes), element = kind ^ ARRAY;
  return r.list(() => decodeValue(element, element in SIZES ? r.bytes(SIZES[element]) : r.prefixed(), names));
}

function decodePart(r, names) {
  const message = { fields: {}, headers: {} };
  const contents = r.rest.length > 0 ? r.byte() : 0;
  if (contents & TTL) r.bytes(8); // the server applies these two
  if (contents & DELIVER_AT) r.bytes(8);
  if (contents & KEY) message.key = r.prefixed().toString();
  if (contents & FIELDS) message.fields = decodeFields(r, names);
  if (contents & HEADERS) message.headers = Object.fromEntries(r.list(() => [names[r.uvarint()], r.prefixed().toString()]));
  return message;
}

// decode verifies a batch, and returns its messages.
export function decode(bytes) {
  const batch = new Reader(Buffer.from(bytes));
  const header = batch.bytes(HEADER), word = (at) => header.readUInt32LE(at);
  if (header[0] !== 1) throw new Error(`the batch has the unknown version ${header[0]}`);
  const head = new Reader(batch.bytes(word(8))), bodies = new Reader(batch.bytes(word(16)));
  if (crc32c(header.subarray(0, 40)) !== word(40) || crc32c(head.rest) !== word(24) || crc32c(bodies.rest) !== word(28)) {
    throw new Error('the batch fails a checksum');
  }
  if (header[2] || header[3]) throw new Error('the publisher has compressed a batch, and this example cannot decompress it');

  const hasParts = header[1] & PARTS;
  const directory = Array.from({ length: word(4) }, () => ({
    part: hasParts ? head.bytes(4).readUInt32LE() : 0,
    body: head.bytes(4).readUInt32LE(),
  }));
  const nameEnds = Array.from({ length: hasParts ? head.bytes(2).readUInt16LE() : 0 }, () => head.bytes(2).readUInt16LE());
  const names = nameEnds.map((end, i) => head.bytes(end - (nameEnds[i - 1] ?? 0)).toString());
  return directory.map((end, i) => {
    const start = directory[i - 1] ?? { part: 0, body: 0 };
    return { ...decodePart(new Reader(head.bytes(end.part - start.part)), names), body: bodies.bytes(end.body - start.body) };
  });
}
