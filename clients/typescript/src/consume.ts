import type { Delivery } from "./durable.js";
import { NotDoneError, PerdureError } from "./errors.js";
import { sleep } from "./transport.js";

/** One request receives or extends at most so many messages. */
const maxWorkers = 1000;
/** A dead letter keeps no more of a reason. */
const maxReason = 1024;

/** `lost` aborts if consume could not extend the lease. A handler that blocks the event loop also blocks the extension. */
export type Handler = (delivery: Delivery, lost: AbortSignal) => unknown;

export interface ConsumeOptions {
  /** How many handlers run at once: 1 by default. */
  workers?: number;
  /** By default the durable's ack_timeout, or else 30,000. */
  lease?: number;
  /** How long each receive waits: 2,000 by default. A stop lets the last one end, so that it loses no message. */
  wait?: number;
  /** Stops consuming. */
  signal?: AbortSignal;
  /** Gets the failures that do not end the call. The default is console.error. */
  onError?: (error: unknown, delivery?: Delivery) => void;
}

/** The calls of a durable that consume needs. */
interface Source {
  receive(max: number): Promise<Delivery[]>;
  extend(deliveries: Delivery[], timeout: number): Promise<string[]>;
  release(deliveries: Delivery[]): Promise<unknown>;
}

/** The message of a busy worker. */
interface Job {
  delivery: Delivery;
  lost: AbortController;
  expires: number;
}

function reasonOf(error: unknown): string | undefined {
  try {
    return String(error).slice(0, maxReason);
  } catch {
    return undefined; // a handler can throw a value that has no text
  }
}

export async function consume(handler: Handler, options: ConsumeOptions & { wait: number }, source: Source): Promise<void> {
  const { workers = 1, wait, signal } = options;
  if (!(Number.isInteger(workers) && workers >= 1 && workers <= maxWorkers && wait > 0)) {
    throw new RangeError(`give 1 to ${maxWorkers} workers, and a wait above 0`);
  }
  const jobs = new Set<Job>();
  const done = new AbortController();
  let granted = 0; // the lease of the last message
  let keeper: Promise<void> | undefined;
  let freed: (() => void) | undefined;
  const oneFree = () => new Promise<void>((resolve) => (freed = resolve));
  const stopped = () => signal?.aborted;

  function report(error: unknown, delivery?: Delivery): void {
    try {
      if (options.onError) options.onError(error, delivery);
      else console.error(delivery ? `perdure: message ${delivery.id}:` : "perdure:", error);
    } catch (failure) {
      console.error("perdure: onError has failed:", failure);
    }
  }

  async function work(job: Job): Promise<void> {
    const { delivery } = job;
    // A handler that has seen the loss may have left its work unfinished.
    let settle = () => (job.lost.signal.aborted ? delivery.release() : delivery.ack());
    try {
      await handler(delivery, job.lost.signal);
    } catch (error) {
      report(error, delivery);
      settle = () => delivery.nack(Math.min(100 * 2 ** delivery.failedDeliveries, 30_000), reasonOf(error));
    }
    try {
      if (!delivery.settled) await settle();
    } catch (error) {
      report(error, delivery);
    }
    jobs.delete(job);
    freed?.();
  }

  async function receive(): Promise<void> {
    const deliveries = await source.receive(workers - jobs.size);
    if (stopped()) {
      await source.release(deliveries);
      return;
    }
    for (const delivery of deliveries) {
      granted = delivery.lease;
      const job = { delivery, lost: new AbortController(), expires: performance.now() + granted };
      jobs.add(job);
      keeper ??= keepLeases();
      void work(job);
    }
  }

  async function keepLeases(): Promise<void> {
    for (;;) {
      await sleep(granted / 3, done.signal);
      if (done.signal.aborted) return;
      const held = [...jobs].filter((job) => !job.delivery.settled);
      const began = performance.now();
      // The short timeout leaves time to ask another server before the leases end.
      const results = await source.extend(held.map((job) => job.delivery), Math.max((granted * 2) / 3, 3000)).catch(report);
      held.forEach((job, i) => {
        const result = results?.[i];
        if (result === "OK") {
          job.expires = began + job.delivery.lease;
        } else if (!job.delivery.settled && (result || performance.now() >= job.expires)) {
          job.lost.abort(new NotDoneError(result ?? "TIMEOUT", `the lease of message ${job.delivery.id} has ended; stop working on it`));
        }
      });
    }
  }

  try {
    while (!stopped()) {
      try {
        await (jobs.size < workers ? receive() : oneFree());
      } catch (error) {
        if (!(error instanceof PerdureError && error.retryable)) throw error;
        report(error);
      }
    }
  } finally {
    while (jobs.size > 0) await oneFree();
    done.abort();
    await keeper;
  }
}
