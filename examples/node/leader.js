// Streams to the leader: see "Connect", "Errors", "Find the leader" and "Heartbeats" in api/perdure/v1/README.md.

import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { Code, ConnectError, createClient } from '@connectrpc/connect';
import { createGrpcTransport, Http2SessionManager } from '@connectrpc/connect-node';
import { ErrorSchema, Messages, Reason } from './generated/perdure/v1/perdure_pb.js';

const env = process.env;
const servers = (env.PERDURE_CONNECT || '127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420').split(',').map((a) => a.trim());
const ca = env.PERDURE_CLIENT_TLS_CA && readFileSync(env.PERDURE_CLIENT_TLS_CA);
const user = env.PERDURE_CLIENT_USER;
const password = env.PERDURE_CLIENT_PASSWORD_FILE ? readFileSync(env.PERDURE_CLIENT_PASSWORD_FILE, 'utf8').replace(/^\uFEFF|\r?\n$/g, '') : '';
const headers = user ? { authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}` } : {};
const identity = { name: 'node-example', process: randomBytes(8).readBigUInt64LE() | 1n };
const PATIENCE_MS = 5000; // for a server's first answer

// Failure is an Error of the protocol, or one that this client has noticed.
export class Failure extends Error {
  constructor({ reason, message, retryable, leader }) {
    super(reason ? `${Reason[reason] ?? reason}: ${message}` : message);
    this.reason = reason;
    this.retryable = retryable;
    this.leader = leader?.address;
  }

  // of takes the Error out of a gRPC status. A status without one comes from the connection.
  static of(err) {
    if (!(err instanceof ConnectError)) return err;
    return new Failure(err.findDetails(ErrorSchema)[0] ?? { message: err.rawMessage, retryable: err.code !== Code.Unimplemented });
  }
}

function connect(address) {
  if (user && !ca) throw new Error('a password needs TLS: set PERDURE_CLIENT_TLS_CA');
  const baseUrl = `${ca ? 'https' : 'http'}://${address}`;
  const sessionManager = new Http2SessionManager(baseUrl, {}, ca ? { ca } : {});
  return { client: createClient(Messages, createGrpcTransport({ baseUrl, sessionManager })), close: () => sessionManager.abort() };
}

// Stream is a call of Publish or Subscribe, with its heartbeats.
class Stream {
  #requests = new PassThrough({ objectMode: true });
  #abort = new AbortController();
  #timeoutMs = PATIENCE_MS;
  #connection;
  #responses;
  #heartbeats;

  constructor(address, method) {
    this.#connection = connect(address);
    this.#responses = this.#connection.client[method](this.#requests, { headers, signal: this.#abort.signal })[Symbol.asyncIterator]();
  }

  // open sends the first frame, and returns the server's answer.
  async open(open) {
    this.send({ open: { ...identity, ...open } });
    const opened = (await this.receive())?.opened;
    if (!opened) throw new Failure({ message: 'the server did not open the stream', retryable: true });
    this.#timeoutMs = Number(opened.timeoutMs);
    this.#heartbeats = setInterval(() => this.send({ heartbeat: true }), Number(opened.heartbeatMs));
    return opened;
  }

  send(frame) {
    if (this.#requests.writable) this.#requests.write(frame);
  }

  // end closes the client's side. The server answers what is outstanding, and ends the stream.
  end() {
    this.#requests.end();
  }

  // receive returns the next frame, or undefined if the stream has ended without an error.
  async receive() {
    const silence = setTimeout(() => this.#abort.abort(new ConnectError('the server is silent', Code.DeadlineExceeded)), this.#timeoutMs);
    try {
      return (await this.#responses.next()).value;
    } finally {
      clearTimeout(silence);
    }
  }

  close() {
    clearInterval(this.#heartbeats);
    this.#abort.abort();
    this.end();
    this.#connection.close();
  }
}

// resolve asks one server for the address of the leader.
async function resolve(address, endpoint) {
  const { client, close } = connect(address);
  try {
    const { leader, candidates } = await client.resolve({ endpoint, name: identity.name }, { headers, timeoutMs: PATIENCE_MS });
    servers.push(...candidates.map((c) => c.address).filter((a) => !servers.includes(a)));
    if (!leader) throw new Failure({ message: `${address} knows no leader`, retryable: true });
    return leader.address;
  } finally {
    close();
  }
}

// atLeader calls converse with a stream to the leader. After a retryable error, it calls it again with
// a new stream.
export async function atLeader(endpoint, method, converse) {
  for (let asked = 0, pauseMs = 20, hint; ; pauseMs = Math.min(2 * pauseMs, 1000)) {
    const began = Date.now();
    let stream;
    try {
      stream = new Stream(hint || (await resolve(servers[asked++ % servers.length], endpoint)), method);
      return await converse(stream);
    } catch (err) {
      const failure = Failure.of(err);
      if (!failure.retryable) throw failure;
      console.error(`trying again: ${failure.message}`);
      hint = failure.leader;
    } finally {
      stream?.close();
    }
    if (Date.now() - began > 1000) pauseMs = 20;
    await sleep(pauseMs * (0.5 + Math.random() / 2));
  }
}
