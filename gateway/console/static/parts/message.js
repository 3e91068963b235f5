// Shows a message: as an excerpt in a list, or with all details.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {indented, members} from '../lib/json.js';
import {envelope, labels} from './envelope.js';
import {badge, facts} from './widgets.js';

/** The parameters with which a list and a single message are read. As text, the fields keep their large integers. */
export const BRIEF = {fields: 'text', max_body: 256};
export const WHOLE = {fields: 'text', max_body: 1 << 20, limit: 1};

const EXCERPT = 200; // characters
const MOST_FIELDS = 12; // in an excerpt
const MOST_DUMPED = 4096; // bytes of a binary body

// The fields of a message of AMQP are the encoded form of its envelope.
const hasFields = message => !message.amqp && Boolean(message.fields) && message.fields !== '{}';

/** Shows the fields and the body, as far as a message has them. */
export function excerpt(message) {
  const body = message.body_base64 ? h('span.muted', 'binary data') : message.body?.slice(0, EXCERPT);
  const fields = hasFields(message) ? members(message.fields) : message.amqp ? labels(message.amqp) : [];
  return h('div.stack.tight',
    fields.length > 0 && h('div.fields', fields.slice(0, MOST_FIELDS).map(([name, value]) => h('span', h('span.muted', name), ' ', h('code', value.slice(0, EXCERPT)))),
      fields.length > MOST_FIELDS && h('span.muted', `and ${fields.length - MOST_FIELDS} more`)),
    body && h('code.excerpt', body),
    !body && fields.length === 0 && h('span.muted', message.truncated ? 'too large for this list' : 'empty'));
}

const POSSIBLE = 'After a change of leader, the count includes a delivery that may not have happened.';

// Returns the texts for the failed deliveries and for the others. A new leader does not know what the old one has delivered.
const counts = ({count = 0, failed_deliveries: failed = 0}) => [
  failed > 0 && format.count(failed, 'failed delivery', 'failed deliveries'),
  count > failed && `up to ${failed > 0 ? `${format.number(count - failed)} more` : format.count(count, 'delivery', 'deliveries')}`,
];

/** Returns badges for the earlier deliveries of a message. Only failed ones warn. */
export function deliveries(message) {
  const [failed, possible] = counts(message);
  return [failed && h('div', badge('warning', failed)), possible && h('div', {title: POSSIBLE}, badge('plain', possible))];
}

/** Returns the details of a message. more are further facts. Call it once, not at each redraw: a body can be large. */
export function details(message, ...more) {
  const headers = Object.entries(message.headers ?? {}).map(([name, value]) => `${name}: ${value}`).join('\n');
  const body = message.body_base64 ? dump(atob(message.body_base64)) : message.body;
  const cut = message.truncated || (message.body_base64 && message.body_bytes > MOST_DUMPED);
  const block = (title, text) => text && h('div.stack.tight', h('h3', title), h('pre.content', {tabindex: 0, role: 'group', 'aria-label': title}, text));
  const [deaths, properties] = message.amqp ? envelope(message.amqp) : [];
  return [
    deaths,
    facts(...more, ['Stored', message.stamp && format.dateTime(message.stamp)], ['Body', message.body_bytes > 0 && format.bytes(message.body_bytes)], ['Key', message.key],
      ['Time to live', message.ttl], ['Deliver at', message.deliver_at && format.dateTime(message.deliver_at)],
      ['Deliveries', counts(message).filter(Boolean).join(', and ')]),
    block('Fields', hasFields(message) && indented(message.fields)),
    block(message.body_base64 ? 'Body, in hexadecimal' : 'Body', body),
    cut && h('p.muted', 'This is only the beginning of the body. ', h('code', 'perdure browse'), ' prints all of it.'),
    properties,
    block(message.amqp ? 'Headers of the store' : 'Headers', headers),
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
