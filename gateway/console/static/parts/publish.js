// The dialog that publishes a test message.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {ask} from './dialog.js';
import {banner, field} from './widgets.js';

/** store describes the store of the endpoint, if the user may know it. */
export function publish(endpoint, store) {
  ask({
    title: `Publish to ${endpoint}`,
    body: () => [
      store?.durables === 0 && !store.retained
        ? banner('info', 'This store has no durables', h('p', 'Without retention, it confirms the message and does not keep it.'))
        : h('p.muted', 'Subscribers receive this message like any other.'),
      field('Body', {name: 'body', rows: 3, code: true}),
      field('Fields', {name: 'fields', code: true, placeholder: '{"origin": "LAS", "delay": 12}', hint: 'Optional. A JSON object, which matchers read.'}),
      field('Headers', {name: 'headers', rows: 2, code: true, placeholder: 'source=console', hint: 'Optional. One NAME=VALUE on each line.'}),
      h('div.filters',
        field('Key', {name: 'key', hint: 'Optional.'}),
        field('Time to live', {name: 'ttl', hint: 'Optional, such as 10m.'})),
    ],
    confirm: 'Publish',
    async run({body, fields, headers, key, ttl}, call) {
      // The fields travel as text, because JSON.parse would round large integers.
      const message = {body, fields: checkedObject('fields', fields, '{"origin": "LAS"}'), headers: parseHeaders(headers), key: key || undefined, ttl: ttl.trim() || undefined};
      const {ids, confirmed, interested} = await api.post(api.path`/endpoints/${endpoint}/messages`, {messages: [message]}, call);
      if (!confirmed) return `Sent the message to ${endpoint}. Its store does not confirm messages.`;
      return `Published message ${format.messageID(ids[0])} to ${endpoint}.` + (interested ? '' : ' No durable wants it.');
    },
  });
}

const invalid = message => new api.ApiError({reason: 'INVALID_ARGUMENT', message});

/** Returns the text of a JSON object, or nothing for an empty text. */
export function checkedObject(what, text, example) {
  if (!text.trim()) return undefined;
  let fields;
  try {
    fields = JSON.parse(text);
  } catch (error) {
    throw invalid(`The ${what} are not valid JSON: ${error.message}`);
  }
  if (fields === null || typeof fields !== 'object' || Array.isArray(fields)) throw invalid(`The ${what} must be a JSON object, such as ${example}`);
  return text.trim();
}

export function parseHeaders(text) {
  return Object.fromEntries(text.split(/\r?\n/).filter(line => line.trim()).map(line => {
    const at = line.indexOf('=');
    if (at < 1) throw invalid(`The header "${line}" must have the form NAME=VALUE`);
    return [line.slice(0, at).trim(), line.slice(at + 1).trim()];
  }));
}
