// One durable: its figures, rules and subscribers, and the actions pause, resume, rewind, purge and delete.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go, href} from '../lib/route.js';
import {cannotAdminister} from '../lib/state.js';
import {hostOf, isBuffer, isInner} from '../lib/vhosts.js';
import {partOfHost} from '../parts/amqp.js';
import {durableBadges, keyed, oldestDue} from '../parts/backlog.js';
import {action, ask, done} from '../parts/dialog.js';
import {loaded} from '../parts/problem.js';
import {charts, watch} from '../parts/realm-charts.js';
import {browseButton, messageLink, purgeButton} from '../parts/store-actions.js';
import {Pages, table} from '../parts/table.js';
import {badge, banner, card, empty, facts, field, heading, tiles} from '../parts/widgets.js';

export function durablePage({parameters: {store: storeName = '', name = ''}, live}) {
  const route = api.path`/stores/${storeName}/durables/${name}`;
  const pages = new Pages(10);
  const samples = watch(live, {store: storeName, durable: name});
  const store = live(() => api.peek(api.path`/stores/${storeName}`), 10_000);
  const durable = live(async () => {
    const data = await api.peek(route).catch(error => {
      samples.interrupt(error.reason !== 'UNREACHABLE');
      throw error;
    });
    samples.addDurable(keyed(data) ? {...data, pending: 0} : data); // values of keys are not a backlog
    return data;
  }, 1000);
  const here = location.hash;
  const queue = hostOf(storeName) && !isInner(storeName) && live(async () => {
    const there = await queuePageOf(storeName, name);
    if (there && location.hash === here) location.replace(there);
  });

  return {
    title: name,
    section: 'durables',
    view: () => [
      heading(name, {
        trail: [['Stores', href('stores')], [storeName, href('store', {name: storeName})]],
        badges: durable.data && [badge('plain', `${durable.data.type} durable`), durableBadges(durable.data)],
        actions: durable.data && store.data && !queue?.loading && actions(route, store.data, durable.data),
      }),
      loaded(durable, d => [
        partOfHost(storeName),
        diagnosis(d),
        d.stuck_keys && d.state !== 'suspended' && stuck(d, store.data),
        keyed(d) ? keyTiles(d) : backlogTiles(d),
        h('div.columns.three', charts(samples, keyed(d) ? ['turnover'] : ['turnover', 'backlog'])),
        h('div.columns', rules(d), properties(d, store.data)),
        subscribers(d, store.data, pages),
      ]),
    ],
  };
}

const DIAGNOSES = {
  'paused': ['An operator has paused this durable', 'It delivers nothing until you press "Resume".'],
  'no-subscriber': ['This durable has no subscriber', 'Its messages wait until a program subscribes.'],
  'stuck': ['This durable is stuck', 'Its subscribers hang, fail on a message, or are far behind. Open its oldest message, and see below who holds messages.'],
};

// Says why messages wait. The frame of the page reports a suspension.
function diagnosis({state}) {
  const [title, text] = DIAGNOSES[state] ?? [];
  return title && banner('warning', title, h('p', text));
}

const keyTiles = d => tiles(
  ['Keys', format.number(d.pending), format.bytes(d.bytes ?? 0)],
  ['Values written', format.number(d.matched), 'so far'],
  ['Subscribers', format.number(d.subscribers), 'follow the changes']);

const backlogTiles = d => tiles(
  ['Pending', format.number(d.pending), [format.bytes(d.bytes ?? 0), d.delayed && `${format.number(d.delayed)} delayed`,
    d.leaving && `${format.number(d.leaving)} leaving`].filter(Boolean).join(', ')],
  ['Oldest message', oldestDue(d), d.oldest_due_age ? 'has been due that long' : 'is due'],
  ['Unacknowledged', format.number(d.unacked), `held by ${format.count(d.subscribers, 'subscriber')}`],
  ['Acknowledged', format.number(d.acked), `of ${format.number(d.matched)} so far`],
  lettersTile(d));

// The durable of a queue has no page of its own. One that has lost its queue keeps this page.
async function queuePageOf(store, durable) {
  const vhost = hostOf(store).name;
  const {queues} = await api.peek('/amqp/queues', {vhost, search: durable});
  const queue = queues.find(q => q.stored_as === durable) ?? queues.find(q => q.name === durable);
  return queue && href('queue', {vhost, name: queue.name});
}

const RULES = {
  key: 'Key field', key_order: 'Order by key', message_ttl: 'Message time to live', message_limit: 'Message limit', byte_limit: 'Size limit', discard: 'At a limit',
  max_deliveries: 'Most deliveries', dead_letter: 'Dead-letter store', discard_failed: 'Delete dead letters', backoff: 'Back-off', ack_timeout: 'Time to acknowledge',
  redelivery: 'Redelivery to', group_lease: 'Lease of a group', priorities: 'Priority levels', priority: 'Priority field', spare_held: 'Spare held messages',
  dead_letter_expired: 'Dead letters of expired messages', dead_letter_discarded: 'Dead letters of discarded messages',
};

const lettersOf = d => href('dead-letters', {store: d.rules.dead_letter, origin_store: d.store, durable: d.name});

const AT_LIMIT = {oldest: 'discard the oldest', newest: 'discard the newest', refuse: 'refuse publishers'};

/** Returns the reasons for which the present rules make a dead letter of a message. */
const letterReasons = ({rules = {}}) => ['failed', rules.dead_letter_expired && 'expired', rules.dead_letter_discarded && 'discarded'].filter(Boolean);

function lettersTile(d) {
  const count = letterReasons(d).reduce((sum, reason) => sum + (d.dropped?.[reason] ?? 0), 0);
  const unnamed = d.rules?.discard_failed ? 'no store keeps them' : 'failed so far'; // the rules do not name the built-in store
  const where = d.rules?.dead_letter ? ['sent to ', h('a', {href: lettersOf(d)}, d.rules.dead_letter)] : unnamed;
  return ['Dead letters', format.number(count), where];
}

function rules(d) {
  if (!d.rules) return card({title: 'Rules'}, empty('The rules are not known', 'The realm definition at this server does not list the durable.'));
  const write = {
    dead_letter: name => h('a', {href: href('store', {name})}, name), byte_limit: format.bytes, message_limit: format.number, backoff: list => list.join(', '),
    discard: how => AT_LIMIT[how] ?? how, message_ttl: format.inDays,
  };
  const shown = {...!keyed(d) && {max_deliveries: 'no limit'}, ...d.rules};
  const keys = [...new Set([...Object.keys(RULES), ...Object.keys(shown)])].filter(key => key in shown);
  return card({title: 'Rules', actions: d.rules.dead_letter && h('a.button.small', {href: lettersOf(d)}, 'Its dead letters')}, h('div.padded', facts(
    ...keys.map(key => [RULES[key] ?? key, shown[key] === true ? 'yes' : (write[key] ?? String)(shown[key])]),
    ['Prefetch', format.number(d.prefetch)],
    ['Deleted when unused for', d.ttl > 0 && format.duration(d.ttl / 1e9)],
    ['Matcher', d.matcher ? h('code', d.matcher) : 'every message', d.matcher && 'long'])));
}

function stuck({name, stuck_keys: {count, full, key, first_id: id, waiting, for_s: seconds = 0}}, store) {
  return banner('warning', count > 0 ? `${format.count(count, 'key is', 'keys are')} stuck` : 'Too many keys are unfinished',
    count > 0 && h('p', `${key ? `The key ${key}` : 'A key'} has waited ${format.duration(seconds)} for the acknowledgement of `,
      messageLink(`message ${format.messageID(id)}`, store, name, id), `, with ${format.number(waiting ?? 0)} more behind it.`),
    full && h('p', 'The durable serves no new key.'));
}

function properties(d, store) {
  return card({title: 'Properties'}, h('div.padded', facts(
    ['Cluster', d.cluster],
    ['Created by', d.dynamic ? 'a client' : 'the definition'],
    ['Template', d.template],
    ['Rules of its own', Object.keys(d.own_rules ?? {}).join(', ')],
    ...(d.levels ?? []).map((n, level) => [`Pending at priority ${level}`, n > 0 && format.number(n)]).reverse(),
    ['Leaving', d.leaving > 0 && `${format.number(d.leaving)} expired or discarded, waiting for the dead-letter store`],
    [keyed(d) ? 'Id of the oldest value' : 'Oldest pending id', d.pending > 0 && messageLink(format.messageID(d.first_id), store, d.name, d.first_id)],
    ['Expires in', d.expires > 0 && format.duration(d.expires / 1e9)],
    ['Dropped otherwise', Object.entries(d.dropped ?? {}).filter(([reason]) => !letterReasons(d).includes(reason))
      .map(([reason, n]) => `${format.number(n)} ${reason}`).join(', ')])));
}

const STATES = {waiting: 'waits for messages', working: 'works', idle: 'is idle', gone: 'has gone', unknown: 'has not called this leader'};

function subscribers({subscribed = [], name}, store, pages) {
  const workers = subscribed.some(s => s.state);
  return card({title: 'Subscribers'},
    table({
      label: 'Subscribers', rows: pages.of(subscribed.map((s, i) => ({...s, i}))), key: s => `${s.client} ${s.i}`,
      empty: empty('No subscribers', 'The durable keeps its messages until one connects.'),
      columns: [
        {title: 'Client', cell: s => [s.name || (s.state === 'unknown' ? 'not known' : 'without a name'),
          h('small', [s.client, s.user && `user ${s.user}`, s.address].filter(Boolean).join(' · '))]},
        workers && {title: 'State', kind: 'double',
          cell: s => [STATES[s.state] ?? 'subscribes', s.last_call && h('small', `last call ${format.dateTime(s.last_call)}`)]},
        workers && {title: 'Oldest message', cell: s => s.oldest_id ? messageLink(format.messageID(s.oldest_id), store, name, s.oldest_id) : format.UNKNOWN},
        {title: 'Unacknowledged', kind: 'number', cell: s => [format.number(s.unacked), s.leases > 0 && h('small', format.count(s.leases, 'lease'))]},
      ].filter(Boolean),
    }),
    pages.footer(subscribed.length));
}

function actions(route, store, durable) {
  const denied = cannotAdminister(store.cluster);
  const resume = async () => {
    await api.post(route + '/resume');
    done(`Resumed ${durable.name}.`);
  };
  if (isInner(store.name) || isBuffer(store.name, durable.name)) { // the server refuses all else
    return [browseButton(store, durable.name), durable.paused && action('Resume', resume, {denied}), !keyed(durable) && purgeButton(store, durable.name)];
  }
  return [
    browseButton(store, durable.name),
    !keyed(durable) && [
      durable.paused ? action('Resume', resume, {denied, looks: 'primary'}) : action('Pause', () => pause(route, durable), {denied}),
      action('Rewind', () => rewind(route, durable), {denied}),
    ],
    purgeButton(store, durable.name),
    action('Delete', () => remove(route, durable), {denied, looks: 'danger', impossible: !durable.dynamic && 'The realm definition lists this durable. Remove it in the realm editor.'}),
  ];
}

function pause(route, {name}) {
  ask({
    title: `Pause the durable ${name}?`,
    body: () => h('p', 'The durable keeps collecting messages, but delivers none until you resume it. Subscribers stay connected.'),
    confirm: 'Pause',
    async run(_, call) {
      await api.post(route + '/pause', {}, call);
      return `Paused ${name}.`;
    },
  });
}

function rewind(route, {name}) {
  let from = 'earliest';
  let typed = '';
  const options = [['earliest', 'The earliest retained message'], ['id', 'A message id'], ['time', 'A time']];
  ask({
    title: `Rewind the durable ${name}?`,
    body: () => [
      h('p', 'The durable delivers messages again that its store has retained. Subscribers then process them a second time.'),
      field('Begin at', {name: 'from', options, onchange: event => [from, typed] = [event.target.value, '']}),
      from === 'id' && field('Message id', {name: 'id', required: true, pattern: String.raw`\s*(\d+:)?\d+\s*`, hint: 'As the page Messages shows it, such as 1500 or 2:1500.'}),
      from === 'time' && field('Time', {name: 'time', type: 'datetime-local', step: 1, required: true, oninput: event => typed = event.target.value,
        hint: typed ? `That is ${format.zoned(typed)}.` : 'In the time zone of this browser.'}),
    ],
    confirm: 'Rewind', danger: true,
    async run({id, time}, call) {
      const start = id ? {from_id: id.trim()} : {earliest: true};
      const answer = await api.post(route + '/rewind', time ? {from_time: new Date(time).toISOString()} : start, call);
      return answer.from_id ? `Rewound ${name} to message ${format.messageID(answer.from_id)}.` : `The store has no message that recent, so ${name} delivers none again.`;
    },
  });
}

function remove(route, {name, store, pending, subscribers}) {
  ask({
    title: `Delete the durable ${name}?`,
    body: () => h('p', 'This deletes the durable with its ', h('b', format.count(pending, 'pending message')), '. ',
      subscribers > 0 && `It disconnects ${format.count(subscribers, 'subscriber')}. `, 'You cannot undo it.'),
    confirm: 'Delete', danger: true,
    async run(_, call) {
      await api.remove(route, call);
      go('store', {name: store});
      return `Deleted the durable ${name}.`;
    },
  });
}
