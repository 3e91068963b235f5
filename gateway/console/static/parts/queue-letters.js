// Shows where the dead letters of queues are: for one queue, and for all virtual hosts.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go} from '../lib/route.js';
import {cannotAdminister, cannotBrowse} from '../lib/state.js';
import {allHosts, hostNamed} from '../lib/vhosts.js';
import {age, exchangeLink, number, queueLink, queueLinks} from './amqp.js';
import {action} from './dialog.js';
import {loaded, warnings} from './problem.js';
import {purgeWaiting, retry} from './queue-actions.js';
import {Pages, table} from './table.js';
import {badge, card, empty, facts} from './widgets.js';

/** The card says where the dead letters of a queue go, and whose it gets. dropped is that of its durable. */
export function lettersCard(host, queue, dropped = {}) {
  const ways = queue.detail?.dead_letters;
  if (!ways) return card({title: 'Dead letters'}, empty('Their route is not known', 'The server has not given the details of this queue.'));
  const {exchange, routing_key: key, to, from} = ways;
  const links = ({names, total}) => total > 0 && queueLinks(names, host.name, total);
  const nowhere = exchange === '' && key === undefined ? 'the queue that the routing key names'
    : badge('bad', ways.exchange_missing ? 'None: the exchange does not exist' : 'None: no binding matches');
  return card({title: 'Dead letters'}, h('div.padded.stack',
    exchange === undefined && h('p', 'This queue has no dead letter exchange. It deletes the messages that are rejected, expire or overflow.'),
    facts(
      ...exchange === undefined ? [] : [
        [key === undefined ? 'Queues that can get them' : 'Queues that get them', links(to) || nowhere, 'long'],
        ['Exchange', exchangeLink(exchange, host.name)],
        ['Routing key', key === undefined ? 'that of the message' : key || '(empty)'],
      ],
      ['Died here so far', [['failed', 'rejected or failed'], ['expired', 'expired'], ['discarded', 'overflowed']]
        .filter(([reason]) => dropped[reason]).map(([reason, word]) => `${format.number(dropped[reason])} ${word}`).join(', '), 'long'],
      ['Dropped without a route', queue.letters_dropped > 0 && format.number(queue.letters_dropped), 'long'],
      ['Can get the dead letters of', links(from), 'long'])));
}

/** The card lists the dead letters that wait on their way from or to a queue. It is nothing without them. */
export function waitingCard(host, queue, pages) {
  const rows = queue.detail?.dead_letters?.waiting ?? [];
  return rows.length > 0 && card({title: 'Waiting dead letters'},
    h('p.padded.muted', 'They continue by themselves, in order, when their queue has room or a binding gives them a route.'),
    table({
      label: 'Waiting dead letters', rows: pages.of(rows), key: w => w.stored_as,
      columns: [
        {title: 'Died in', cell: w => queueLink(w.from, host.name)},
        {title: 'Wait for', kind: 'text', cell: w => w.to ? queueLink(w.to, host.name) : 'a route'},
        number('Dead letters', w => format.number(w.messages)),
        number('Oldest', w => age(w.age)),
        {title: 'Actions', kind: 'actions', cell: w => {
          const about = `those from ${w.from} for ${w.to || 'a route'}`;
          return h('div.row',
            action('Browse', () => go('messages', {endpoint: host.store, durable: w.stored_as, order: 'oldest'}), {denied: cannotBrowse(host.store), looks: 'small', about}),
            action('Delete', () => purgeWaiting(host, w), {denied: cannotAdminister(host.cluster), looks: 'small danger', about}));
        }},
      ],
    }),
    pages.footer(rows.length));
}

// A dead letter has only one of these states. The notice letters-sent would count it again, at the queue in which it died.
const STATES = {
  'letters-wait': ['warning', 'Waiting', 'They died here, and wait for room or for a route.'],
  'dead-letters': ['info', 'Parked', 'This queue gets the dead letters of others.'],
  'letters-dropped': ['bad', 'Dropped', 'They died here, and had no route.'],
};

// Waiting dead letters may outlast their queue, so their button leads to their durable.
function noticeButton(host, {kind, queue, stored_as: durable}) {
  const options = {looks: 'small', about: `of ${queue || host.name}`};
  const where = durable ? {store: host.store, name: durable} : {store: host.inner_stores[1], name: 'letters'};
  if (kind === 'letters-wait') return action('Show those', () => go('durable', where), options);
  return kind === 'dead-letters' && action('Retry all', () => retry(host, queue), {...options, denied: cannotAdminister(host.cluster) || cannotBrowse(host.store)});
}

/** Returns the view of a card with the queues of all virtual hosts that have dead letters. */
export function lettersOfQueues(live) {
  const pages = new Pages(25, () => list.refresh());
  const list = live(async () => allHosts().length > 0 ? api.peek('/amqp/notices', {kinds: Object.keys(STATES).join(), offset: pages.offset, limit: pages.limit}) : undefined, 3000);
  const columns = [
    {title: 'Queue', cell: n => [n.queue ? queueLink(n.queue, n.vhost) : 'Any queue', h('small', `in ${n.vhost}`)]},
    {title: 'State', kind: 'text', cell: n => [badge(...STATES[n.kind]), h('small', STATES[n.kind][2])]},
    number('Dead letters', n => format.number(n.messages)),
    number('Oldest', n => n.age ? age(n.age) : format.UNKNOWN),
    {title: 'Actions', kind: 'actions', cell: n => hostNamed(n.vhost) && noticeButton(hostNamed(n.vhost), n)},
  ];
  return () => loaded(list, data => [warnings(data.warnings), card({title: 'In queues'},
    table({
      label: 'Dead letters in queues', rows: data.notices, key: n => JSON.stringify([n.vhost, n.queue, n.kind, n.stored_as]), columns,
      empty: data.warnings.length > 0 ? empty('None seen', 'Some may exist.')
        : empty('No queue has parked or waiting dead letters', 'The page of a queue says how many messages have died there, and where they go.'),
    }),
    pages.footer(data.total))]);
}
