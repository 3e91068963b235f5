// Reads where a search begins: at an id, at a time, or some time ago.

const CLOCK = /^(\d{1,2}):(\d\d)(?::(\d\d)(\.\d+)?)?$/;
const DATE = /^(\d{4})-(\d\d)-(\d\d)(?:[T ]\s*(.*?)\s*(Z|[+-]\d\d:\d\d)?)?$/i;
const ID = /^(id\s*)?((?:\d{1,5}:)?\d{1,20})$/i;
const CLOCK_OR_ID = /^([1-9]|1\d|2[0-3]):[1-5]\d$/;
const AGE = /^(\d[\d.\sa-zµ]*?[a-z])(?:\s+ago)?$/i;

/**
 * Returns {id}, {time} or {age}, or {} for no text. id and age are texts. time is a Date: without an offset it is in the
 * browser's zone, and without a day it is on that of now. It throws an error that says what to write instead.
 */
export function parseStart(typed, now = new Date()) {
  const text = typed.trim();
  if (!text) return {};
  if (CLOCK_OR_ID.test(text)) throw new Error(`${text} can be a time or an id. Write "${text}:00" for the time, or "id ${text}" for the message`);
  const clock = CLOCK.exec(text);
  if (clock && /^0|:0|:.*:/.test(text)) return {time: timeOf(text, [now.getFullYear(), now.getMonth() + 1, now.getDate()], clock)};
  const id = ID.exec(text);
  if (id) return {id: id[2]};
  const date = DATE.exec(text);
  if (date) return {time: timeOf(text, date.slice(1, 4).map(Number), CLOCK.exec(date[4] || '0:00'), date[5])};
  const age = AGE.exec(text);
  if (age) return {age: age[1]};
  throw new Error(`"${text}" is no id, time or age. Write such as 1500, 14:12:00, 2026-03-04 14:12 or 10m ago`);
}

function timeOf(text, [year, month, day], clock, offset) {
  if (!clock) throw new Error(`"${text}" has no time of the day such as 14:12 or 14:12:00`);
  const [hour, minute, second, fraction] = clock.slice(1).map(part => Number(part ?? 0));
  const parts = [year, month - 1, day, hour, minute, second, Math.round(fraction * 1e6) / 1e3];
  const time = offset ? new Date(Date.UTC(...parts)) : new Date(...parts);
  // Date moves a time that does not exist: the 30th of February, or the hour that summer time skips.
  const read = ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds'].map(part => time[`get${offset ? 'UTC' : ''}${part}`]());
  if (read.some((n, i) => n !== parts[i])) throw new Error(`The time "${text}" does not exist${offset ? '' : ' in the time zone of this browser'}`);
  return offset ? new Date(time.toISOString().replace('Z', offset.toUpperCase())) : time;
}
