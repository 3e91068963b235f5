// What the package needs to know of the program in which it runs.

interface Resolver {
  lookup(name: string, options: { all: true }): Promise<{ address: string; family: number }[]>;
}

interface Process {
  versions?: { node?: string };
  argv?: string[];
  env?: Record<string, string | undefined>;
  getBuiltinModule?(name: "node:dns/promises"): Resolver | undefined;
}

interface Globals {
  process?: Process;
  navigator?: { userAgent?: string };
  Deno?: { createHttpClient?(options: object): { close(): void } };
  setImmediate?: (run: () => void) => unknown;
}

const host = globalThis as Globals;

/** True on Node.js, and on the runtimes that imitate it. False in a browser. */
export const likeNode = host.process?.versions?.node !== undefined;

/** True on the runtime of Cloudflare Workers. */
export const onWorkerd = host.navigator?.userAgent === "Cloudflare-Workers";

/** True only on Node.js itself. */
export const onNode = likeNode && !onWorkerd && !/^(Bun|Deno)\//.test(host.navigator?.userAgent ?? "");

/** Returns an empty pool of connections for the fetch of Deno, or undefined on other hosts. The caller closes it. */
export function newDenoPool(): { close(): void } | undefined {
  return host.Deno?.createHttpClient?.({});
}

/** Returns the name of the program's file, or an empty text. */
export function programName(): string {
  return /[^/\\]*$/.exec(host.process?.argv?.[1] ?? "")?.[0].slice(0, 100) ?? "";
}

/** Returns the resolver of Node.js, from 20.16 on. An import would break bundles for browsers. */
export function resolver(): Resolver | undefined {
  return host.process?.getBuiltinModule?.("node:dns/promises");
}

/** Returns the name of the variable that gives a proxy for a URL, if one does. Its value may have a password. */
export function proxyVariable(url: string): string | undefined {
  const { protocol, hostname } = new URL(url);
  const env = host.process?.env ?? {};
  const exempt = (env.no_proxy ?? env.NO_PROXY ?? "").split(/[\s,]+/).map((entry) => entry.replace(/^\*?\.|:\d+$/g, ""));
  if (isLoopback(hostname) || exempt.some((entry) => entry === "*" || `.${hostname}`.endsWith(`.${entry}`))) return undefined;
  const name = protocol.replace(":", "_proxy");
  return [name, name.toUpperCase()].find((variable) => env[variable]);
}

/** Reports whether a variable of the environment says yes. */
export function isTrue(variable: string): boolean {
  return /^(true|t|1)$/i.test(host.process?.env?.[variable]?.trim() ?? "");
}

export function isLoopback(hostname: string): boolean {
  return /^(localhost|127\.[\d.]+|\[::1])$/.test(hostname);
}

/** Calls a function once the event loop has read what has arrived. */
export function nextTurn(run: () => void): void {
  (host.setImmediate ?? setTimeout)(run);
}

let id: string | undefined;

/** Tells this process from others with the same name. Some hosts give no random numbers while they load a module. */
export function instance(): string {
  return (id ??= Array.from(crypto.getRandomValues(new Uint8Array(8)), (byte) => byte.toString(16).padStart(2, "0")).join(""));
}
