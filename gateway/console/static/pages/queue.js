// One queue of AMQP: why it grows, its consumers, messages, dead letters, settings and bindings.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {trend} from '../lib/queue-flow.js';
import {href} from '../lib/route.js';
import {cannotAdminister, cannotBrowse, isSuspended} from '../lib/state.js';
import {publishButton} from '../parts/amqp-publish.js';
import {CONSUMER, bindingsCard, client, count, features, inHost, limit, number, oldest, pairs, place, queueBadges, settings} from '../parts/amqp.js';
import {action, done} from '../parts/dialog.js';
import {loaded, warnings} from '../parts/problem.js';
import {deleteQueue, durableRoute, pauseQueue, purgeQueue, readQueue} from '../parts/queue-actions.js';
import {lettersCard, waitingCard} from '../parts/queue-letters.js';
import {queueMessages, showMessage} from '../parts/queue-messages.js';
import {charts, watch} from '../parts/realm-charts.js';
import {Listing, Pages} from '../parts/table.js';
import {banner, card, empty, facts, heading, tiles} from '../parts/widgets.js';

const TELLING = 3; // seconds, before which a trend says little

export const queuePage = inHost(({parameters, live}, host) => {
  const {name = ''} = parameters;
  const listing = (kind, more) => new Listing({parameters: {}, live}, `/amqp/${kind}`, {order: '', limit: 10, more: {vhost: host.name, queue: name, ...more}});
  const [consumers, bindings, waitingPages] = [listing('consumers', {detail: true}), listing('bindings'), new Pages(10)];
  let flow;
  const queue = live(async (_, wanted) => {
    const row = await readQueue(host.name, name, true);
    if (wanted() && flow?.storedAs !== row.stored_as) { // a program may declare the queue again
      flow?.stop();
      flow = follow(live, host, row);
    }
    return row;
  }, 2000);
  const messages = queueMessages({parameters, live}, host, () => readQueue(host.name, name));

  function content(q) {
    const [rates, durable] = [trend(flow.samples.over(0)), flow.durable.data];
    const rate = n => format.approximate(n && Math.round(n * 100) / 100);
    return [
      warnings(q.warnings),
      !isSuspended(host.cluster) && diagnosis(q, rates, consumers.rows.data),
      tiles(
        ['Ready', count(q.ready), durable && `${format.bytes(durable.bytes ?? 0)} in the queue`],
        ['Unacknowledged', count(q.unacked), format.count(q.consumers, 'consumer')],
        ['Oldest message', oldest(q), 'ready or held'],
        ['Arrived', rate(rates.arrived), 'messages/s'],
        ['Acknowledged', rate(rates.acknowledged), 'messages/s']),
      waitingCard(host, q, waitingPages),
      h('div.columns.three', charts(flow.samples, ['turnover', 'depth'])),
      q.consumers > 0 && consumersCard(host, q, consumers),
      messages(),
      h('div.columns', lettersCard(host, q, durable?.dropped), settingsCard(host, q, durable)),
      bindingsCard(bindings, empty('No bindings', 'Only the default exchange leads here, with the name of the queue as routing key.')),
    ];
  }

  return {
    title: name,
    view: () => [
      heading(name, {
        trail: [['Queues', href('queues', {vhost: host.name})]], about: `Queue in the virtual host ${host.name}`,
        badges: queue.data && queueBadges(queue.data, host.name), actions: queue.data && actions(host, queue.data),
      }),
      loaded(queue, content),
    ],
  };
});

// Keeps the durable of a queue and its samples up to date.
function follow(live, host, queue) {
  const samples = watch(live, {store: host.store, durable: queue.stored_as});
  const durable = live(async () => {
    const data = await api.peek(durableRoute(host, queue)).catch(error => {
      samples.interrupt(error.reason !== 'UNREACHABLE');
      throw error;
    });
    samples.addDurable(data);
    return data;
  }, 1000);
  return {storedAs: queue.stored_as, samples, durable, stop: () => [samples, durable].forEach(one => one.stop())};
}

// Says why messages wait in a cluster that runs.
function diagnosis(q, {seconds, arrived, acknowledged, growth}, list) {
  const say = (tone, title, ...texts) => banner(tone, title, h('p', texts.filter(Boolean).join(' ')));
  const notice = q.detail?.notice;
  if (q.paused) return say('warning', 'An operator has paused this queue', 'It delivers nothing until you press "Resume".');
  if (q.consumers === 0 && q.ready > 0) {
    if (notice === 'dead-letters') return say('info', 'Dead letters are parked here', 'Open one to see why it died. Retry them once you have fixed the cause.');
    if (q.detail?.delays) return say('info', 'This queue delays messages', 'They continue to its dead letter exchange when their time to live ends.');
    return say('warning', 'This queue has no consumer', 'Its messages wait until a program consumes or gets them.');
  }
  const active = list?.consumers.length === q.consumers ? list.consumers.filter(k => k.active) : [];
  const full = active.length > 0 && active.every(k => k.prefetch > 0 && k.unacked >= k.prefetch) && 'Each consumer holds as many messages as its prefetch allows.';
  const backlog = seconds >= TELLING && q.ready > 0 && q.detail?.oldest_age >= TELLING * 1e9;
  if (backlog && acknowledged === 0) {
    return say('warning', 'The consumers acknowledge nothing', `They have acknowledged no message for at least ${format.duration(Math.floor(seconds))}.`, full,
      'They may hang, or fail on each message. Open the messages that they hold.');
  }
  if (backlog && growth > 0) {
    return say('warning', 'This queue grows: its consumers are too slow',
      `Each second, ${format.approximate(arrived)} messages arrive, and the consumers acknowledge ${format.approximate(acknowledged)}.`, full, 'Add consumers, or make them faster.');
  }
  if (backlog && growth < 0) return say('info', 'This queue shrinks', `At this rate, it is empty in ${format.duration(Math.ceil(q.ready / -growth))}.`);
  return notice === 'stuck' && say('warning', 'This queue is stuck', `Its oldest message has waited ${oldest(q)}.`, full, 'Open the messages that its consumers hold.');
}

function consumersCard(host, queue, list) {
  const link = id => cannotBrowse(host.store) ? h('span', format.messageID(id)) : action(format.messageID(id), () => showMessage(host, queue, id), {looks: 'link'});
  const held = ({held: ids = [], unacked}) => ids.length > 0 && h('div.row', ids.map(link), unacked > ids.length && h('span.muted', `and ${format.number(unacked - ids.length)} more`));
  return loaded(list.rows, data => [warnings(data.warnings), card({title: 'Consumers'}, list.table(data.total, {
    label: 'Consumers', rows: data.consumers, key: k => `${place(k)} ${k.tag}`, empty: empty('No consumers seen', 'They may just have gone.'),
    columns: [
      CONSUMER,
      {title: 'Client', kind: 'text', cell: client},
      number('Prefetch', k => limit(k.prefetch)),
      number('Unacked', k => count(k.unacked)),
      {title: 'Holds the messages', kind: 'text third', cell: held},
    ],
  }))]);
}

function settingsCard(host, q, durable) {
  return card({title: 'Settings'}, h('div.padded.stack',
    facts(
      ['Features', features(q) || 'none'],
      ['Cluster', host.cluster],
      ['Stored as', q.stored_as, 'long'],
      ['Most deliveries', durable?.rules?.max_deliveries],
      ...(durable?.levels ?? []).map((n, level) => [`Messages at priority ${level}`, n > 0 && format.number(n)]).reverse()),
    settings(q).length > 0 && pairs('Arguments', settings(q))));
}

function actions(host, q) {
  const denied = cannotAdminister(host.cluster);
  const resume = async () => {
    await api.post(durableRoute(host, q) + '/resume');
    done(`Resumed ${q.name}.`);
  };
  return [
    publishButton(host, {key: q.name}),
    q.paused ? action('Resume', resume, {denied, looks: 'primary'}) : action('Pause', () => pauseQueue(host, q), {denied}),
    action('Purge', () => purgeQueue(host, q.name), {denied, looks: 'danger'}),
    action('Delete', () => deleteQueue(host, q.name), {denied, looks: 'danger'}),
  ];
}
