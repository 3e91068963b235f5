// One store and its durables. The server searches, sorts and pages them, so there may be many thousands.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {hostOf, isInner, plainName} from '../lib/vhosts.js';
import {partOfHost} from '../parts/amqp.js';
import {durableBadges, oldestDue, pendingCell} from '../parts/backlog.js';
import {loaded} from '../parts/problem.js';
import {charts, watch} from '../parts/realm-charts.js';
import {browseButton, publishButton, purgeButton} from '../parts/store-actions.js';
import {Listing} from '../parts/table.js';
import {badge, banner, card, empty, heading, tiles} from '../parts/widgets.js';

export function storePage({parameters, live}) {
  const {name = ''} = parameters;
  const store = live(() => api.peek(api.path`/stores/${name}`), 2000);
  const durables = new Listing({parameters, live}, api.path`/stores/${name}/durables`, {limit: 25, more: {inner: isInner(name)}});
  const samples = watch(live, {store: name});

  function durablesCard(data) {
    return card({title: 'Durables', badges: badge('plain', format.number(data.total)), actions: durables.searchField('Search durables')},
      durables.table(data.total, {
        label: 'Durables', rows: data.durables, key: durable => durable.name, columns: COLUMNS,
        empty: durables.search ? empty('No durables found', 'No durable has this text in its name.') : empty('No durables', 'A subscriber creates one, or the realm definition lists it.'),
      }));
  }

  return {
    title: name,
    section: 'stores',
    view: () => [
      heading(name, {
        trail: [['Stores', href('stores')]],
        about: store.data && `Store in the cluster ${store.data.cluster}. Endpoints: ${format.names(store.data.endpoints ?? []) || 'none'}.`,
        actions: store.data && [browseButton(store.data), !hostOf(name) && [publishButton(store.data), purgeButton(store.data)]],
      }),
      loaded(store, data => [
        partOfHost(name),
        data.read_only && banner('warning', 'This store is read-only', h('p', format.sentence(data.read_only.why))),
        data.unwanted > 0 && h('p.muted', `The store has dropped ${format.count(data.unwanted, 'message')} that no durable wanted.`),
        figures(data, samples.newest?.values?.oldest),
        h('div.columns.three', charts(samples, ['rates', 'backlog', 'unwanted'])),
        store.error ? durables.rows.data && durablesCard(durables.rows.data) : loaded(durables.rows, durablesCard),
      ]),
    ],
  };
}

function figures(store, oldest) {
  const limit = (value, write) => value ? `of at most ${write(value)}` : 'without a limit';
  const backlog = [store.delayed && `${format.number(store.delayed)} delayed`, store.pending && oldest && `oldest: ${format.duration(oldest)}`];
  const evicted = store.evicted ? `, ${format.number(store.evicted)} evicted early` : '';
  const spare = store.spare_bytes ? `, ${format.bytes(store.spare_bytes)} can give way` : '';
  return tiles(
    ['Messages', format.number(store.messages), limit(store.message_limit, format.number) + evicted],
    ['Size', format.bytes(store.bytes), limit(store.byte_limit, format.bytes) + spare],
    ['Pending', format.number(store.pending), backlog.filter(Boolean).join(', ') || 'on all durables'],
    ['Subscribers', format.number(store.subscribers), `hold ${format.count(store.unacked, 'message')}`]);
}

const COLUMNS = [
  {title: 'Durable', sort: 'name', cell: d => [
    h('div.row', h('a', {href: href('durable', {store: d.store, name: d.name})}, plainName(d.store, d.name)), durableBadges(d)),
    d.matcher && plainName(d.store, d.name) === d.name && h('small', h('span.excerpt', d.matcher)),
  ]},
  {title: 'Type', cell: d => [d.type, d.dynamic && h('span.muted', ', dynamic')]},
  {title: 'Oldest due', kind: 'number', cell: oldestDue},
  {title: 'Pending', kind: 'number', sort: '-pending', cell: pendingCell},
  {title: 'Unacked', kind: 'number', sort: '-unacked', cell: d => format.number(d.unacked)},
  {title: 'Subscribers', kind: 'number', sort: '-subscribers', cell: d => format.number(d.subscribers)},
  {title: 'Acknowledged', kind: 'number', cell: d => format.number(d.acked)},
];
