// The arguments of a queue as short badges. The page of the queue has their whole names and values.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';

const MOST_BADGES = 8;
const INNER = 'x-perdure-'; // begins the arguments that a server adds for its own use

const itself = value => value;
const amount = write => value => /^\d+$/.test(value) && write(value);
const time = milliseconds => format.duration(milliseconds / 1000);

// Each function shortens a value, or returns false. The badges have this order, and all other arguments follow.
const SHORT = new Map(Object.entries({
  'x-queue-type': itself,
  'x-message-ttl': amount(n => `TTL ${time(n)}`),
  'x-expires': amount(n => `expires ${time(n)}`),
  'x-max-length': amount(n => `max ${format.number(n)}`),
  'x-max-length-bytes': amount(n => `max ${format.bytes(n)}`),
  'x-overflow': itself,
  'x-dead-letter-exchange': name => `DLX ${name || '(default)'}`,
  'x-dead-letter-routing-key': key => `DLK ${key || '(empty)'}`,
  'x-delivery-limit': amount(n => `delivery limit ${format.number(n)}`),
  'x-max-priority': amount(n => `priority ${n}`),
  'x-single-active-consumer': value => value === 'true' && 'single consumer',
  'x-dead-letter-strategy': itself,
  'x-queue-mode': itself,
}));

/** Shows the values that are in force: that of a policy replaces the queue's own. */
export function argumentBadges({arguments: own = {}, policy = {}}) {
  const values = new Map([...Object.entries(own), ...Object.entries(policy)]);
  const names = [...new Set([...SHORT.keys(), ...values.keys()])].filter(name => values.has(name) && !name.startsWith(INNER));
  const whole = name => `${name}: ${values.get(name)}${Object.hasOwn(policy, name) ? ' (policy)' : ''}`;
  const item = name => h('li.badge.plain', {title: whole(name)}, SHORT.get(name)?.(values.get(name)) || whole(name));
  const rest = names.slice(MOST_BADGES);
  return names.length > 0 && h('ul.arguments', {'aria-label': 'Arguments'},
    names.slice(0, MOST_BADGES).map(item),
    rest.length > 0 && h('li.badge.plain', {title: rest.map(whole).join('\n')}, `${format.number(rest.length)} more`));
}
