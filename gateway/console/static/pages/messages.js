// Browses, searches and deletes the messages of an endpoint. Browsing changes nothing: subscribers still receive the messages.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {cannotAdminister, cannotAdministerAll, cannotBrowse, cannotPublish, mayRead, session} from '../lib/state.js';
import {hostOf, isInner} from '../lib/vhosts.js';
import {publishToExchange} from '../parts/amqp-publish.js';
import {Cursor} from '../parts/cursor.js';
import {action, ask} from '../parts/dialog.js';
import {BRIEF, WHOLE, details, excerpt} from '../parts/message.js';
import {loaded, problem} from '../parts/problem.js';
import {publish} from '../parts/publish.js';
import {table} from '../parts/table.js';
import {badge, banner, card, choices, empty, field, heading, nameField} from '../parts/widgets.js';

const LIMIT = 25;

const sorted = new WeakMap(); // the endpoints for each answer of the session; there may be many

function endpoints() {
  const {data} = session;
  if (!sorted.has(data)) sorted.set(data, [...new Set([...data.may?.browse ?? [], ...data.may?.publish ?? []])].filter(name => !isInner(name)).sort());
  return sorted.get(data);
}

export function messagesPage({parameters, live}) {
  // The search that the list shows. The form may differ until the user submits it.
  let query = {endpoint: endpoints()[0], durable: '', text: '', matcher: '', from: '', order: 'newest', ...parameters};
  const cursor = new Cursor(() => found.refresh());
  const found = live(async () => !query.endpoint || cannotBrowse(query.endpoint) ? undefined : browse(query, cursor.from));
  const store = live(async () => query.endpoint && storeOf(query.endpoint));

  function search(changes) {
    if (changes.endpoint && changes.endpoint !== query.endpoint) queueMicrotask(() => store.restart());
    query = {...query, ...changes};
    remember(query);
    cursor.reset();
    found.restart();
  }

  function form() {
    const submit = event => {
      event.preventDefault();
      search(Object.fromEntries(new FormData(event.currentTarget.form ?? event.currentTarget)));
    };
    return h('form.padded.filters', {role: 'search', onsubmit: submit},
      nameField('Endpoint', endpoints(), {name: 'endpoint', short: true, value: query.endpoint, onchange: submit}),
      field('Durable', {name: 'durable', short: true, value: query.durable, placeholder: 'any'}),
      field('Text', {name: 'text', value: query.text, placeholder: 'in body, key, fields or headers'}),
      field('Matcher', {name: 'matcher', value: query.matcher, code: true, placeholder: '{"origin":"LAS"}'}),
      field('From', {name: 'from', short: true, value: query.from, placeholder: 'id, or 10m ago'}),
      h('button.button.primary', 'Search'));
  }

  function list({messages, next, lineage}) {
    const {endpoint, durable} = query;
    const summary = messages.length > 0 && `${format.count(messages.length, 'message')}, as of ${format.clock(found.time)}`;
    const orders = choices('Order', [['newest', 'Newest first'], ['oldest', 'Oldest first']], query.order, order => search({order}));
    const deleteButton = m => action('Delete', () => remove(m, durable, lineage), {
      looks: 'small danger', about: `message ${format.messageID(m.id)}`,
      denied: store.data ? cannotAdminister(store.data.cluster) : !mayRead() && cannotAdministerAll(),
      impossible: !durable && 'A message is deleted from one durable. Enter its name in the field "Durable", and search again.',
    });
    return h('section.card',
      h('header', orders, action('Refresh', () => found.refresh(), {looks: 'small'})),
      table({label: 'Messages', rows: messages, key: m => m.id, columns: columns(endpoint, durable, messages, deleteButton), empty: nothing(query, next)}),
      cursor.footer(summary, next));
  }

  const publishHere = async () => hostOf(query.endpoint)
    ? publishToExchange(hostOf(query.endpoint))
    : publish(query.endpoint, await storeOf(query.endpoint).catch(() => undefined));
  return {
    title: 'Messages',
    view: () => [
      heading('Messages', {
        about: 'Browsing changes nothing: subscribers still receive these messages.',
        actions: query.endpoint && action('Publish a message', publishHere, {denied: cannotPublish(query.endpoint)}),
      }),
      !query.endpoint ? card({}, empty('No endpoints', 'The realm has no endpoint at which you may browse or publish.')) : [
        h('div.card', form()),
        h('p.unseen', {role: 'status'}, found.data && `Found ${format.count(found.data.messages.length, 'message')}.`),
        cannotBrowse(query.endpoint) ? banner('info', 'You may not browse here', h('p', cannotBrowse(query.endpoint))) : loaded(found, list),
      ],
    ],
  };
}

// next is the id at which the page begins, unless it is the first one. "From" names the oldest message in both orders.
function browse({endpoint, durable, text, matcher, from, order}, next) {
  const newest = order !== 'oldest';
  const id = (newest ? null : next) ?? format.parseMessageID(from);
  const start = id ? {from_id: id} : {from_time: from.replace(/\s*ago\s*$/, '').trim()};
  return api.get(api.path`/endpoints/${endpoint}/messages`, {durable, text, matcher: matcher.trim(), ...start, ...newest && {newest_first: true, until_id: next}, limit: LIMIT, ...BRIEF});
}

async function storeOf(endpoint) {
  return mayRead() ? (await api.peek('/stores', {endpoint})).stores[0] : undefined;
}

function nothing({text, matcher, from}, next) {
  if (next) return empty('No messages found so far', 'The search has not reached the end of the store. "Next" continues it.');
  return empty(text || matcher || from ? 'No messages found' : 'No messages', 'This page shows the messages that a durable has not acknowledged, and those that the store retains.');
}

const columns = (endpoint, durable, messages, deleteButton) => [
  {title: 'Message', kind: 'nowrap', cell: m => [
    action(`Message ${format.messageID(m.id)}`, () => show(endpoint, durable, m), {looks: 'link'}),
    h('small', format.dateTime(m.stamp)),
    m.count > 0 && badge(m.count > 1 ? 'warning' : 'plain', format.count(m.count, 'delivery', 'deliveries')),
  ]},
  {title: 'Content', kind: 'text most bare', cell: excerpt},
  messages.some(m => m.key) && {title: 'Key', cell: m => m.key && h('span.excerpt.key', m.key)},
  messages.some(m => m.body_bytes) && {title: 'Body', kind: 'number', cell: m => m.body_bytes > 0 && format.bytes(m.body_bytes)},
  {title: 'Actions', kind: 'actions', cell: m => h('div.row', deleteButton(m))},
];

// With the lineage of the page, the server refuses if the id has come to name another message.
function remove(message, durable, lineage) {
  const name = `message ${format.messageID(message.id)}`;
  ask({
    title: `Delete ${name} from ${durable}?`,
    body: () => [
      h('div.content', excerpt(message)),
      h('p', `The durable ${durable} of ${message.store} does not deliver this message again. Other durables keep it. You cannot undo it.`),
      h('p.muted', 'A subscriber that has already received the message may still process it. In a map or last-value durable, this deletes the key.'),
    ],
    confirm: 'Delete', danger: true,
    async run(_, call) {
      const {messages} = await api.post(api.path`/stores/${message.store}/durables/${durable}/messages/purge`, {ids: [message.id], lineage}, call);
      return messages > 0 ? `Deleted ${name} from ${durable}.` : `The durable ${durable} no longer had ${name}.`;
    },
  });
}

async function show(endpoint, durable, message) {
  let error;
  if (message.truncated) {
    try {
      const {messages} = await api.get(api.path`/endpoints/${endpoint}/messages`, {durable, from_id: message.id, ...WHOLE});
      if (messages[0]?.id === message.id) message = messages[0]; // otherwise it was acknowledged meanwhile
    } catch (failure) {
      error = failure;
    }
  }
  const content = [error && problem(error, 'The console cannot load the whole body'), details(message, ['Store', message.store])];
  ask({title: `Message ${format.messageID(message.id)}`, wide: true, body: () => content});
}
