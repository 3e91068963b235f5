// The dialogs that change a queue or its messages. Each counts at the moment when it opens.
// host is a virtual host of lib/vhosts.js, and queue a row of GET /amqp/queues. after is called when chosen messages have left their queue.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go} from '../lib/route.js';
import {ask, askAfter} from './dialog.js';
import {banner, field} from './widgets.js';

export const durableRoute = (host, {stored_as: durable}) => api.path`/stores/${host.store}/durables/${durable}`;

/** Returns a queue, with the warnings of its list. */
export async function readQueue(vhost, name, detail) {
  const {queues: [queue], warnings} = await api.peek('/amqp/queues', {vhost, queue: name, detail, limit: 1});
  if (queue?.name === name) return {...queue, warnings};
  if (warnings.length > 0) throw unknown(warnings);
  throw new api.ApiError({reason: 'NOT_FOUND', message: `The virtual host ${vhost} has no queue "${name}"`, advice: 'Check the name. It may have been deleted meanwhile.'});
}

const unknown = warnings => new api.ApiError({reason: 'UNAVAILABLE', message: `The state of the queue is not known: ${warnings.join('; ')}`, retryable: true});

async function counted(host, name) {
  const queue = await readQueue(host.name, name);
  if (queue.warnings.length > 0 || queue.ready === undefined) throw unknown(queue.warnings);
  return queue;
}

const letters = n => h('b', format.count(n, 'dead letter'));

export function pauseQueue(host, queue) {
  ask({
    title: `Pause the queue ${queue.name}?`,
    body: () => h('p', 'The queue keeps collecting messages, but delivers none until you resume it. Consumers stay connected.'),
    confirm: 'Pause',
    async run(_, call) {
      await api.post(durableRoute(host, queue) + '/pause', {}, call);
      return `Paused ${queue.name}.`;
    },
  });
}

// A purge ends at the message that was the last one before the count. So it spares the dead letters that take the new room.
const lastID = async host => (await api.get(api.path`/stores/${host.store}`)).last_id;

export async function purgeQueue(host, name) {
  const until = await lastID(host);
  const queue = await counted(host, name);
  if (queue.ready === 0 || !Number(until)) return ask({title: 'There is nothing to purge', body: () => h('p', `The queue ${name} has no ready messages.`)});
  ask({
    title: `Purge the queue ${name}?`,
    body: () => [
      h('p', 'This deletes ', h('b', format.count(queue.ready, 'ready message')), '. You cannot undo it.'),
      queue.unacked > 0 && h('p', `It spares the messages that consumers hold at that moment. They now hold ${format.number(queue.unacked)}.`),
      queue.letters_incoming > 0 && h('p', 'It spares ', letters(queue.letters_incoming), ' waiting for room in this queue, so the queue fills again.'),
      queue.letters_waiting > 0 && h('p', 'It spares ', letters(queue.letters_waiting), ' from this queue, waiting for another one.'),
      h('p.muted', 'Messages that arrive from now on stay.'),
    ],
    confirm: 'Purge', danger: true,
    run: async (_, call) => `Purged ${format.count((await api.post(durableRoute(host, queue) + '/purge', {until_id: until}, call)).messages, 'message')} from the queue ${name}.`,
  });
}

/** Deletes the dead letters that wait between two queues. */
export async function purgeWaiting(host, waiting) {
  const until = await lastID(host);
  const {pending} = await api.get(durableRoute(host, waiting));
  ask({
    title: `Delete ${format.count(pending, 'waiting dead letter')}?`,
    body: () => h('p', 'This deletes ', letters(pending), ` from ${waiting.from}, waiting for ${waiting.to || 'a route'}. You cannot undo it.`),
    confirm: 'Delete', danger: true,
    run: async (_, call) => `Deleted ${format.count((await api.post(durableRoute(host, waiting) + '/purge', {until_id: until}, call)).messages, 'dead letter')}.`,
  });
}

export async function deleteQueue(host, name) {
  const {ready, unacked, consumers, stored_as: durable, letters_incoming: incoming = 0, letters_deleted_with_it: doomed = 0, letters_waiting: own} = await counted(host, name);
  ask({
    title: `Delete the queue ${name}?`,
    body: () => [
      h('p', 'This deletes the queue with its bindings and ', h('b', format.count(ready + unacked, 'message')), '. ',
        consumers > 0 && `It cancels ${format.count(consumers, 'consumer')}. `, 'You cannot undo it.'),
      doomed > 0 && h('p', 'It also deletes ', letters(doomed), ' waiting for room in this queue.'),
      incoming > doomed && h('p', 'It keeps ', letters(incoming - doomed), ' under at-least-once, for a new queue of this name.'),
      own > 0 && h('p', 'It spares ', letters(own), ' from this queue, waiting for another one.'),
    ],
    confirm: 'Delete', danger: true,
    async run(_, call) {
      await api.remove(`/amqp/queues?${new URLSearchParams({vhost: host.name, stored_as: durable})}`, call);
      go('queues', {vhost: host.name});
      return `Deleted the queue ${name}.`;
    },
  });
}

/** With the lineage of their page, the server refuses if the ids have come to name other messages. */
export function deleteMessages(host, queue, {ids, lineage}, after) {
  ask({
    title: `Delete ${format.count(ids.length, 'message')} from ${queue.name}?`,
    body: () => h('p', 'Other queues keep their copies. A consumer that has already received a message may still process it. You cannot undo it.'),
    confirm: 'Delete', danger: true,
    async run(_, call) {
      const {messages} = await api.post(durableRoute(host, queue) + '/messages/purge', {ids, lineage}, call);
      after?.();
      return `Deleted ${format.count(messages, 'message')} from ${queue.name}.`;
    },
  });
}

/** Asks for a queue, and then moves messages there. */
export function move(host, name, selection, after) {
  ask({
    title: `Move messages from ${name}`,
    body: () => field('To the queue', {name: 'to', required: true, hint: 'The next step counts the messages, and asks before it moves them.'}),
    confirm: 'Continue',
    run: ({to}) => planned({vhost: host.name, queue: name, ...selection, to}, after),
  });
}

/** Moves each message back to the queue in which it died. */
export function retry(host, name, selection, after) {
  return askAfter(`Retry messages of ${name}`, 'Counting the messages…', planned({vhost: host.name, queue: name, ...selection}, after));
}

// Returns the dialog that confirms a move. The move takes no message that arrives while the user thinks.
async function planned(request, after) {
  const plan = await api.post('/amqp/move', {...request, dry_run: true});
  const verb = request.to ? 'Move' : 'Retry';
  if (plan.messages === 0) return {title: `There is nothing to ${verb.toLowerCase()}`, body: () => remarks(plan) || h('p', 'No message fits. Another operator may have handled them.')};
  return {
    title: `${verb} ${format.count(plan.messages, 'message')}?`,
    body: () => [
      h('p', `Each message leaves ${request.queue}, and goes to the end of ${request.to ?? 'the queue in which it died'}. No other queue gets it.`),
      !request.to && targets(plan),
      remarks(plan),
    ],
    confirm: verb,
    async run(_, call, report) {
      const progress = ({messages = 0}) => report({messages, total_messages: Math.max(plan.messages, messages)});
      progress({});
      const result = await api.post('/amqp/move', {...request, until_id: plan.until_id, lineage: plan.lineage}, {...call, progress});
      after?.();
      const title = `Moved ${format.count(result.messages, 'message')}`;
      if (remarks(result)) return {title, body: () => [targets(result), remarks(result)]};
      return result.messages > 0 ? `${title} to ${format.names(result.targets.map(target => target.queue))}.` : `The queue ${request.queue} no longer had these messages.`;
    },
  };
}

const targets = result => h('ul', result.targets?.map(({queue, messages}) => h('li', `${format.count(messages, 'message')} to `, h('b', queue))));

function remarks({left, warnings}) {
  return (left?.length > 0 || warnings?.length > 0) && [
    left?.length > 0 && banner('warning', 'Some messages stay', h('ul', left.map(({messages, why}) => h('li', `${format.count(messages, 'message')}: ${format.sentence(why)}`)))),
    warnings?.map(text => banner('warning', 'Take care', h('p', format.sentence(text)))),
  ];
}
