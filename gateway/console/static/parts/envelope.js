// Shows what AMQP adds to the body of a message: its route, properties and headers, and why it died.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {indented, members} from '../lib/json.js';
import {pairs} from './amqp.js';
import {banner} from './widgets.js';

const REASONS = new Map(Object.entries({
  rejected: 'A consumer rejected it.',
  expired: 'Its time to live ended.',
  maxlen: 'The queue was full, and dropped it.',
  delivery_limit: 'It was delivered too often without an acknowledgement.',
}));

const SHORT = 80; // characters of JSON that stay on one line
const ERROR = /exception|error|fault-message/i; // in the names of headers in which frameworks record a failure

const text = json => json[0] === '"' ? JSON.parse(json) : json.length > SHORT ? indented(json) : json;
const headersOf = ({headers = '{}'}) => members(headers).map(([name, json]) => [name, text(json)]);

/** Returns [name, value] for what tells a message from others in a list. Celery names a task in the header task. */
export function labels(amqp) {
  const {type, message_id: id, correlation_id: correlation} = amqp.properties ?? {};
  const task = headersOf(amqp).find(([name]) => name === 'task')?.[1];
  return [['task', task], ['type', type], ['id', id], ['correlation', correlation], ['key', amqp.routing_key]].filter(([, value]) => value).map(([name, value]) => [name, String(value)]);
}

/** Returns two parts: the deaths of a message, and all the rest. */
export function envelope(amqp) {
  const headers = headersOf(amqp);
  const errors = headers.filter(([name]) => ERROR.test(name));
  const block = (title, all) => all.length > 0 && h('div.stack.tight', h('h3', title), pairs(title, all));
  return [
    amqp.deaths?.length > 0 && banner('warning', 'Why it died', h('ul', amqp.deaths.map(death)), errors.length > 0 && pairs('Errors', errors)),
    [
      block('Route', [['exchange', amqp.exchange || '(default)'], ['routing_key', amqp.routing_key]]),
      block('Properties', Object.entries(amqp.properties ?? {})),
      block('Headers', headers),
    ],
  ];
}

// A repeated death keeps the time of the first one.
function death({queue, reason, count, time, exchange, routing_keys: keys}) {
  return h('li',
    h('p', 'In ', h('b', queue), `: ${REASONS.get(reason) ?? reason}`),
    h('p.muted', count > 1 ? `${format.number(count)} times, first at ` : 'At ', format.dateTime(time), '. ',
      `It had come through ${exchange ? `the exchange ${exchange}` : 'the default exchange'}`, keys?.some(Boolean) && `, with the routing key ${format.names(keys)}`, '.'));
}
