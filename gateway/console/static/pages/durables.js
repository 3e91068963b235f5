// The durables of all stores. The one whose messages have waited longest comes first.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {plainName} from '../lib/vhosts.js';
import {durableBadges, oldestDue, pendingCell} from '../parts/backlog.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, card, empty, heading} from '../parts/widgets.js';

export function durablesPage(page) {
  const durables = new Listing(page, '/durables', {order: '-oldest', more: {rates: true, inner: false}});
  return {
    title: 'Durables',
    view: () => [
      heading('Durables', {about: 'A durable is stuck if a message has been due for 15 minutes, although it has subscribers.',
        actions: durables.searchField('Search durables or stores')}),
      loaded(durables.rows, data => [warnings(data.warnings), card({}, durables.table(data.total, {
        label: 'Durables', rows: data.durables, key: d => JSON.stringify([d.store, d.name]), columns: COLUMNS,
        empty: durables.search ? empty('No durables found', 'No durable or store has this text in its name.') : empty('No durables', 'A subscriber creates one, or the realm definition lists it.'),
      }))]),
    ],
  };
}

const COLUMNS = [
  {title: 'Durable', sort: 'name', cell: d => [
    h('div.row', h('a', {href: href('durable', {store: d.store, name: d.name})}, plainName(d.store, d.name)),
      durableBadges(d),
      d.stuck_keys && badge('warning', 'Stuck keys'),
      d.failed_why && badge('bad', 'Dead letters blocked')),
    h('small', plainName(d.store, d.name) === d.name ? [d.type, d.dynamic && ', dynamic'] : 'queue'),
  ]},
  {title: 'Store', kind: 'text', sort: 'store', cell: d => h('a', {href: href('store', {name: d.store})}, d.store)},
  {title: 'Oldest due', kind: 'number', sort: '-oldest', cell: oldestDue},
  {title: 'Pending', kind: 'number', sort: '-pending', cell: pendingCell},
  {title: 'Unacked', kind: 'number', sort: '-unacked', cell: d => format.number(d.unacked)},
  {title: 'Subscribers', kind: 'number', sort: '-subscribers', cell: d => format.number(d.subscribers)},
  {title: 'Delivered/s', kind: 'number', sort: '-delivered', cell: d => format.approximate(d.rates?.delivered)},
  {title: 'Acked/s', kind: 'number', sort: '-acknowledged', cell: d => format.approximate(d.rates?.acknowledged)},
  {title: 'Failed so far', kind: 'number', sort: '-failed', cell: d => format.number(d.dropped?.failed ?? 0)},
];
