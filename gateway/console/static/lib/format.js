// Writes numbers, sizes, times and message ids for people. An unknown value is a dash, never a zero.

export const UNKNOWN = '–';

const whole = new Intl.NumberFormat('en-US');
const rounded = new Intl.NumberFormat('en-US', {maximumSignificantDigits: 3});
const compact = new Intl.NumberFormat('en-US', {maximumSignificantDigits: 3, notation: 'compact'});

/** 1,234,567 */
export const number = n => n == null ? UNKNOWN : whole.format(n);

/** 500, 5k or 1.23M */
export const short = n => compact.format(n).replace('K', 'k');

/** 0.5, 12.3, 1,235 or 1.23M */
export function approximate(n) {
  if (n == null) return UNKNOWN;
  return n >= 1e4 ? short(n) : n >= 100 ? whole.format(Math.round(n)) : rounded.format(n);
}

/** "1 message", "2 messages" */
export const count = (n, one, many = one + 's') => `${number(n)} ${Number(n) === 1 ? one : many}`;

export function bytes(n) {
  if (n == null) return UNKNOWN;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let unit = 0;
  for (n = Number(n); n >= 1024 && unit < units.length - 1; n /= 1024) unit++;
  return `${approximate(n)} ${units[unit]}`;
}

/** "350 ms", "12 s", "5 min 3 s", "2 h 10 min" or "3 d 4 h" */
export function duration(seconds) {
  if (seconds == null) return UNKNOWN;
  if (seconds > 0 && seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  const s = Math.floor(seconds);
  const parts = [[Math.floor(s / 86400), 'd'], [Math.floor(s / 3600) % 24, 'h'], [Math.floor(s / 60) % 60, 'min'], [s % 60, 's']];
  const first = parts.findIndex(([n]) => n > 0);
  return first < 0 ? '0 s' : parts.slice(first, first + 2).filter(([n]) => n > 0).map(part => part.join(' ')).join(' ');
}

/** Writes a duration of the API in days, if it has only whole ones: 168h0m0s becomes 7d. */
export const inDays = text => text.replace(/^(\d+)h0m0s$/, (all, hours) => hours % 24 === 0 ? `${hours / 24}d` : all);

const two = n => String(n).padStart(2, '0');

/** 14:03:59, in the browser's time zone */
export function clock(time) {
  const t = new Date(time);
  return `${two(t.getHours())}:${two(t.getMinutes())}:${two(t.getSeconds())}`;
}

/** 2026-03-04 14:03:59, in the browser's time zone */
export function dateTime(time) {
  const t = new Date(time);
  if (!time || !(t.getFullYear() > 1970)) return UNKNOWN;
  return `${t.getFullYear()}-${two(t.getMonth() + 1)}-${two(t.getDate())} ${clock(t)}`;
}

/** 2026-03-04 14:03:59 (UTC+01:00, Europe/Berlin) */
export function zoned(time) {
  const east = -new Date(time).getTimezoneOffset();
  const offset = `${east < 0 ? '-' : '+'}${two(Math.floor(Math.abs(east) / 60))}:${two(Math.abs(east) % 60)}`;
  return `${dateTime(time)} (UTC${offset}, ${new Intl.DateTimeFormat().resolvedOptions().timeZone})`;
}

/** Writes a message id as the command line does: the counter in epoch 0, and "epoch:counter" later. */
export const messageID = id => id ? inRange(id, 48n) : UNKNOWN;

/** Reads what messageID writes. It returns the whole number as text, or null. */
export function parseMessageID(text) {
  const match = /^(?:(\d{1,5}):)?(\d{1,20})$/.exec(text.trim());
  return match && String((BigInt(match[1] ?? 0) << 48n) + BigInt(match[2]));
}

function inRange(n, bits) {
  const [range, place] = [BigInt(n) >> bits, BigInt.asUintN(Number(bits), BigInt(n))];
  return range ? `${range}:${place}` : String(place);
}

/** Write a term and a revision as the command line does: 7, or in two parts after a promotion. */
export const term = n => inRange(n, 40n);
export const revision = n => inRange(n, 20n);

const list = new Intl.ListFormat('en-GB');

/** "a, b and c". A long list ends with the number of the others. */
export const names = (all, most = 5) => list.format(all.length > most ? [...all.slice(0, most - 1), `${all.length - most + 1} more`] : all);

/** Makes a sentence of a text from a server. It leaves the case alone, because the text may begin with a name. */
export const sentence = text => /[.!?]$/.test(text) ? text : text + '.';
