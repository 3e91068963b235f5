// The links, columns and sentences that the pages of AMQP share.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {isSuspended} from '../lib/state.js';
import {allHosts, hostNamed, hostOf} from '../lib/vhosts.js';
import {loaded} from './problem.js';
import {argumentBadges} from './queue-arguments.js';
import {backlogBadges} from './states.js';
import {badge, banner, card, heading} from './widgets.js';

export const count = n => n === undefined ? 'unknown' : format.number(n);
export const limit = n => n ? format.number(n) : 'no limit';
export const number = (title, cell, sort) => ({title, kind: 'number', sort, cell});
export const place = row => [row.server, row.connection, row.channel].filter(part => part !== undefined).join('/');
export const client = row => [row.client, h('small', `${place(row)} in ${row.vhost}`)];

/** Leaves out the seconds after ten minutes, and the minutes after ten hours, so that an age fits into a tile. */
export function age(nanoseconds) {
  const seconds = nanoseconds / 1e9;
  const step = [3600, 60].find(unit => seconds >= 10 * unit) ?? 1;
  return format.duration(Math.floor(seconds / step) * step);
}

const flags = (...all) => all.filter(Boolean).join(', ');

/** Describes a queue or an exchange. */
export const features = x => flags(x.durable && 'durable', x.exclusive && 'exclusive', x.auto_delete && 'auto-delete', x.internal && 'internal',
  x.policy_name && `policy ${x.policy_name}`, x.operator_policy && `operator policy ${x.operator_policy}`, x.policy_waits && `its policy waits: ${x.policy_waits}`);

export const queueLink = (name, vhost) => h('a', {href: href('queue', {vhost, name})}, name);
export const exchangeLink = (name, vhost) => h('a', {href: href('exchange', {vhost, name})}, name || 'The default exchange');

const MOST_LINKS = 20;

/** Links the first of some queues. total counts all. */
export function queueLinks(names, vhost, total = names.length) {
  const shown = names.slice(0, MOST_LINKS);
  return [shown.map((name, i) => [i > 0 && ', ', queueLink(name, vhost)]), total > shown.length && ` and ${format.number(total - shown.length)} more`];
}

/** Names with values, one on each line. */
export const pairs = (label, all) => h('dl.pairs', {'aria-label': label}, all.map(([name, value]) => [h('dt', name), h('dd', value)]));

/** Returns [name, value] for the arguments of a row, and for what a policy has set. */
export const settings = ({arguments: own = {}, policy = {}}) => [...Object.entries(own), ...Object.entries(policy).map(([name, value]) => [name, `${value} (policy)`])];

export const ARGUMENTS = {title: 'Arguments', kind: 'text', cell: row => settings(row).length > 0 && h('ul', settings(row).map(pair => h('li', h('span.excerpt', pair.join(': ')))))};

export const CONSUMER = {title: 'Consumer', cell: k => [k.tag, h('small', flags(!k.active && 'waits for its turn', k.exclusive && 'exclusive', k.no_ack && 'no-ack'))]};

export const queueBadges = (q, vhost) => [
  backlogBadges(isSuspended(hostNamed(vhost)?.cluster) ? 'suspended' : q.detail?.notice, q.paused),
  q.detail?.notice === 'dead-letters' && badge('info', 'Has dead letters'),
  (q.letters_waiting > 0 || q.letters_incoming > 0) && badge('warning', 'Dead letters wait'),
];

export const oldest = q => q.detail?.oldest_age ? age(q.detail.oldest_age) : q.ready + q.unacked === 0 ? 'none' : format.UNKNOWN;

/** rates come from QueueRates. */
export const queueColumns = (vhost, rates) => [
  {title: 'Queue', kind: 'half', sort: 'name', cell: q => [
    h('div.row', queueLink(q.name, vhost), queueBadges(q, vhost), h('small', features(q))),
    argumentBadges(q),
  ]},
  number('Ready', q => count(q.ready), '-ready'),
  number('Unacked', q => count(q.unacked), '-unacked'),
  number('Consumers', q => count(q.consumers), '-consumers'),
  number('Oldest', oldest, '-oldest'),
  number('Arrived/s', q => format.approximate(rates.get(q.stored_as)?.arrived)),
  number('Acked/s', q => format.approximate(rates.get(q.stored_as)?.acknowledged)),
];

export const bindingColumns = vhost => [
  {title: 'Source', cell: b => exchangeLink(b.source, vhost)},
  {title: 'Destination', kind: 'text', cell: b => [(b.destination_type === 'queue' ? queueLink : exchangeLink)(b.destination, vhost), h('small', b.destination_type)]},
  {title: 'Routing key', kind: 'text', cell: b => b.routing_key},
  ARGUMENTS,
];

/** Shows a Listing of bindings. */
export function bindingsCard(list, empty, actions) {
  return card({title: 'Bindings', actions}, loaded(list.rows, ({vhost, bindings, total}) =>
    list.table(total, {label: 'Bindings', rows: bindings, key: b => JSON.stringify(b), columns: bindingColumns(vhost), empty})));
}

const NOTICES = {
  'stuck': n => `is stuck with ${format.count(n, 'message')}.`,
  'paused': n => `is paused with ${format.count(n, 'message')}.`,
  'no-consumer': n => `has ${format.count(n, 'message')} and no consumer.`,
  'dead-letters': n => `holds ${format.count(n, 'dead letter')}.`,
  'letters-wait': n => ['cannot pass ', h('a', {href: href('dead-letters')}, format.count(n, 'dead letter')), ' on.'],
};

/** Writes a row of GET /amqp/notices as sentences. */
export const noticeText = notice => [
  notice.queue ? ['The queue ', queueLink(notice.queue, notice.vhost), allHosts().length > 1 && [' of ', h('b', notice.vhost)]] : ['The virtual host ', h('b', notice.vhost)],
  ' ', NOTICES[notice.kind](notice.messages),
  notice.age > 0 && ` The oldest has waited ${age(notice.age)}.`,
];

/** Leads from a store of a virtual host to its queues. It is nothing for another store. */
export function partOfHost(store) {
  const vhost = hostOf(store)?.name;
  return vhost && banner('info', `This is a part of the virtual host ${vhost}`,
    h('p', 'Publish, move and delete messages at ', h('a', {href: href('queues', {vhost})}, 'its queues'), '.'));
}

/** Makes a page of one that needs the virtual host of its address as a second argument. */
export const inHost = make => page => {
  const host = hostNamed(page.parameters.vhost);
  const about = ['The realm definition does not list it. See ', h('a', {href: href('queues')}, 'the queues that exist'), '.'];
  return {section: 'queues', ...host ? make(page, host) : {title: 'No such virtual host', view: () => heading('No such virtual host', {about})}};
};
