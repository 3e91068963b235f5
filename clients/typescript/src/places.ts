// Bounds the calls in flight, without letting one store take the places of the others. Each call needs a connection, and so a file of the process.

/** What a client knows of the store of a call. Calls that share more traits more likely share a store. */
export interface Target {
  traits: string[];
  /** Steps that stay free. Countless unlike subjects may lead to one store, so they leave one. */
  least: number;
}

/** Returns the target of a subject or a transaction, which names no single endpoint. */
export function unnamed(kind: string, words: string[]): Target {
  return { traits: [kind, ...words.map((word, i) => `${kind} ${words.length} ${i} ${word}`)], least: 1 };
}

export function targetOf(path: string): Target {
  const [kind = "", name = "", route = ""] = path.slice(path.startsWith("/v1/~/") ? "/v1/~/".length : "/v1/".length).split("/", 3);
  if (kind !== "endpoints") return unnamed(kind, name.split("."));
  // The workers of a full store still need its maps and replies, so each route counts by itself.
  const trait = `${name}/${route === "publishes" ? "messages" : route}`;
  return { traits: route === "durables" ? [trait, path] : [trait], least: 0 };
}

/** Each doubling of a target's calls must leave one more step of places free. So newcomers find a place. */
export class Places {
  /** By trait. */
  readonly #taken = new Map<string, number>();
  readonly #queues = new Map<string, Map<() => void, Target>>();
  /** When a call has last succeeded. */
  moved = -Infinity;

  constructor(
    private free: number,
    private readonly step: number,
  ) {}

  /** Takes a place if the target may have one more. */
  tryTake({ traits, least }: Target): boolean {
    let steps = 0;
    for (const trait of traits) steps += 32 - Math.clz32(this.#taken.get(trait) ?? 0);
    if (this.free <= this.step * Math.max(steps / traits.length, least)) return false;
    this.free--;
    for (const trait of traits) this.#taken.set(trait, (this.#taken.get(trait) ?? 0) + 1);
    return true;
  }

  /** Waits for a place, after tryTake has failed. Returns false if the signal aborts first. */
  take(target: Target, signal: AbortSignal): Promise<boolean> {
    if (signal.aborted) return Promise.resolve(false);
    // Those who wait for the same calls share a queue. So a burst to many subjects needs few queues.
    const name = [target.least, target.traits.length, ...target.traits.filter((trait) => this.#taken.has(trait))].join("\n");
    const queue = this.#queues.get(name) ?? new Map<() => void, Target>();
    this.#queues.set(name, queue);
    return new Promise((resolve) => {
      const admit = () => {
        resolve(true);
      };
      queue.set(admit, target);
      signal.addEventListener("abort", () => {
        if (!queue.delete(admit)) return;
        if (queue.size === 0) this.#queues.delete(name);
        resolve(false);
      });
    });
  }

  give({ traits }: Target): void {
    this.free++;
    for (const trait of traits) {
      const count = (this.#taken.get(trait) ?? 0) - 1;
      if (count > 0) this.#taken.set(trait, count);
      else this.#taken.delete(trait);
    }
    if (this.#queues.size > 0) this.#admit();
  }

  #admit(): void {
    for (const [name, queue] of [...this.#queues]) {
      const waiting = queue.size;
      for (const [admit, target] of queue) {
        if (!this.tryTake(target)) break;
        queue.delete(admit);
        admit();
      }
      if (queue.size === waiting) continue;
      this.#queues.delete(name); // the other queues come first next time
      if (queue.size > 0) this.#queues.set(name, queue);
    }
  }
}
