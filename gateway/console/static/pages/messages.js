// Browses, searches and deletes the messages of an endpoint. Browsing changes nothing: subscribers still receive the messages.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {cannotAdminister, cannotAdministerAll, cannotBrowse, cannotPublish, mayRead, session} from '../lib/state.js';
import {parseStart} from '../lib/start.js';
import {hostOf, isInner} from '../lib/vhosts.js';
import {publishToExchange} from '../parts/amqp-publish.js';
import {Cursor} from '../parts/cursor.js';
import {deleteMessage} from '../parts/delete-message.js';
import {action, ask} from '../parts/dialog.js';
import {BRIEF, WHOLE, deliveries, details, excerpt} from '../parts/message.js';
import {loaded, problem} from '../parts/problem.js';
import {publish} from '../parts/publish.js';
import {table} from '../parts/table.js';
import {banner, card, choices, empty, field, heading, nameField} from '../parts/widgets.js';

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
  const found = live(async (_, wanted) => !query.endpoint || cannotBrowse(query.endpoint) ? undefined : browse(query, cursor.from, wanted));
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
      const values = Object.fromEntries(new FormData(event.currentTarget.form ?? event.currentTarget));
      if (values.durable !== query.durable) values.durable = values.durable.trim(); // a name from a link stays as it is
      search(values);
    };
    return h('form.padded.filters', {role: 'search', onsubmit: submit},
      nameField('Endpoint', endpoints(), {name: 'endpoint', short: true, value: query.endpoint, onchange: submit}),
      field('Durable', {name: 'durable', short: true, value: query.durable, placeholder: 'any'}),
      field('Text', {name: 'text', value: query.text, placeholder: 'in body, key, fields or headers'}),
      field('Matcher', {name: 'matcher', value: query.matcher, code: true, placeholder: '{"origin":"LAS"}'}),
      field('From', {name: 'from', value: query.from, placeholder: 'id, time, 10m ago'}),
      h('button.button.primary', 'Search'));
  }

  function list({messages, next, lineage, start}) {
    const {endpoint, durable} = query;
    const summary = messages.length > 0 && `${format.count(messages.length, 'message')}, as of ${format.clock(found.time)}`;
    const orders = choices('Order', [['newest', 'Newest first'], ['oldest', 'Oldest first']], query.order, order => search({order}));
    const deleteButton = m => action('Delete', () => deleteMessage(m, durable, lineage), {
      looks: 'small danger', about: `message ${format.messageID(m.id)}`,
      denied: store.data ? cannotAdminister(store.data.cluster) : !mayRead() && cannotAdministerAll(),
    });
    return h('section.card',
      h('header', orders, h('span.muted.wraps', understood(start)), action('Refresh', () => found.refresh(), {looks: 'small'})),
      table({label: 'Messages', rows: messages, key: m => m.id, columns: columns(endpoint, durable, messages, deleteButton), empty: nothing(query)}),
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

// One call of the server reads only a part of a large store, so this continues until it finds a message, or the end.
// next is the id at which the page begins, unless it is the first one. "From" names the oldest message in both orders.
async function browse({endpoint, durable, text, matcher, from, order}, next, wanted) {
  const newest = order !== 'oldest';
  const start = parseStart(from);
  const first = {from_id: start.id && format.parseMessageID(start.id), from_time: start.time?.toISOString() ?? start.age};
  for (;;) {
    const range = newest ? {...first, newest_first: true, until_id: next} : next ? {from_id: next} : first;
    const page = await api.get(api.path`/endpoints/${endpoint}/messages`, {durable, text, matcher: matcher.trim(), ...range, limit: LIMIT, ...BRIEF});
    const ended = !page.next || page.next === next;
    if (page.messages.length > 0 || ended || !wanted()) return {...page, start};
    next = page.next;
  }
}

// Says how the console has read the field "From".
function understood({id, time, age}) {
  if (id) return `From the id ${id}`;
  if (time) return `From ${format.zoned(time)}`;
  return age && `From ${age} ago`;
}

async function storeOf(endpoint) {
  return mayRead() ? (await api.peek('/stores', {endpoint})).stores[0] : undefined;
}

function nothing({text, matcher, from}) {
  return empty(text || matcher || from ? 'No messages found' : 'No messages', 'This page shows the messages that a durable has not acknowledged, and those that the store retains.');
}

const columns = (endpoint, durable, messages, deleteButton) => [
  {title: 'Message', kind: 'nowrap', cell: m => [
    action(`Message ${format.messageID(m.id)}`, () => show(endpoint, durable, m), {looks: 'link'}),
    h('small', format.dateTime(m.stamp)),
    deliveries(m),
  ]},
  messages.some(m => m.key) && {title: 'Key', cell: m => m.key && h('span.excerpt.key', m.key)},
  {title: 'Content', kind: 'text most bare', cell: excerpt},
  messages.some(m => m.body_bytes) && {title: 'Body', kind: 'number', cell: m => m.body_bytes > 0 && format.bytes(m.body_bytes)},
  {title: 'Actions', kind: 'actions', cell: m => h('div.row', deleteButton(m))},
];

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
