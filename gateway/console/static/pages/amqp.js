// The queues, exchanges, bindings, consumers, connections and channels of AMQP. The servers search and page them.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go, href} from '../lib/route.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, card, choices, empty, heading, nameField} from '../parts/widgets.js';

export function amqpPage(page) {
  const {vhost = '', queue = '', show} = page.parameters;
  const kind = KINDS.has(show) ? show : 'queues';
  const {title, columns, key, shared, ofQueue} = KINDS.get(kind);
  const list = new Listing(page, `/amqp/${kind}`, {order: kind === 'queues' ? 'name' : '', more: {vhost, queue: ofQueue ? queue : ''}});

  function rows(data) {
    if (data.vhosts.length === 0) return empty('No virtual hosts', 'The section "amqp" of the realm definition lists them.');
    const none = data.warnings.length > 0 ? empty(`No ${kind} seen`, 'Some may exist.') :
      list.search ? empty(`No ${kind} found`, 'None has this text in its names.') : empty(`No ${kind}`, 'Programs for RabbitMQ create them.');
    return list.table(data.total, {label: title, rows: data[kind], key: row => JSON.stringify(key(row)), columns: columns(data), empty: none});
  }

  function chooser({vhosts, vhost: value = ''}) {
    const attributes = {name: 'vhost', value, short: true, onchange: event => go('amqp', {show: kind, vhost: event.target.value})};
    return vhosts.length > 1 && nameField('Virtual host', shared ? vhosts : ['', ...vhosts], attributes);
  }

  return {
    title: 'AMQP',
    view: () => [
      heading('AMQP', {about: 'What programs for RabbitMQ have declared, and what they do now.', actions: list.searchField(`Search ${kind}`)}),
      h('div.row', [true, false].map(part => choices(part ? 'Topology' : 'Programs',
        [...KINDS].filter(([, k]) => k.shared === part).map(([name, k]) => [name, k.title]), kind, name => go('amqp', {show: name, vhost}))),
      list.rows.data && chooser(list.rows.data)),
      ofQueue && queue && h('p.muted', 'Only those of the queue ', h('b', queue), '.'),
      loaded(list.rows, data => [warnings(data.warnings), card({}, rows(data))]),
    ],
  };
}

const count = n => n === undefined ? 'unknown' : format.number(n);
const limit = n => n ? format.number(n) : 'no limit';
const flags = (...all) => all.filter(Boolean).join(', ');
const number = (title, value, sort) => ({title, kind: 'number', sort, cell: value});
const place = row => [row.server, row.connection, row.channel].filter(part => part !== undefined).join('/');
const client = row => [row.client, h('small', `${place(row)} in ${row.vhost}`)];
const queueLink = (name, vhost) => h('a', {href: href('amqp', {vhost, search: name})}, name);

const ARGUMENTS = {title: 'Arguments', kind: 'text', cell: row => h('ul', [[row.arguments, ''], [row.policy, ' (policy)']].flatMap(([table = {}, from]) =>
  Object.entries(table).map(([name, value]) => h('li', h('span.excerpt', `${name}: ${value}${from}`)))))};

// shared: every server knows all rows. ofQueue: the parameter queue narrows the list.
const KINDS = new Map(Object.entries({
  queues: {title: 'Queues', shared: true, key: q => q.name, columns: ({store, vhost}) => [
    {title: 'Queue', sort: 'name', cell: q => [
      h('div.row', h('a', {href: href('durable', {store, name: q.stored_as})}, q.name), q.paused && badge('warning', 'Paused')),
      h('small', flags(q.durable && 'durable', q.exclusive && 'exclusive', q.auto_delete && 'auto-delete')),
    ]},
    number('Ready', q => count(q.ready), '-ready'),
    number('Unacked', q => count(q.unacked), '-unacked'),
    number('Consumers', q => h('a', {href: href('amqp', {show: 'consumers', vhost, queue: q.name})}, count(q.consumers)), '-consumers'),
    ARGUMENTS,
    {title: 'Routes', kind: 'nowrap', cell: q => h('a', {href: href('amqp', {show: 'bindings', vhost, queue: q.name})}, 'Bindings')},
  ]},
  exchanges: {title: 'Exchanges', shared: true, key: x => x.name, columns: () => [
    {title: 'Exchange', cell: x => [x.name || h('span.muted', 'The default exchange'),
      h('small', flags(x.durable && 'durable', x.auto_delete && 'auto-delete', x.internal && 'internal'))]},
    {title: 'Type', cell: x => x.type},
    ARGUMENTS,
  ]},
  bindings: {title: 'Bindings', shared: true, ofQueue: true, key: b => b, columns: ({vhost}) => [
    {title: 'Source', cell: b => b.source},
    {title: 'Destination', kind: 'text', cell: b => [b.destination_type === 'queue' ? queueLink(b.destination, vhost) : b.destination, h('small', b.destination_type)]},
    {title: 'Routing key', kind: 'text', cell: b => b.routing_key},
    ARGUMENTS,
  ]},
  consumers: {title: 'Consumers', shared: false, ofQueue: true, key: k => [place(k), k.tag], columns: () => [
    {title: 'Consumer', cell: k => [k.tag, h('small', flags(!k.active && 'waits for its turn', k.exclusive && 'exclusive', k.no_ack && 'no-ack'))]},
    {title: 'Queue', kind: 'text', cell: k => queueLink(k.queue, k.vhost)},
    {title: 'Client', kind: 'text', cell: client},
    number('Prefetch', k => limit(k.prefetch)),
    number('Unacked', k => count(k.unacked)),
  ]},
  connections: {title: 'Connections', shared: false, key: place, columns: () => [
    {title: 'Client', cell: c => [c.blocked && [badge('warning', 'Blocked'), ' '], client(c)]},
    {title: 'User', kind: 'text', cell: c => [c.user, h('small', c.address)]},
    {title: 'Connected since', kind: 'double', cell: c => h('span.nowrap', format.dateTime(c.since))},
    number('Channels', c => count(c.channels)),
    number('Consumers', c => count(c.consumers)),
    number('Unacked', c => count(c.unacked)),
  ]},
  channels: {title: 'Channels', shared: false, key: place, columns: () => [
    {title: 'Client', cell: client},
    {title: 'Mode', cell: c => c.mode ?? 'plain'},
    number('Prefetch', c => [limit(c.prefetch), c.global_prefetch > 0 && h('small', `${format.number(c.global_prefetch)} together`)]),
    number('Consumers', c => count(c.consumers)),
    number('Unacked', c => count(c.unacked)),
  ]},
}));
