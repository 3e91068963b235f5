// Bounds the calls in flight. Each of them needs a connection, and so a file of the process.

/** A count of places, and a queue of those who want one. */
class Gate {
  readonly #queue = new Set<() => void>();
  #taken = 0;

  constructor(private readonly size: number) {}

  get unused(): boolean {
    return this.#taken === 0;
  }

  tryEnter(): boolean {
    if (this.#taken === this.size) return false;
    this.#taken++;
    return true;
  }

  /** Returns false if the signal aborts first. */
  enter(signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return Promise.resolve(false);
    if (this.tryEnter()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const admit = () => {
        resolve(true);
      };
      this.#queue.add(admit);
      signal.addEventListener("abort", () => {
        if (this.#queue.delete(admit)) resolve(false);
      });
    });
  }

  leave(): void {
    const [next] = this.#queue;
    if (!next) {
      this.#taken--;
      return;
    }
    this.#queue.delete(next);
    next();
  }
}

/** The calls of one path get half of the places. So a full store does not stop the calls to another one. */
export class Places {
  readonly #all: Gate;
  readonly #paths = new Map<string, Gate>();
  /** When a call has last succeeded. */
  moved = -Infinity;

  constructor(private readonly size: number) {
    this.#all = new Gate(size);
  }

  /** Takes a place if one is free. */
  tryTake(path: string): boolean {
    const share = this.#share(path);
    if (!share.tryEnter()) return false;
    return this.#all.tryEnter() || this.#leaveShare(path);
  }

  /** Waits for a place. Returns false if the signal aborts first. */
  async take(path: string, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted || !(await this.#share(path).enter(signal))) return false;
    return (await this.#all.enter(signal)) || this.#leaveShare(path);
  }

  give(path: string): void {
    this.#all.leave();
    this.#leaveShare(path);
  }

  #share(path: string): Gate {
    const share = this.#paths.get(path) ?? new Gate(this.size / 2);
    this.#paths.set(path, share);
    return share;
  }

  #leaveShare(path: string): false {
    const share = this.#share(path);
    share.leave();
    if (share.unused) this.#paths.delete(path);
    return false;
  }
}
