// Sends a request through the dispatcher behind the fetch of Node.js. The streams and objects of fetch cost several times as much
// as the rest of a request. Connections, proxies, certificates and errors stay the same.

import { onNode } from "./host.js";

/** What the package reads of a Response. */
export interface Answer extends Pick<Response, "status" | "ok" | "text" | "body"> {
  headers: Pick<Headers, "get">;
}

export interface Outgoing {
  method: string;
  headers: Headers;
  body: string | undefined;
  signal: AbortSignal;
}

interface Bytes extends Uint8Array {
  toString(encoding?: "latin1"): string;
}

/** The first version of undici's interface. */
interface Dispatcher {
  dispatch(
    request: { origin: string; path: string; method: string; headers: Record<string, string>; body: string | undefined },
    handler: {
      onConnect(abort: (reason: unknown) => void): void;
      onHeaders(status: number, namesAndValues: Bytes[]): boolean;
      onData(chunk: Bytes): boolean;
      onComplete(): void;
      onError(error: unknown): void;
    },
  ): unknown;
}

const host = globalThis as { Buffer?: { concat(chunks: Bytes[]): Bytes } } & Record<symbol, Dispatcher | undefined>;
const dispatcherKey = Symbol.for("undici.globalDispatcher.1");

const isNodesFetch = () => String(fetch).includes("internal/deps/undici");

/** Reports whether the program has replaced the global fetch, or has put code of its own into the global dispatcher. */
export function isIntercepted(): boolean {
  if (!onNode) return !String(fetch).includes("[native code]");
  const dispatcher = host[dispatcherKey];
  if (!isNodesFetch()) return true;
  if (!dispatcher) return false;
  return !dispatcher.constructor.name.endsWith("Agent") || dispatcher.dispatch !== (Object.getPrototypeOf(dispatcher) as Dispatcher).dispatch;
}

/** Sends a request, and reads the whole answer. Returns undefined on other hosts, and if the program has replaced fetch. */
export function sendDirectly(url: string, { method, headers, body, signal }: Outgoing): Promise<Answer> | undefined {
  const [dispatcher, { Buffer }] = [host[dispatcherKey], host];
  if (!dispatcher || !Buffer || !isNodesFetch()) return undefined;
  const pathAt = url.indexOf("/", "https://".length);
  const usual: Record<string, string> = { "user-agent": "node", accept: "*/*" }; // fetch adds them, and some proxies demand them
  const request = { origin: url.slice(0, pathAt), path: url.slice(pathAt), method, headers: usual, body };
  headers.forEach((value, name) => (request.headers[name] = value));
  return new Promise((resolve, reject) => {
    const chunks: Bytes[] = [];
    let [status, head] = [0, [] as string[]];
    let abort: ((reason: unknown) => void) | undefined;
    const fail = (cause: unknown) => {
      reject(new TypeError("fetch failed", { cause }));
    };
    const get = (name: string) => head.find((_, i) => i % 2 === 1 && head[i - 1]?.toLowerCase() === name.toLowerCase()) ?? null;
    signal.throwIfAborted();
    signal.addEventListener("abort", () => {
      fail(signal.reason);
      abort?.(signal.reason);
    });
    dispatcher.dispatch(request, {
      onConnect(end) {
        abort = end;
        if (signal.aborted) end(signal.reason);
      },
      onHeaders(code, namesAndValues) {
        [status, head] = [code, namesAndValues.map((bytes) => bytes.toString("latin1"))];
        return true;
      },
      onData: (chunk) => chunks.push(chunk) > 0,
      onComplete() {
        const text = Buffer.concat(chunks).toString();
        resolve({ status, ok: status >= 200 && status < 300, headers: { get }, body: null, text: () => Promise.resolve(text) });
      },
      onError: fail,
    });
  });
}
