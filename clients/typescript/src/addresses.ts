// One name can have the addresses of several servers. Node.js leaves the first address only if it cannot connect, but the kernel
// also accepts connections for a server that stands still. So after a failure, the client chooses the next address itself.
// The request keeps its name in the header Host, and the dispatcher checks the certificate against that name.

import { type Dispatcher, resolvingAgent } from "./direct.js";
import { resolver } from "./host.js";

/** The client asks for the addresses again after this time, because a server may have given its address up. */
const maxAge = 5000;

/** Chooses among the addresses of one URL. */
export class Addresses {
  /** Counts the changes of the address. At 0, and once in each round, Node.js chooses. */
  turn = 0;
  readonly #url: URL;
  #known = Promise.resolve<string[]>([]);
  #asked = -Infinity;

  constructor(url: URL) {
    this.#url = url;
  }

  /** Leaves the address of a turn. Concurrent calls that fail there leave it only once. */
  leave(turn: number): void {
    if (turn === this.turn && !/^([\d.]+|\[.*)$/.test(this.#url.hostname)) this.turn++;
  }

  /** Returns a dispatcher for the present address, or undefined if the global one is to choose. */
  dispatcher(): Dispatcher | undefined {
    const { turn } = this;
    const agent = turn === 0 ? undefined : resolvingAgent();
    if (!agent) return undefined;
    const dispatch: Dispatcher["dispatch"] = (request, handler) =>
      this.#origin(turn)
        .then((origin) => agent.dispatch({ ...request, origin, headers: { ...request.headers, host: this.#url.host } }, handler))
        .catch((error: unknown) => {
          handler.onError(error);
        });
    return { dispatch };
  }

  async #origin(turn: number): Promise<string> {
    if (performance.now() - this.#asked > maxAge) {
      this.#asked = performance.now();
      this.#known = this.#resolve(this.#known);
    }
    const known = await this.#known;
    const place = turn % (known.length + 1);
    const url = new URL(this.#url);
    // Node.js has probably chosen the first address, so that one comes last.
    if (place > 0) url.hostname = known[place % known.length] ?? url.hostname;
    return url.origin;
  }

  /** Returns the addresses of one family, if that has several. Those that were known keep their order, although DNS rotates them. */
  async #resolve(earlier: Promise<string[]>): Promise<string[]> {
    const answer = resolver()?.lookup(this.#url.hostname, { all: true });
    const found = (await answer?.catch(() => undefined)) ?? []; // the request then reports the error
    const families = [4, 6].map((family) => found.filter((a) => a.family === family).map((a) => (family === 6 ? `[${a.address}]` : a.address)));
    const present = families.find((list) => new Set(list).size > 1) ?? [];
    return [...new Set([...(await earlier), ...present])].filter((address) => present.includes(address));
  }
}
