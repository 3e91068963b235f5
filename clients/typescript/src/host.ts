// What the package needs to know of the program in which it runs.

const host = globalThis as { process?: { versions?: { node?: string }; argv?: string[] }; setImmediate?: (run: () => void) => unknown };

/** False in a browser. */
export const onNode = host.process?.versions?.node !== undefined;

/** Returns the name of the program's file, or an empty text. */
export function programName(): string {
  return /[^/\\]*$/.exec(host.process?.argv?.[1] ?? "")?.[0].slice(0, 100) ?? "";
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
