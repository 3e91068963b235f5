// The dead letters of queues, and those of a store. An operator sends them back, or deletes them.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href, remember} from '../lib/route.js';
import {cannotAdminister} from '../lib/state.js';
import {allHosts, hostOf} from '../lib/vhosts.js';
import {Cursor} from '../parts/cursor.js';
import {action, ask} from '../parts/dialog.js';
import {BRIEF, WHOLE, details, excerpt} from '../parts/message.js';
import {loaded} from '../parts/problem.js';
import {lettersOfQueues} from '../parts/queue-letters.js';
import {table} from '../parts/table.js';
import {banner, card, empty, field, heading, nameField} from '../parts/widgets.js';

const LIMIT = 25;

const route = store => api.path`/stores/${store}/dead-letters`;

export function deadLettersPage({parameters, live}) {
  let query = {store: '', origin_store: '', durable: '', matcher: '', ...!hostOf(parameters.store) && parameters};
  const queues = lettersOfQueues(live);
  const storeFirst = Boolean(query.store); // a link has named it
  const filter = () => ({origin_store: query.origin_store, durable: query.durable, matcher: query.matcher.trim()});
  const filtered = () => Object.values(filter()).some(Boolean);
  const cursor = new Cursor(() => letters.refresh());
  const stores = live(async () => {
    const names = (await api.peek('/dead-letters')).stores.filter(name => !hostOf(name));
    if (!query.store && names.length > 0) search({store: names[0]});
    return names;
  }, 10_000);
  const clusters = new Map(); // by store
  const cannotSee = store => clusters.has(store) ? cannotAdminister(clusters.get(store)) : null;
  const letters = live(async () => {
    const {store} = query;
    if (!store) return;
    const {cluster, retained: total = 0} = await api.peek(api.path`/stores/${store}`);
    clusters.set(store, cluster);
    return cannotSee(store) ? undefined : {...await api.peek(route(store), {...filter(), from_id: cursor.from, limit: LIMIT, ...BRIEF}), total};
  }, 3000);

  function search(changes) {
    query = {...query, ...changes};
    remember(query);
    cursor.reset();
    letters.restart();
  }

  function form(names) {
    const submit = event => {
      event.preventDefault();
      search(Object.fromEntries(new FormData(event.currentTarget.form ?? event.currentTarget)));
    };
    return h('div.card', h('form.padded.filters', {role: 'search', onsubmit: submit},
      nameField('Dead-letter store', names, {name: 'store', value: query.store, onchange: submit}),
      field('From the durable', {name: 'durable', value: query.durable, placeholder: 'any durable'}),
      field('Of the store', {name: 'origin_store', short: true, value: query.origin_store, placeholder: 'any'}),
      field('Matcher', {name: 'matcher', value: query.matcher, code: true, placeholder: '{"origin":"LAS"}'}),
      h('button.button.primary', 'Search')));
  }

  function list(data) {
    return card({title: `The store ${query.store} has ${format.count(data.total, 'dead letter')}`},
      table({
        label: 'Dead letters', rows: data.letters, key: letter => letter.id, columns: columns(query.store),
        empty: filtered() ? empty('No dead letters found', 'No dead letter fits this search.') : empty('No dead letters', 'No durable has sent one to this store, or an operator has handled them all.'),
      }),
      (data.next || cursor.from) && cursor.footer('The oldest first', data.next));
  }

  function actions() {
    const denied = cannotSee(query.store);
    const which = filtered() ? 'found' : 'all';
    return [
      action(`Retry ${which}`, () => retry(query.store, filter()), {denied}),
      action(`Delete ${which}`, () => purge(query.store, filter()), {denied, looks: 'danger'}),
    ];
  }

  return {
    title: 'Dead letters',
    view: () => [
      heading('Dead letters', {
        about: 'Messages that a subscriber rejected, or that failed too often. Retry them once you have fixed the cause.',
        actions: query.store && allHosts().length === 0 && actions(),
      }),
      allHosts().length > 0 && [!storeFirst && queues(), query.store && h('div.heading', h('h2', 'In stores'), h('div.row', actions()))],
      loaded(stores, names => !query.store
        ? allHosts().length === 0 && card({}, empty('No dead-letter stores', ['Give a durable the key ', h('code', 'dead_letter'), ' in the ', h('a', {href: href('realm')}, 'realm editor'), '.']))
        : [form(names), cannotSee(query.store) ? banner('info', 'You may not see these dead letters', h('p', cannotSee(query.store))) : loaded(letters, list)]),
      allHosts().length > 0 && storeFirst && queues(),
    ],
  };
}

const columns = store => [
  {title: 'Dead letter', kind: 'nowrap', cell: l => [action(`Dead letter ${format.messageID(l.id)}`, () => show(store, l), {looks: 'link'}), h('small', format.dateTime(l.time))]},
  {title: 'From the durable', kind: 'text', cell: l => [h('a', {href: href('durable', {store: l.store, name: l.durable})}, l.durable), h('small', `of ${l.store}`)]},
  {title: 'Reason', kind: 'text', cell: l => [h('span.excerpt', l.error ? `${l.reason}: ${l.error}` : l.reason), h('small', format.count(l.deliveries, 'failed delivery', 'failed deliveries'))]},
  {title: 'Content', kind: 'text', cell: l => excerpt(l.message)},
  {title: 'Actions', kind: 'actions', cell: l => h('div.row',
    action('Retry', () => retry(store, {ids: [l.id]}), {looks: 'small', about: `dead letter ${format.messageID(l.id)}`}),
    action('Delete', () => purge(store, {ids: [l.id]}), {looks: 'small danger', about: `dead letter ${format.messageID(l.id)}`}))},
];

async function show(store, letter) {
  if (letter.message.truncated) {
    const {letters} = await api.get(route(store), {from_id: letter.id, ...WHOLE});
    if (letters[0]?.id === letter.id) letter = letters[0];
  }
  const content = details({body_bytes: letter.bytes, ...letter.message},
    ['Reason', letter.reason, 'long'], ...(letter.error ? [['Last error', letter.error, 'long']] : []),
    ['From the durable', `${letter.durable} of ${letter.store}`], ['Failed deliveries', letter.deliveries],
    ['Original id', format.messageID(letter.origin_id)], ['Published', format.dateTime(letter.origin_time)]);
  ask({title: `Dead letter ${format.messageID(letter.id)}`, wide: true, body: () => content});
}

// Counts the letters. The selection that it returns has none that arrive while the user thinks.
async function counted(store, verb, selection) {
  const {letters, until_id: until} = await api.post(`${route(store)}/${verb}`, {...selection, dry_run: true});
  if (letters === 0) ask({title: 'No dead letters', body: () => h('p', 'No dead letter fits. Another operator may have handled them.')});
  return {letters, selection: {...selection, until_id: until}};
}

async function retry(store, wanted) {
  const {letters, selection} = await counted(store, 'redrive', wanted);
  if (letters === 0) return;
  ask({
    title: `Retry ${format.count(letters, 'dead letter')}?`,
    body: () => [
      h('p', 'Each dead letter returns to the durable that it came from, and to no other. Its deliveries are counted from the beginning.'),
      field('Publish to this endpoint instead', {name: 'endpoint', hint: 'Optional. All durables of its store then get the messages.'}),
    ],
    confirm: 'Retry',
    async run({endpoint}, call, progress) {
      const {letters: sent, lost} = await api.post(route(store) + '/redrive', {...selection, endpoint}, {...call, progress});
      if (!lost?.length) return `Retried ${format.count(sent, 'dead letter')}.`;
      return {
        title: `Retried ${format.count(sent, 'dead letter')}`,
        body: () => banner('warning', 'Some dead letters stay',
          h('ul', lost.map(origin => h('li', `${format.count(origin.letters, 'dead letter')} from ${origin.durable} of ${origin.store}`))),
          h('p', endpoint ? 'No durable at that endpoint wants them.'
            : 'Their durable no longer exists, or keeps only the newest message of each key. Retry them, and give an endpoint.')),
      };
    },
  });
}

async function purge(store, wanted) {
  const {letters, selection} = await counted(store, 'purge', wanted);
  if (letters === 0) return;
  ask({
    title: `Delete ${format.count(letters, 'dead letter')}?`,
    body: () => h('p', `This deletes the dead letters from the store ${store}. You cannot undo it.`),
    confirm: 'Delete', danger: true,
    run: async (_, call, progress) => `Deleted ${format.count((await api.post(route(store) + '/purge', selection, {...call, progress})).letters, 'dead letter')}.`,
  });
}
