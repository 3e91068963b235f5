// All stores, with their rates and backlogs.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {hostOf} from '../lib/vhosts.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, card, empty, heading, meter} from '../parts/widgets.js';

export function storesPage(page) {
  const stores = new Listing(page, '/stores', {more: {rates: true, inner: false}});
  return {
    title: 'Stores',
    view: () => [
      heading('Stores', {about: 'A store keeps a message until every durable that wants it has acknowledged it.', actions: stores.searchField('Search stores')}),
      loaded(stores.rows, data => [warnings(data.warnings), card({}, stores.table(data.total, {
        label: 'Stores', rows: data.stores, key: store => store.name, columns: COLUMNS,
        empty: stores.search ? empty('No stores found', 'No store has this text in its name.') : empty('No stores', ['Add one in the ', h('a', {href: href('realm')}, 'realm editor'), '.']),
      }))]),
    ],
  };
}

const COLUMNS = [
  {title: 'Store', sort: 'name', cell: s => [h('a', {href: href('store', {name: s.name})}, s.name), ' ', s.read_only && badge('warning', 'Read-only'),
    h('small', `in ${s.cluster}`, hostOf(s.name) && ` · virtual host ${hostOf(s.name).name}`, s.subscribers > 0 && ` · ${format.count(s.subscribers, 'subscriber')}`)]},
  {title: 'Published/s', kind: 'number', sort: '-published', cell: s => format.approximate(s.rates?.published)},
  {title: 'Delivered/s', kind: 'number', sort: '-delivered', cell: s => format.approximate(s.rates?.delivered)},
  {title: 'Pending', kind: 'number', sort: '-pending', cell: s => [format.number(s.pending), s.delayed > 0 && h('small', `${format.number(s.delayed)} delayed`)]},
  {title: 'Messages', kind: 'number', sort: '-messages',
    cell: s => [format.number(s.messages), meter(s.messages, s.message_limit, format.approximate, s.spare_messages)]},
  {title: 'Size', kind: 'number', sort: '-bytes', cell: s => [format.bytes(s.bytes), meter(s.bytes, s.byte_limit, format.bytes, s.spare_bytes)]},
  {title: 'Durables', kind: 'number', sort: '-durables', cell: s => format.number(s.durables)},
];
