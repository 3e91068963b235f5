// The endpoints: the subjects that lead to each, its store, and the durables that clients reach through it.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {plainName} from '../lib/vhosts.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, card, empty, heading} from '../parts/widgets.js';

export function endpointsPage(page) {
  const endpoints = new Listing(page, '/endpoints', {limit: 25, more: {inner: false}});
  return {
    title: 'Endpoints',
    view: () => [
      heading('Endpoints', {
        about: 'Clients reach a store through an endpoint, by its name or by a subject. Search for a subject to see where it leads.',
        actions: endpoints.searchField('Search names or subjects'),
      }),
      loaded(endpoints.rows, data => [warnings(data.warnings), card({}, endpoints.table(data.total, {
        label: 'Endpoints', rows: data.endpoints, key: endpoint => endpoint.name, columns: columns(data.warnings?.length > 0),
        empty: endpoints.search
          ? empty('No endpoints found', 'No endpoint has this text in its name, store or subjects, and it is not a subject that leads to one.')
          : empty('No endpoints', ['Add one in the ', h('a', {href: href('realm')}, 'realm editor'), '.']),
      }))]),
    ],
  };
}

// While a cluster has no leader, an empty list does not mean that the endpoint has no durables.
const columns = incomplete => [
  {title: 'Endpoint', sort: 'name', cell: e => [
    h('div.row', h('a', {href: href('messages', {endpoint: e.name})}, e.name), e.confined && badge('plain', 'Confined')),
    e.templates.length > 0 && h('small', 'Subscribers can create durables'),
  ]},
  {title: 'Subjects', kind: 'text', cell: e => e.subjects.length > 0 ? h('ul', e.subjects.map(pattern => h('li', h('code', pattern)))) : h('span.muted', 'none')},
  {title: 'Store', kind: 'text', sort: 'store', cell: e => h('a', {href: href('store', {name: e.store})}, e.store)},
  {title: 'Durables', kind: 'text third', cell: e => e.durable_count > 0 ? durables(e) : h('span.muted', incomplete ? format.UNKNOWN : 'none')},
];

function durables({store, durables: shown, durable_count: count, default_durable: usual}) {
  return h('ul',
    shown.map(({name, type, matcher}) => h('li', {key: name},
      h('a', {href: href('durable', {store, name})}, plainName(store, name)), h('span.muted', ` ${type}`, name === usual && ', default'),
      matcher && plainName(store, name) === name && h('small', h('span.excerpt', matcher)))),
    count > shown.length && h('li', h('a', {href: href('store', {name: store})}, `and ${format.number(count - shown.length)} more`)));
}
