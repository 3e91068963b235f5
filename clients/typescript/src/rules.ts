// The rules of a dynamic durable, and their JSON. Only the server judges them.

import { duration, parseDuration } from "./message.js";

/** The rules of one durable. They are the keys of the realm definition in camel case. Times are in milliseconds. */
export interface Rules {
  /** Gives a message up after so many failures. It needs `deadLetter` or `discardFailed`. */
  maxDeliveries?: number;
  /** Waits before the second, third and later deliveries. */
  backoff?: readonly number[];
  ackTimeout?: number;
  /** A store that the template allows. */
  deadLetter?: string;
  discardFailed?: boolean;
  /** 2 to 256 levels of a shared durable. */
  priorities?: number;
  /** The field that has the level of a message: "priority" by default. */
  priority?: string;
  key?: string;
  keyOrder?: boolean;
  messageTtl?: number;
  /** Deletes the durable after it was unused for so long. */
  durableTtl?: number;
  messageLimit?: number;
  /** Bytes, or a text such as "64MiB". */
  byteLimit?: number | string;
  discard?: "oldest" | "newest" | "refuse";
  deadLetterExpired?: boolean;
  deadLetterDiscarded?: boolean;
  spareHeld?: boolean;
  redelivery?: "any" | "group" | "lease";
  groupLease?: number;
}

const times = ["message_ttl", "durable_ttl", "ack_timeout", "group_lease", "backoff"];

function withTimes(key: string, value: unknown, convert: (time: unknown) => unknown): unknown {
  if (!times.includes(key)) return value;
  return Array.isArray(value) ? value.map(convert) : convert(value);
}

export function encodeRules(rules: Rules): Record<string, unknown> {
  const entries = Object.entries(rules).map(([name, value]): [string, unknown] => {
    const key = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
    return [key, withTimes(key, value, (time) => (typeof time === "number" ? duration(time) : time))];
  });
  return Object.fromEntries(entries);
}

export function decodeRules(json: Record<string, unknown>): Rules {
  const entries = Object.entries(json).map(([key, value]): [string, unknown] => [
    key.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    withTimes(key, value, (time) => parseDuration(String(time))),
  ]);
  return Object.fromEntries(entries);
}
