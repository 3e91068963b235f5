// Runs handlers for the messages of a durable, keeps their leases, and settles them.

import type { Action, Delivery, SettleOptions } from "./durable.js";
import { isRefusal, NotDoneError, OutcomeUnknownError, PerdureError, report } from "./errors.js";
import { nextTurn, onNode } from "./host.js";
import { maxItems } from "./join.js";
import { type Limit, Share } from "./limit.js";
import { sleep } from "./transport.js";

/** The shortest lease that a request may ask for. A durable's ack_timeout can be shorter. */
export const minLease = 1000;
/** A dead letter keeps no more of a reason. */
const maxReason = 1024;
/** An acknowledgement waits at most so long for a receive that carries it. */
const ackLinger = 20;
/** Handlers that never wait get the event loop for so long. Then timers and answers get a turn. */
const timeSlice = 20;
/** A prefetched message goes back once it has waited for this part of the durable's ack_timeout. */
const waitShare = 0.1;
/** The pause after a failure. */
const pause = 200;
/** An idle consumer that may not keep a place of its limit asks again after this time. */
const poll = 100;

/**
 * `lost` aborts if the lease is lost, or the handler's time is over. A handler that uses this signal may give up by returning, so
 * consume then releases the message. If such a handler finishes its work anyway, it calls `delivery.ack()`.
 */
export type Handler = (delivery: Delivery, lost: AbortSignal) => unknown;

/** Is a `Handler` for several messages. `lost` aborts if one of them is lost. */
export type BatchHandler = (deliveries: Delivery[], lost: AbortSignal) => unknown;

export interface ConsumeOptions {
  /** How many handlers run at once: 1 by default. On a standard durable, they run one after the other. */
  workers?: number;
  /** How many messages wait beyond those of the workers: 0 by default, at most 1,000. */
  prefetch?: number;
  /** Bounds all these messages together. It can change meanwhile, and other consumers can share it. */
  limit?: Limit;
  /** By default the durable's ack_timeout, or else 30,000. If it is longer than ack_timeout, handlers get this time instead. */
  lease?: number;
  /** After this time of a handler, consume aborts its signal and fails the delivery. By default only the durable's ack_timeout does that. */
  maxTime?: number;
  /** How long each receive waits: 2,000 by default. A stop lets the last one end, so that it loses no message. */
  wait?: number;
  /** Stops consuming. */
  signal?: AbortSignal;
  /** Gets the failures that do not end the call. The default is console.error. */
  onError?: (error: unknown, delivery?: Delivery) => void;
}

export interface BatchOptions extends ConsumeOptions {
  /** The most messages of a batch: 100 by default, at most 1,000. A handler never waits for a full batch. */
  size?: number;
}

/** The answer to a receive. */
export interface Taken {
  deliveries: Delivery[];
  /** How much of its time to live each has left. */
  lives: number[];
  /** A result for each acknowledgement of the request. */
  acked: string[];
  ordered: boolean;
  ackTimeout: number;
  /** When the attempt began that got this answer. */
  sent: number;
}

/** The calls of a durable that consume needs. */
export interface Source {
  receive(max: number, wait: number, ack: Delivery[]): Promise<Taken>;
  /** Returns "OK" or an error reason. */
  settle(action: Action, receipt: string, options?: SettleOptions, retryFor?: number): Promise<string>;
  /** Lets a delivery write into these notes. */
  follow(delivery: Delivery, notes: Notes): void;
}

interface Settlement {
  action: Action;
  options?: SettleOptions;
}

/** What the program has done with a delivery. */
export interface Notes {
  /** The end of the lease that the handler has asked for. */
  asked: number;
  /** How the handler has tried to settle the message. */
  intent: Settlement | undefined;
  /** Resolves when the last transaction has ended that acknowledges the message. */
  transaction: Promise<unknown> | undefined;
}

/** A message from its receive until its settlement. Times are those of performance.now. */
interface Job extends Notes {
  delivery: Delivery;
  received: number;
  /** The end of the lease, as far as consume knows. */
  expires: number;
  renewAt: number;
  /** The end of the message's time to live. No handler begins then. */
  livesUntil: number;
  /** When the time of the handler is over, unless it has asked for more. */
  limit: number;
  extending: boolean;
  /** Consume no longer keeps the lease. */
  dropped: boolean;
  /** It has reported that the message is lost. */
  told: boolean;
  /** The time of its handler is over. */
  overdue: boolean;
  /** Consume has failed the delivery for that reason. */
  failed: boolean;
  state: "waiting" | "running" | "finished";
  run: Run | undefined;
}

const usedSignals = new WeakSet<AbortSignal>();
let watchedPrototype: object | undefined;

/** Returns a prototype for signals that notes their use. */
function watched(): object {
  const base = AbortSignal.prototype;
  const noted = (name: keyof AbortSignal): PropertyDescriptor => ({
    get(this: AbortSignal): unknown {
      usedSignals.add(this);
      return Reflect.get(base, name, this);
    },
    set(this: AbortSignal, value: unknown) {
      usedSignals.add(this);
      Reflect.set(base, name, value, this);
    },
  });
  const names = ["aborted", "reason", "throwIfAborted", "addEventListener", "onabort"] as const;
  return Object.create(base, Object.fromEntries(names.map((name) => [name, noted(name)]))) as object;
}

/** One call of a handler. */
class Run {
  readonly #controller: AbortController;
  readonly signal: AbortSignal;
  readonly began = performance.now();
  failure: { reason: string | undefined } | undefined;
  #lost = false;

  /** A signal costs more than the rest of a delivery. So a run takes that of an earlier one, if nothing has touched it. */
  constructor(earlier?: Run) {
    const spare = earlier && !earlier.#lost && !usedSignals.has(earlier.signal) ? earlier : undefined;
    this.#controller = spare ? spare.#controller : new AbortController();
    this.signal = spare?.signal ?? (Object.setPrototypeOf(this.#controller.signal, (watchedPrototype ??= watched())) as AbortSignal);
  }

  lose(why: PerdureError): void {
    this.#lost = true;
    this.#controller.abort(why);
  }

  /** Reports whether a handler that has returned may have left its work undone. Outside Node.js, the host's own functions use a signal unseen. */
  mayHaveGivenUp(takesSignal: boolean): boolean {
    return this.#lost && (usedSignals.has(this.signal) || (takesSignal && !onNode));
  }
}

const deliveryOf = (job: Job) => job.delivery;

function reasonOf(error: unknown): string | undefined {
  try {
    return String(error).slice(0, maxReason);
  } catch {
    return undefined; // a handler can throw a value that has no text
  }
}

function nack({ delivery }: Job, reason: string | undefined): Settlement {
  return { action: "nack", options: { delay: Math.min(100 * 2 ** delivery.failedDeliveries, 30_000), reason } };
}

function checkCount(name: string, value: number, least: number): void {
  if (!(Number.isInteger(value) && value >= least && value <= maxItems)) throw new RangeError(`give ${least} to ${maxItems} as ${name}`);
}

/** Every event only changes the state and calls #wake. #step makes the decisions. */
export class Consumer {
  readonly #handler: BatchHandler;
  readonly #takesSignal: boolean;
  readonly #source: Source;
  readonly #options: Required<Omit<BatchOptions, "limit" | "lease" | "signal" | "onError">> & ConsumeOptions;

  readonly #jobs = new Set<Job>();
  #waiting: Job[] = [];
  #firstExpiry = Infinity; // no waiting message expires before
  #share: Share | undefined; // of the limit
  #running = 0; // handlers
  readonly #overdue = new Set<Run>(); // those of them whose time is over
  #spare: Run | undefined; // no handler needs its signal any more
  readonly #acks: Job[] = []; // they wait for the next receive
  #acksSince = 0;
  #settling = 0; // messages in settle requests
  #failing = 0; // those whose handlers still run

  #receiving: "no" | "briefly" | "waiting" = "no";
  #receiveAt = 0;
  #ordered = false;
  #ackTimeout = Infinity; // or the program's lease, if that is longer
  #warned = false; // of such a lease
  #handlerTime: number | undefined; // a moving average
  #refusal: PerdureError | undefined; // of the last receive
  #extendError: unknown; // joined extensions share it, and it is reported once
  #failure: { error: unknown } | undefined; // it ends the call

  #woken = false;
  #turn = 0; // when the event loop has last had one
  #timer: ReturnType<typeof setTimeout> | undefined;
  #finish: (() => void) | undefined;

  constructor(handler: BatchHandler, takesSignal: boolean, options: BatchOptions, source: Source) {
    const { workers = 1, prefetch = 0, size = 1, wait = 2000, maxTime = Infinity, limit, lease, signal, onError } = options;
    checkCount("workers", workers, 1);
    checkCount("prefetch", prefetch, 0);
    checkCount("size", size, 1);
    if (!(wait > 0 && maxTime > 0)) throw new RangeError("give a wait and a maxTime above 0");
    this.#handler = handler;
    this.#takesSignal = takesSignal;
    this.#source = source;
    this.#options = { workers, prefetch, size, wait, maxTime, limit, lease, signal, onError };
  }

  async run(): Promise<void> {
    const { limit, signal } = this.#options;
    // A listener runs in the context of whoever aborts. The promise leads back to that of this call, which may have another login.
    let aborted = (): void => undefined;
    void new Promise<void>((resolve) => (aborted = resolve)).then(this.#wake);
    signal?.addEventListener("abort", aborted);
    // The same holds for whoever changes the limit or frees a place.
    let changed = (): void => undefined;
    const follow = (): void => void new Promise<void>((resolve) => (changed = resolve)).then(follow).then(this.#wake);
    const wake = (): void => {
      changed();
    };
    follow();
    this.#share = limit && new Share(limit, () => this.#jobs.size, wake);
    await new Promise<void>((resolve) => {
      this.#finish = resolve;
      this.#step();
    });
    signal?.removeEventListener("abort", aborted);
    this.#share?.leave();
    if (this.#failure) throw this.#failure.error;
  }

  get #stopped(): boolean {
    return this.#failure !== undefined || this.#options.signal?.aborted === true;
  }

  /** No handler begins. */
  get #halted(): boolean {
    return this.#stopped || (this.#share?.free ?? 0) < 0;
  }

  get #workers(): number {
    return this.#ordered ? 1 : this.#options.workers;
  }

  readonly #wake = (): void => {
    if (this.#woken) return;
    this.#woken = true;
    nextTurn(() => {
      this.#woken = false;
      this.#step();
    });
  };

  #step(): void {
    clearTimeout(this.#timer);
    this.#turn = performance.now();
    this.#giveBack(this.#turn);
    this.#beginHandlers();
    const now = performance.now();
    let due = Math.min(this.#giveBack(now), this.#keepLeases(now));
    if (this.#receiving === "no") {
      const pauses = now < this.#receiveAt && !this.#stopped;
      if (pauses) due = Math.min(due, this.#receiveAt);
      const wanted = pauses || this.#stopped ? 0 : this.#room();
      const room = this.#share?.ask(wanted) ?? wanted;
      if (room > 0) void this.#receive(room);
    }
    this.#share?.offer();
    if (this.#acks.length > 0) {
      if (this.#stopped || this.#receiving === "waiting" || this.#share?.inLine || now >= this.#acksSince + ackLinger) {
        for (const job of this.#acks.splice(0)) void this.#settle(job, { action: "ack" });
      } else {
        due = Math.min(due, this.#acksSince + ackLinger);
      }
    }
    if (this.#stopped && this.#jobs.size + this.#failing === 0 && this.#receiving === "no") this.#finish?.();
    else if (due < Infinity) this.#timer = setTimeout(this.#wake, Math.min(Math.ceil(due - now), 60_000));
  }

  #report(error: unknown, delivery?: Delivery): void {
    report(this.#options.onError, error, delivery);
  }

  // Receiving

  /** Returns how many messages the next receive asks for, or 0 if it is not yet worth a request. */
  #room(): number {
    const { size } = this.#options;
    // A standard durable delivers nothing while one of its messages is leased.
    if (this.#ordered && this.#running + this.#waiting.length + this.#settling > 0) return 0;
    const workers = this.#workers - this.#overdue.size;
    let prefetch = workers > 0 ? this.#options.prefetch : 0;
    if (this.#ackTimeout < Infinity) {
      const rounds = (this.#ackTimeout * waitShare) / 2 / Math.max(this.#handlerTime ?? Infinity, 0.001);
      prefetch = Math.min(prefetch, Math.floor(rounds * workers) * size);
    }
    const room = (this.#workers - this.#running) * size + prefetch - this.#waiting.length - this.#settling;
    return room >= prefetch / 2 || this.#waiting.length === 0 ? Math.min(room, maxItems) : 0;
  }

  async #receive(max: number): Promise<void> {
    const acks = this.#acks.splice(0, maxItems);
    // The results of acknowledgements come only with the answer, so such a receive does not wait.
    const wait = acks.length > 0 || this.#refusal ? 0 : (this.#share?.patience(this.#options.wait) ?? this.#options.wait);
    this.#receiving = wait > 0 ? "waiting" : "briefly";
    try {
      const taken = await this.#source.receive(max, wait, acks.map(deliveryOf));
      this.#refusal = undefined;
      acks.forEach((job, i) => {
        this.#settled(job, "ack", taken.acked[i] ?? "OUTCOME_UNKNOWN");
      });
      if (this.#share?.answered(taken.deliveries.length === 0)) this.#receiveAt = performance.now() + poll;
      if (taken.deliveries.length > 0) this.#accept(taken, wait);
    } catch (error) {
      this.#share?.answered(true);
      for (const job of acks) void this.#settle(job, { action: "ack" });
      this.#receiveFailed(error);
    }
    this.#receiving = "no";
    this.#wake();
  }

  #receiveFailed(error: unknown): void {
    const earlier = this.#refusal;
    this.#refusal = isRefusal(error) ? error : undefined;
    this.#receiveAt = performance.now() + (this.#refusal ? 0 : pause * (1 + 4 * Math.random()));
    // A waiting request is refused when its token expires. Only a new request shows whether a refusal lasts.
    if (!(error instanceof PerdureError) || (this.#refusal && earlier)) this.#failure ??= { error };
    else if (!this.#refusal) this.#report(error);
  }

  #accept({ deliveries, lives, ordered, ackTimeout, sent }: Taken, wait: number): void {
    this.#ordered = ordered;
    const { lease: given = 0 } = this.#options;
    this.#ackTimeout = Math.max(ackTimeout, given);
    if (given > ackTimeout && !this.#warned) {
      this.#warned = true;
      console.warn(`perdure: the lease of ${given} ms is longer than the durable's ack_timeout of ${ackTimeout} ms; handlers get the longer time`);
    }
    const received = performance.now();
    for (const [i, delivery] of deliveries.entries()) {
      // The answer may have lain unread while a handler blocked the event loop. Then only an extension shows that the lease lasts.
      const lease = received - sent - wait > Math.max(delivery.lease, minLease) ? 0 : delivery.lease;
      const job: Job = {
        delivery,
        received,
        expires: received + lease,
        renewAt: received + lease / 3,
        livesUntil: received + (lives[i] ?? Infinity),
        limit: received + this.#ackTimeout,
        asked: 0,
        extending: false,
        dropped: false,
        told: false,
        overdue: false,
        failed: false,
        state: "waiting",
        run: undefined,
        intent: undefined,
        transaction: undefined,
      };
      this.#source.follow(delivery, job);
      this.#jobs.add(job);
      this.#waiting.push(job);
      this.#firstExpiry = Math.min(this.#firstExpiry, job.livesUntil);
    }
  }

  /** Releases the waiting messages that no handler will begin in time. Returns when it must look again. */
  #giveBack(now: number): number {
    if (now >= this.#firstExpiry) this.#releaseExpired(now);
    const patience = this.#halted || this.#overdue.size >= this.#workers ? 0 : Math.max(this.#ackTimeout * waitShare, timeSlice);
    for (let job; (job = this.#waiting[0]); this.#waiting.shift()) {
      if (now < job.received + patience) return Math.min(job.received + patience, this.#firstExpiry);
      void this.#settle(job, { action: "release" });
    }
    return Infinity;
  }

  /** A durable may wait for the holder of an expired message before it deletes it, or makes it a dead letter. */
  #releaseExpired(now: number): void {
    for (const job of this.#waiting) if (now >= job.livesUntil) void this.#settle(job, { action: "release" });
    this.#waiting = this.#waiting.filter((job) => now < job.livesUntil);
    this.#firstExpiry = this.#waiting.reduce((first, job) => Math.min(first, job.livesUntil), Infinity);
  }

  // Handlers

  #beginHandlers(): void {
    for (let batch; this.#running < this.#workers && (batch = this.#nextBatch()); ) void this.#work(batch);
  }

  #nextBatch(): Job[] | undefined {
    if (this.#halted) return undefined;
    const now = performance.now();
    if (now >= this.#firstExpiry) this.#releaseExpired(now);
    if (this.#waiting.length > 0 && now - this.#turn > timeSlice) {
      this.#wake();
      return undefined;
    }
    let count = 0;
    for (const job of this.#waiting) {
      if (count === this.#options.size || now >= job.expires) break; // #keepLeases finds out whether the lease lasts
      // A message that has failed before runs alone, so that it takes no others to the dead letters.
      const alone = job.delivery.failedDeliveries > 0;
      if (!alone || count === 0) count++;
      if (alone) break;
    }
    return count > 0 ? this.#waiting.splice(0, count) : undefined;
  }

  /** Is one worker, for as long as messages wait. */
  async #work(first: Job[]): Promise<void> {
    this.#running++;
    for (let batch: Job[] | undefined = first; batch; batch = this.#running <= this.#workers ? this.#nextBatch() : undefined) {
      const run = this.#begin(batch);
      try {
        await this.#handler(batch.map(deliveryOf), run.signal);
      } catch (error) {
        this.#report(error, batch[0]?.delivery);
        run.failure = { reason: reasonOf(error) };
      }
      this.#end(batch, run);
    }
    this.#running--;
  }

  #begin(batch: Job[]): Run {
    const run = new Run(this.#spare);
    this.#spare = undefined;
    for (const job of batch) {
      job.state = "running";
      job.run = run;
      job.limit = Math.min(job.limit, run.began + this.#options.maxTime);
    }
    this.#wake(); // for the new limits, and the room
    return run;
  }

  #end(batch: Job[], run: Run): void {
    const now = performance.now();
    const { failure } = run;
    const took = now - run.began;
    this.#handlerTime = 0.75 * (this.#handlerTime ?? took) + 0.25 * took;
    this.#overdue.delete(run);
    if (!this.#takesSignal) this.#spare = run;
    const gaveUp = run.mayHaveGivenUp(this.#takesSignal);
    for (const job of batch) {
      job.state = "finished";
      if (job.delivery.settled || (job.failed && !job.intent && (failure || gaveUp))) this.#jobs.delete(job);
      else if (job.intent) void this.#settle(job, job.intent);
      else if (failure) void this.#settle(job, nack(job, failure.reason));
      else if (gaveUp) void this.#settle(job, { action: "release" });
      else if (this.#acks.push(job) === 1) this.#acksSince = now;
    }
    this.#wake();
  }

  // Settling

  /** Outlasts a passing failure of any length, until consume stops. */
  async #settle(job: Job, { action, options }: Settlement): Promise<void> {
    job.state = "finished";
    job.dropped ||= action !== "ack"; // only finished work is worth a longer lease
    this.#settling++;
    for (let refused = false; ; ) {
      try {
        this.#settled(job, action, await this.#source.settle(action, job.delivery.receipt, options));
        break;
      } catch (error) {
        this.#report(error, job.delivery);
        if (this.#stopped || !(error instanceof PerdureError) || (refused && isRefusal(error))) break;
        refused = isRefusal(error);
        await sleep(pause, this.#options.signal);
      }
    }
    this.#jobs.delete(job);
    this.#settling--;
    this.#wake();
  }

  #settled(job: Job, action: Action, result: string): void {
    this.#jobs.delete(job);
    job.delivery.settled ||= result === "OK";
    // A release has nothing to give back if another delivery has the message.
    if (result !== "OK" && action !== "release") this.#report(settleError(action, job.delivery, result), job.delivery);
  }

  // Leases

  /** Extends the leases that are due, and tells the handlers whose time is over. Returns when it must look again. */
  #keepLeases(now: number): number {
    let due = Infinity;
    for (const job of this.#jobs) {
      const limit = Math.max(job.limit, job.asked);
      if (job.state === "running" && !job.overdue) {
        if (now >= limit) void this.#timeOut(job);
        due = Math.min(due, Math.max(limit, now)); // also for the messages that wait behind it
      }
      if (job.dropped || job.delivery.settled) continue;
      // Leases stay whole up to the limit. A server sees a crash only in the silent second half of a lease.
      if (job.extending || now >= limit) continue;
      if (now >= job.renewAt) void this.#extend(job, now);
      else due = Math.min(due, job.renewAt);
    }
    return due;
  }

  /** Fails a delivery whose handler still runs. If that finishes after all, its acknowledgement may still be in time. */
  async #timeOut(job: Job): Promise<void> {
    const held = !(job.dropped || job.intent || job.delivery.settled);
    job.dropped = job.overdue = true;
    if (job.run) this.#overdue.add(job.run);
    if (!held) return;
    const { action, options } = nack(job, "the handler has taken too long");
    job.failed = true;
    this.#tell(job, "TIMEOUT", `the handler of message ${job.delivery.id} has taken too long; stop working on it`);
    this.#failing++;
    try {
      await this.#source.settle(action, job.delivery.receipt, options);
    } catch (error) {
      this.#report(error, job.delivery); // the lease ends by itself
    }
    this.#failing--;
    this.#wake();
  }

  async #extend(job: Job, now: number): Promise<void> {
    const { delivery } = job;
    const lease = Math.ceil(Math.max(delivery.lease, job.asked - now, minLease));
    job.extending = true;
    try {
      // The short time leaves some to ask another server before the lease ends.
      const result = await this.#source.settle("extend", delivery.receipt, { lease }, Math.max((delivery.lease * 2) / 3, 3000));
      if (result === "OK") {
        // Counted from the answer, a slow extension still lets a waiting message begin.
        job.expires = (job.state === "waiting" ? performance.now() : now) + lease;
        job.renewAt = now + delivery.lease / 3;
      } else {
        job.dropped = true;
        await job.transaction;
        this.#tell(job, result, `the lease of message ${delivery.id} has ended; stop working on it`);
        if (job.state === "waiting") {
          this.#waiting = this.#waiting.filter((other) => other !== job);
          this.#jobs.delete(job);
        }
      }
    } catch (error) {
      if (error !== this.#extendError) this.#report((this.#extendError = error));
      const failed = performance.now();
      job.renewAt = failed + Math.min(delivery.lease / 3, 1000);
      // During a suspension, leases stand still.
      if (job.state === "running" && failed >= Math.max(job.expires, job.asked) && !isSuspension(error)) {
        // Only the server knows. The extensions go on, and the message is still acknowledged if its handler finishes.
        this.#tell(job, "TIMEOUT", `the lease of message ${delivery.id} may have ended; stop working on it`);
      }
    }
    job.extending = false;
    this.#wake();
  }

  /** Tells the handler and the program that a message is lost. The result of a settlement says that by itself. */
  #tell(job: Job, reason: string, text: string): void {
    if (job.told || job.state === "finished" || job.intent || job.delivery.settled) return;
    job.told = true;
    const error = new NotDoneError(reason, text);
    job.run?.lose(error);
    this.#report(error, job.delivery);
  }
}

function isSuspension(error: unknown): boolean {
  return error instanceof PerdureError && (error.reason === "SUSPENDED" || isSuspension(error.cause));
}

/** Returns the error for a result other than "OK". */
export function settleError(action: Action, { id }: Delivery, result: string): PerdureError {
  if (result === "OUTCOME_UNKNOWN") return new OutcomeUnknownError(`${action} of message ${id} may have failed; expect it again`, false);
  return new NotDoneError(result, `${action} of message ${id} was refused; stop working on it`);
}
