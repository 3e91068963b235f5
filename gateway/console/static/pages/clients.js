// The programs that publish, subscribe, take or browse at the moment.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {cannotAdministerAll} from '../lib/state.js';
import {action, ask} from '../parts/dialog.js';
import {loaded, warnings} from '../parts/problem.js';
import {Pages, table} from '../parts/table.js';
import {card, empty, field, heading} from '../parts/widgets.js';

const MOST_STREAMS = 4; // that are listed for a client
const VERBS = {publish: 'publishes to', subscribe: 'subscribes to', take: 'takes from', browse: 'browses', group: 'is in a group at', lock: 'uses a lock at'};

export function clientsPage({live}) {
  const pages = new Pages(50, () => clients.refresh());
  const clients = live(() => api.peek('/clients', {offset: pages.offset, limit: pages.limit}), 3000);
  return {
    title: 'Clients',
    view: () => [
      heading('Clients', {about: 'The programs that are connected to the servers now.'}),
      loaded(clients, data => [warnings(data.warnings), card({},
        table({
          label: 'Clients', rows: data.clients, key: client => client.id || client.address, columns: COLUMNS,
          empty: empty('No clients', 'No program publishes or subscribes at the moment.'),
        }),
        pages.footer(data.total))]),
    ],
  };
}

// The gateways of AMQP connect under these names.
const isInner = client => ['amqp-keeper', 'amqp-publishers'].includes(client.name);

function whyConnected(client) {
  if (isInner(client)) return 'The servers use this connection to serve AMQP. The page AMQP lists the connections of programs.';
  if (client.gateway) return 'A worker over HTTP has no stream that a server could end.';
  return !client.id && 'This client is of an earlier version, and has no id.';
}

const nameOf = client => client.name || client.id || client.address;

const COLUMNS = [
  {title: 'Client', cell: c => [nameOf(c),
    h('small', [isInner(c) && 'part of the server', c.user && `user ${c.user}`, c.address].filter(Boolean).join(' · '))]},
  {title: 'Activity', kind: 'text bare', cell: c => h('ul', c.streams.slice(0, MOST_STREAMS).map(stream),
    c.streams.length > MOST_STREAMS && h('li.muted', `and ${format.number(c.streams.length - MOST_STREAMS)} more`))},
  {title: 'Connected since', kind: 'double', cell: c => [h('span.nowrap', format.dateTime(c.since)), h('small', `to ${format.names(c.servers)}`)]},
  {title: 'Unacked', kind: 'number', cell: c => [format.number(c.unacked), c.leases > 0 && h('small', format.count(c.leases, 'lease'))]},
  {title: 'Actions', kind: 'actions', cell: c => h('div.row', action('Disconnect', () => disconnect(c), {
    looks: 'small danger', about: nameOf(c), denied: cannotAdministerAll(),
    impossible: whyConnected(c),
  }))},
];

function stream({what, endpoint, store, durable, count, state, last_call: lastCall}) {
  const subscribed = ['subscribe', 'take'].includes(what) && durable;
  return h('li', h('span.muted', VERBS[what] ?? what), ' ',
    subscribed && [h('a', {href: href('durable', {store, name: durable})}, durable), h('span.muted', ' at ')],
    store ? h('a', {href: href('store', {name: store})}, endpoint) : endpoint,
    count > 1 && ` (${format.number(count)} times)`,
    state && h('small', `${state}, last call ${format.dateTime(lastCall)}`));
}

function disconnect(client) {
  ask({
    title: `Disconnect ${nameOf(client)}?`,
    body: () => [
      h('p', 'The servers end all streams of this client. Its unacknowledged messages are delivered again.'),
      field('Keep it out', {name: 'keepOut', options: [['', 'No, it may reconnect at once'], ['1m', 'For 1 minute'], ['10m', 'For 10 minutes'], ['1h', 'For 1 hour']]}),
    ],
    confirm: 'Disconnect', danger: true,
    async run({keepOut}, call) {
      const {streams} = await api.post(api.path`/clients/${client.id}/disconnect`, {keep_out: keepOut}, call);
      return `Disconnected ${nameOf(client)}, which had ${format.count(streams, 'stream')}.`;
    },
  });
}
