// The cells that the lists of durables share.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {hostOf} from '../lib/vhosts.js';
import {age} from './amqp.js';
import {backlogBadges} from './states.js';

/** Reports whether a durable has the values of keys, and no backlog. */
export const keyed = d => ['map', 'last-value'].includes(d.type);

/** Only the page of a queue knows whether it needs a consumer. */
export const durableBadges = d => backlogBadges(d.state === 'no-subscriber' && hostOf(d.store) ? '' : d.state, d.paused);

export const oldestDue = d => d.oldest_due_age && !keyed(d) ? age(d.oldest_due_age) : 'none';

export const pendingCell = d => [
  format.number(d.pending),
  keyed(d) && h('small', 'keys'),
  d.delayed > 0 && h('small', `${format.number(d.delayed)} delayed`),
];
