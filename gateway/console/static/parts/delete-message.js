// The dialog that deletes one message: from a durable that holds it, or from the whole store.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {mayRead} from '../lib/state.js';
import {hostOf, plainName} from '../lib/vhosts.js';
import {ask} from './dialog.js';
import {excerpt} from './message.js';
import {banner, field} from './widgets.js';

const MOST_ASKED = 20; // durables
const WHOLE_STORE = '';

const routeOf = (store, durable) => api.path`/stores/${store}` + (durable ? api.path`/durables/${durable}` : '');

// Asks the durables with the largest backlogs whether they hold a message. more says that others may hold it too.
async function holdersOf(store, selection) {
  const {durables} = await api.get(routeOf(store) + '/durables', {sort: '-pending', limit: MOST_ASKED + 1, inner: false});
  const filled = durables.filter(d => d.pending > 0).map(d => d.name);
  const asked = filled.slice(0, MOST_ASKED);
  const answers = await Promise.all(asked.map(name => api.post(routeOf(store, name) + '/messages/purge', {...selection, dry_run: true})));
  return {names: asked.filter((_, i) => answers[i].messages > 0), more: filled.length > asked.length};
}

/** durable is that of the search, if any. With the lineage of the page, the server refuses if the id has come to name another message. */
export async function deleteMessage(message, durable, lineage) {
  const {store} = message;
  const name = `message ${format.messageID(message.id)}`;
  const selection = {ids: [message.id], lineage};
  const {names, more} = durable ? {names: [durable]} : await holdersOf(store, selection);
  const retains = mayRead() && (await api.get(routeOf(store))).retained > 0;
  const options = names.map(one => [one, `The durable ${plainName(store, one)}`]);
  if (!hostOf(store)) options.push([WHOLE_STORE, `The whole store ${store}`]);
  if (options.length === 0) return ask({title: 'No queue found', body: () => h('p', `Enter the durable that holds ${name} in the field "Durable".`)});
  let [[from]] = options;
  const hint = more && 'Further durables may hold it. To choose one of them, search with its name in the field "Durable".';
  ask({
    title: `Delete ${name}?`,
    body: () => [
      h('div.content', excerpt(message)),
      field('Delete it from', {name: 'holder', options, hint, onchange: event => from = event.target.value}),
      h('p', from === WHOLE_STORE ? 'This deletes the message from all durables, links and the retention of the store.'
        : 'This deletes the message from this durable. Other durables keep it.', ' You cannot undo it.'),
      from !== WHOLE_STORE && retains && banner('warning', 'The store retains messages',
        h('p', 'A rewind or a new durable can deliver this one again. To prevent that, delete it from the whole store.')),
      h('p.muted', 'A subscriber that has already received the message may still process it. In a map or last-value durable, this deletes the key.'),
    ],
    confirm: 'Delete', danger: true,
    async run(_, call) {
      const {messages} = await api.post(routeOf(store, from) + '/messages/purge', selection, call);
      if (messages > 0) return `Deleted ${name} from ${from || `the store ${store}`}.`;
      return `${from ? `The durable ${from}` : `The store ${store}`} no longer had ${name}.`;
    },
  });
}
