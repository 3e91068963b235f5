// Browses and searches the messages of a queue. That takes none of them.

import * as api from '../lib/api.js';
import {h, redraw} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {cannotAdminister, cannotBrowse} from '../lib/state.js';
import {queueLink} from './amqp.js';
import {Cursor} from './cursor.js';
import {action, ask} from './dialog.js';
import {BRIEF, WHOLE, deliveries, details, excerpt} from './message.js';
import {loaded} from './problem.js';
import {deleteMessages, move, retry} from './queue-actions.js';
import {table} from './table.js';
import {card, choices, empty, field} from './widgets.js';

const LIMIT = 10;

export const SEARCH_HINT = 'message_id, or text in body, properties or headers';

/**
 * Returns a page of messages as {rows, next}. Each row is {queue, lineage, message}. One call of the server reads only a part of a
 * long queue, so this continues until the page is full. It calls more(rows) between the calls, and ends if that returns false.
 */
export async function readPage(host, queue, {text, newest, from, limit}, more) {
  const rows = [];
  let next = from;
  do {
    const start = newest ? {newest_first: true, until_id: next} : {from_id: next};
    const page = await api.get('/amqp/messages', {vhost: host.name, queue: queue.name, text, ...start, limit: limit - rows.length, ...BRIEF});
    rows.push(...page.messages.map(message => ({queue, lineage: page.lineage, message})));
    next = page.next;
  } while (next && rows.length < limit && more(rows));
  return {rows, next};
}

const nameOf = message => `message ${format.messageID(message.id)}`;
const lastDeath = ({message}) => message.amqp?.deaths?.[0];
const canReturn = row => lastDeath(row) && lastDeath(row).queue !== row.queue.name; // a retried message is already back
const selectionOf = rows => ({ids: rows.map(row => row.message.id), lineage: rows[0].lineage});

function buttons(host, row, small) {
  const options = (looks = '') => ({denied: cannotAdminister(host.cluster), looks: small ? `small ${looks}` : looks, about: small && nameOf(row.message)});
  const selection = selectionOf([row]);
  return [
    !small && action('Delete', () => deleteMessages(host, row.queue, selection), options('danger')),
    action('Move', () => move(host, row.queue.name, selection), options()),
    canReturn(row) && action('Retry', () => retry(host, row.queue.name, selection), options(small ? '' : 'primary')),
  ];
}

/** Opens the dialog of a message. known is what a list has shown of it. */
export async function showMessage(host, queue, id, known) {
  const {messages: [message], lineage} = await api.get('/amqp/messages', {vhost: host.name, queue: queue.name, from_id: id, ...WHOLE});
  const there = message?.id === id;
  const content = there ? details(message, ['Queue', queue.name])
    : [h('p', `This message ${known ? 'has left' : 'is not in'} the queue ${queue.name}.`), known && details(known)];
  ask({title: `Message ${format.messageID(id)}`, wide: true, body: () => content, buttons: there && buttons(host, {queue, lineage, message})});
}

/** With chosen, a Map from ids to rows, the rows are of one queue, and the user can choose among them. */
export function messageTable(host, rows, none, chosen) {
  const box = row => h('input', {
    type: 'checkbox', 'aria-label': `Choose ${nameOf(row.message)}`, created: element => element.checked = chosen.has(row.message.id),
    onchange: event => event.target.checked ? chosen.set(row.message.id, row) : chosen.delete(row.message.id),
  });
  return table({
    label: 'Messages', rows, key: row => `${row.message.id} ${row.queue.name}`, empty: none,
    columns: [
      {title: 'Message', kind: 'nowrap', cell: (row, {queue, message: m} = row) => [
        h('div.check', chosen && box(row), action(`Message ${format.messageID(m.id)}`, () => showMessage(host, queue, m.id, m), {looks: 'link'})),
        h('small', format.dateTime(m.stamp)),
        deliveries(m),
      ]},
      !chosen && {title: 'Queue', kind: 'text', cell: row => queueLink(row.queue.name, host.name)},
      {title: 'Content', kind: 'text half bare', cell: row => excerpt(row.message)},
      rows.some(lastDeath) && {title: 'Died', kind: 'text', cell: row => lastDeath(row) && [lastDeath(row).reason, h('small', 'in ', queueLink(lastDeath(row).queue, host.name))]},
      {title: 'Actions', kind: 'actions', cell: row => h('div.row', buttons(host, row, true))},
    ],
  });
}

/** Returns the view of a card with the messages of a queue. queue() gives the promise of its row. */
export function queueMessages({parameters, live}, host, queue) {
  let {text = '', first = 'oldest'} = parameters;
  let early = []; // the rows of a search that has not ended
  const chosen = new Map();
  const cursor = new Cursor(() => found.restart());
  const found = live(async (_, wanted) => {
    early = [];
    if (cannotBrowse(host.store)) return;
    return readPage(host, await queue(), {text, newest: first === 'newest', from: cursor.from, limit: LIMIT}, rows => {
      if (wanted()) early = rows;
      redraw();
      return wanted();
    });
  });

  function search(changes) {
    ({text = text, first = first} = changes);
    remember({text, first});
    cursor.reset();
    chooseNone();
  }

  // The list is drawn anew, without its ticks.
  function chooseNone() {
    chosen.clear();
    found.restart();
  }

  // The server searches the content of messages. This finds one by the number that the list shows.
  function byNumber() {
    const id = format.parseMessageID(text);
    return id > 0 && action(`Open message ${format.messageID(id)}`, async () => showMessage(host, await queue(), id));
  }

  function form() {
    const onsubmit = event => {
      event.preventDefault();
      search({text: new FormData(event.currentTarget).get('text').trim()});
    };
    return h('form.padded.filters', {role: 'search', onsubmit},
      field('Search this queue', {name: 'text', value: text, placeholder: SEARCH_HINT}),
      h('button.button.primary', 'Search'),
      byNumber(),
      choices('Order', [['oldest', 'Oldest first'], ['newest', 'Newest first']], first, order => search({first: order})));
  }

  function actions(rows) {
    const picked = [...chosen.values()]; // on all pages
    const [which, selection] = picked.length > 0 ? [`${picked.length} chosen`, selectionOf(picked)] : [text ? 'found' : 'all', {text}];
    const known = picked.length > 0 ? picked : rows;
    const options = {denied: cannotAdminister(host.cluster), looks: 'small'};
    const after = () => chosen.size > 0 && chooseNone();
    return [
      known.some(canReturn) && action(`Retry ${which}`, () => retry(host, known[0].queue.name, selection, after), options),
      known.length > 0 && action(`Move ${which}`, () => move(host, known[0].queue.name, selection, after), options),
      picked.length > 0 && action(`Delete ${which}`, () => deleteMessages(host, known[0].queue, selection, after), {...options, looks: 'small danger'}),
      picked.length > 0 && action('Choose none', chooseNone, {looks: 'small'}),
      action('Refresh', () => found.refresh(), {looks: 'small'}),
    ];
  }

  const list = ({rows, next}) => [
    messageTable(host, rows, text ? empty('No messages found', 'The search has reached the end of the queue.') : empty('No messages', 'Press "Refresh" to look again.'), chosen),
    cursor.footer(h('span', {role: 'status'}, `${format.count(rows.length, 'message')}, as of ${format.clock(found.time)}`), next),
  ];

  return () => cannotBrowse(host.store)
    ? card({title: 'Messages'}, empty('You may not browse here', cannotBrowse(host.store)))
    : card({title: 'Messages', actions: actions(found.data?.rows ?? early)}, form(),
      text && found.loading && !found.data ? [early.length > 0 && messageTable(host, early, null, chosen), h('p.empty', 'Searching…')] : loaded(found, list));
}
