// Shows a message: as an excerpt in a list, or with all details.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {facts} from './widgets.js';

/** The parameters with which a list and a single message are read. As text, the fields keep their large integers. */
export const BRIEF = {fields: 'text', max_body: 256};
export const WHOLE = {fields: 'text', max_body: 1 << 20, limit: 1};

const EXCERPT = 200; // characters
const MOST_FIELDS = 12; // in an excerpt
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]/g; // the strings and the punctuation of JSON
const MOST_DUMPED = 4096; // bytes of a binary body

const hasFields = message => Boolean(message.fields) && message.fields !== '{}';

/** Shows the fields and the body, as far as a message has them. */
export function excerpt(message) {
  const body = message.body_base64 ? h('span.muted', 'binary data') : message.body?.slice(0, EXCERPT);
  const fields = hasFields(message) ? members(message.fields) : [];
  return h('div.stack.tight',
    fields.length > 0 && h('div.fields', fields.slice(0, MOST_FIELDS).map(([name, value]) => h('span', h('span.muted', name), ' ', h('code', value.slice(0, EXCERPT)))),
      fields.length > MOST_FIELDS && h('span.muted', `and ${fields.length - MOST_FIELDS} more`)),
    body && h('code.excerpt', body),
    !body && fields.length === 0 && h('span.muted', message.truncated ? 'too large for this list' : 'empty'));
}

// Returns [name, JSON of the value] for the members of an object. Each number stays as it is written.
function members(json) {
  const all = [];
  let [depth, name, begin] = [0, null, 0];
  for (const {0: token, index} of json.matchAll(TOKENS)) {
    if (depth === 1 && name === null && token[0] === '"') name = JSON.parse(token);
    else if (depth === 1 && token === ':') begin = index + 1;
    else if (depth === 1 && (token === ',' || token === '}')) {
      all.push([name, json.slice(begin, index)]);
      name = null;
    }
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
  }
  return all;
}

/** Returns the details of a message. more are further facts. Call it once, not at each redraw: a body can be large. */
export function details(message, ...more) {
  const headers = Object.entries(message.headers ?? {}).map(([name, value]) => `${name}: ${value}`).join('\n');
  const body = message.body_base64 ? dump(atob(message.body_base64)) : message.body;
  const cut = message.truncated || (message.body_base64 && message.body_bytes > MOST_DUMPED);
  const block = (title, text) => text && h('div.stack.tight', h('h3', title), h('pre.content', {tabindex: 0, role: 'group', 'aria-label': title}, text));
  return [
    facts(...more, ['Stored', message.stamp && format.dateTime(message.stamp)], ['Body', message.body_bytes > 0 && format.bytes(message.body_bytes)], ['Key', message.key],
      ['Time to live', message.ttl], ['Deliver at', message.deliver_at && format.dateTime(message.deliver_at)], ['Deliveries', message.count || null]),
    block('Fields', hasFields(message) && indented(message.fields)),
    block(message.body_base64 ? 'Body, in hexadecimal' : 'Body', body),
    cut && h('p.muted', 'This is only the beginning of the body. ', h('code', 'perdure browse'), ' prints all of it.'),
    block('Headers', headers),
  ];
}

function dump(bytes) {
  const lines = [];
  for (let at = 0; at < Math.min(bytes.length, MOST_DUMPED); at += 16) {
    const line = bytes.slice(at, at + 16);
    const hex = [...line].map(byte => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
    lines.push(`${at.toString(16).padStart(4, '0')}  ${hex.padEnd(47)}  ${line.replace(/[^ -~]/g, '.')}`);
  }
  return lines.join('\n');
}

// Indents JSON without parsing it, so that each number stays as it is written.
function indented(json) {
  let depth = 0;
  const newLine = () => '\n' + '  '.repeat(depth);
  return json.replace(TOKENS, token => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') depth--;
    if (token.length > 1) return token;
    return token === ':' ? ': ' : '}]'.includes(token) ? newLine() + token : token + newLine();
  });
}
