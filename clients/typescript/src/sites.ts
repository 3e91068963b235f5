// Follows the promotion of a standby site. The old site may still answer, or may swallow requests.

import type { Answer } from "./direct.js";

/** Has the number of the newest promotion that its sender knows. Only realms with sites send it. */
export const promotionHeader = "perdure-promotion";

/** A client in use asks all servers for their numbers this often. */
const surveyEvery = 2000;
const surveyTimeout = 1000;

export interface Follower {
  abort(reason: unknown): void;
}

export class Sites {
  highest = 0;
  readonly #said: number[];
  readonly #attempts = new Map<Follower, number>(); // with their servers
  #sited: boolean | undefined; // not known before the first answer
  #surveyed = -Infinity;

  constructor(
    servers: number,
    private readonly ask: (server: number, signal: AbortSignal) => Promise<Response>,
  ) {
    this.#said = Array<number>(servers).fill(0);
  }

  /** Returns the first server from this one on that has the highest number. */
  choose(first: number): number {
    const ahead = this.#said.indexOf(this.highest, first);
    const found = ahead >= 0 ? ahead : this.#said.indexOf(this.highest);
    return found >= 0 ? found : first;
  }

  note(server: number, response: Answer): void {
    const text = response.headers.get(promotionHeader) ?? "";
    const sited = /^\d{1,9}$/.test(text);
    if (sited || response.ok) this.#sited ||= sited;
    this.#said[server] = sited ? Number(text) : 0;
    this.highest = Math.max(this.highest, this.#said[server]);
  }

  /** Aborts an attempt if its server turns out to lack a promotion. The caller calls the result when the attempt has ended. */
  watch(server: number, attempt: Follower): (() => void) | undefined {
    if (this.#said.length < 2 || this.#sited === false) return undefined;
    this.#attempts.set(attempt, server);
    if (this.#sited) void this.#survey();
    const timer = setInterval(() => void this.#survey(), surveyEvery);
    return () => {
      clearInterval(timer);
      this.#attempts.delete(attempt);
    };
  }

  async #survey(): Promise<void> {
    if (this.#sited === false || performance.now() - this.#surveyed < 0.9 * surveyEvery) return;
    this.#surveyed = performance.now();
    const signal = AbortSignal.timeout(surveyTimeout);
    await Promise.allSettled(
      this.#said.map(async (_, server) => {
        this.note(server, await this.ask(server, signal));
      }),
    );
    for (const [attempt, server] of this.#attempts) {
      if (this.choose(server) !== server) attempt.abort(new Error("another site was promoted"));
    }
  }
}
