// Joins concurrent calls into one request.

import type { Bounded } from "./transport.js";

/** The most messages or receipts of a request. */
export const maxItems = 1000;
/** Characters of JSON. Even at three bytes each, they are below the 1 MiB of a batch, and the usual limit of a proxy. */
const maxSize = 256 << 10;
/** A call waits at most so long for the request before it, so a slow server adds no further delay. */
const linger = 10;

/** One call. */
export interface Part<Input, Result> {
  input: Input;
  /** When the first call of its request began. */
  began: number;
  resolve: (result: Result | Promise<Result>) => void;
  reject: (error: unknown) => void;
}

/** Sends a request for the parts, and resolves each. If it fails instead, all of them get its error. */
export type Send<Input, Result> = (parts: Part<Input, Result>[]) => Promise<void>;

interface Lane<Input, Result> {
  send: Send<Input, Result>;
  parts: Part<Input, Result>[];
  items: number;
  size: number;
  flying: number;
  timer: ReturnType<typeof setTimeout> | undefined;
}

/** Joins the calls of one moment, and those that come while a request is on its way. A lone call does not wait. */
export class Joiner<Input, Result> {
  readonly #lanes = new Map<string, Lane<Input, Result>>();

  /** Calls with the same key can share a request, so any of their functions can send it. */
  add(key: string, input: Input, items: number, size: number, send: Send<Input, Result>): Promise<Result> {
    const lane = this.#lanes.get(key) ?? this.#open(key, send);
    if (lane.items + items > maxItems || lane.size + size > maxSize) this.#flush(key, lane);
    const { parts } = lane;
    if (parts.length === 0) this.#schedule(key, lane);
    lane.items += items;
    lane.size += size;
    return new Promise((resolve, reject) => parts.push({ input, began: parts[0]?.began ?? performance.now(), resolve, reject }));
  }

  #open(key: string, send: Send<Input, Result>): Lane<Input, Result> {
    const lane = { send, parts: [], items: 0, size: 0, flying: 0, timer: undefined };
    this.#lanes.set(key, lane);
    return lane;
  }

  /** Sends the next request after the calls of this moment, or after the request before it. */
  #schedule(key: string, lane: Lane<Input, Result>): void {
    const { parts } = lane;
    const overtake = () => {
      this.#close(key, lane); // later calls need not wait for that request, too
      this.#flush(key, lane);
    };
    void Promise.resolve().then(() => {
      if (lane.parts !== parts) return; // callers who have just got their results have called again, so no timer is needed
      if (lane.flying > 0) lane.timer = setTimeout(overtake, linger);
      else this.#flush(key, lane);
    });
  }

  #flush(key: string, lane: Lane<Input, Result>): void {
    const { parts } = lane;
    if (parts.length === 0) return;
    clearTimeout(lane.timer);
    lane.parts = [];
    lane.items = lane.size = 0;
    void this.#fly(key, lane, parts);
  }

  /** Never fails: the parts get the error. */
  async #fly(key: string, lane: Lane<Input, Result>, parts: Part<Input, Result>[]): Promise<void> {
    lane.flying++;
    try {
      await lane.send(parts);
    } catch (error) {
      for (const part of parts) part.reject(error);
    }
    await Promise.resolve(); // the callers get their results, and may call again
    lane.flying--;
    this.#flush(key, lane);
    if (lane.flying === 0) this.#close(key, lane);
  }

  #close(key: string, lane: Lane<Input, Result>): void {
    if (this.#lanes.get(key) === lane) this.#lanes.delete(key);
  }
}

const signalIds = new WeakMap<AbortSignal, number>();
let signalCount = 0;

/** Returns a part of a key. Only calls that end together share a request: they have one signal, and nearly one deadline. */
export function boundsKey({ signal, timeout }: Bounded): string {
  if (!signal && timeout === undefined) return "";
  return ` ${signalKey(signal)} ${timeout === undefined ? "" : `${timeout} ${Math.floor((performance.now() * 20) / timeout)}`}`;
}

/** Returns from when the time of a request counts. The client's timeout counts from the first attempt, and a call's own from the call. */
export function beginOf(parts: { began: number }[], { timeout }: Bounded): number | undefined {
  return timeout === undefined ? undefined : parts[0]?.began;
}

function signalKey(signal?: AbortSignal): number {
  if (!signal) return 0;
  if (!signalIds.has(signal)) signalIds.set(signal, ++signalCount);
  return signalIds.get(signal) ?? 0;
}
