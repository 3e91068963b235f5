// Writes names into paths, so that no proxy can turn them into others.

/** Proxies decode these characters, and then they or the next one take them for a part of the URL. */
const syntax = /[/\\%?#;]|[^ -~\u0080-\uffff]/;

/** Returns a path below an endpoint. */
export function path(...names: string[]): string {
  return route("endpoints", ...names);
}

/** Returns a path of the API. URLs cannot carry . and .., so a _ protects those. */
export function route(...names: string[]): string {
  const parts = names.map((name) => (/^_*\.{1,2}$/.test(name) ? "_" : "") + encodeURIComponent(name));
  // A key is the rest of its path, so it stays the same if a proxy decodes the slashes between ordinary parts.
  const ofKey = names[2] === "maps" && names[4] === "keys" ? (names[5]?.split("/") ?? []) : [];
  const judged = ofKey.length > 1 && !ofKey.includes(".") && !ofKey.includes("..") ? [...names.slice(0, 5), ...ofKey] : names;
  if (judged.every((name) => name !== "" && !syntax.test(name))) return `/v1/${parts.join("/")}`;
  // This form has nothing to decode. A lone ~ stands for an empty name, which the server refuses.
  return `/v1/~/${parts.map((part) => part.replaceAll("~", "%7E").replaceAll("%", "~") || "~").join("/")}`;
}
