// The buttons that the pages of a store and of a durable share.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go, href} from '../lib/route.js';
import {cannotAdminister, cannotBrowse, cannotPublish} from '../lib/state.js';
import {action, ask} from './dialog.js';
import {publish} from './publish.js';

// Chooses an endpoint of the store that the user may use. Without such an endpoint, it gives the reason.
function through(store, cannot) {
  const endpoint = store.endpoints?.find(name => !cannot(name)) ?? store.endpoints?.[0];
  if (!endpoint) return {impossible: `No endpoint leads to the store ${store.name}. Add one in the realm editor.`};
  return {endpoint, denied: cannot(endpoint)};
}

export function browseButton(store, durable) {
  const {endpoint, ...why} = through(store, cannotBrowse);
  return action('Browse', () => go('messages', {endpoint, durable}), why);
}

/** Links a text to a message of a durable, with those behind it. It stays text if the user cannot browse the store. */
export function messageLink(text, store, durable, id) {
  const {endpoint, denied} = store ? through(store, cannotBrowse) : {};
  const from = format.messageID(id).replace(/^(?=\d+:)/, 'id '); // 1:15 alone could be a time
  return endpoint && !denied ? h('a', {href: href('messages', {endpoint, durable, from, order: 'oldest'})}, text) : text;
}

export function publishButton(store) {
  const {endpoint, ...why} = through(store, cannotPublish);
  return action('Publish a message', () => publish(endpoint, store), why);
}

/** The button purges the durable, or without one the whole store. */
export function purgeButton(store, durable) {
  const what = durable ? `the durable ${durable}` : `the store ${store.name}`;
  const route = api.path`/stores/${store.name}` + (durable ? api.path`/durables/${durable}` : '');
  const act = async () => {
    // The purge ends at the message that is the last one now, so it deletes no more than the dialog says.
    const now = await api.get(api.path`/stores/${store.name}`);
    const shown = durable && await api.get(route);
    const messages = durable ? shown.pending : now.messages;
    const spares = shown?.rules?.spare_held;
    if (messages === 0 || !Number(now.last_id)) return ask({title: 'There is nothing to purge', body: () => h('p', `No messages are in ${what}.`)});
    ask({
      title: `Purge ${what}?`,
      body: () => [
        h('p', spares ? 'This deletes up to ' : 'This deletes ', h('b', format.count(messages, 'message')),
          durable ? ' of this durable. Other durables keep theirs.' : ' from the store and all its durables.', ' You cannot undo it.'),
        spares && h('p', `It spares the messages that subscribers hold at that moment. They now hold ${format.number(shown.unacked)}.`),
        h('p.muted', `Messages after the id ${format.messageID(now.last_id)} stay.`),
      ],
      confirm: 'Purge', danger: true,
      run: async (_, call) => `Purged ${format.count((await api.post(route + '/purge', {until_id: now.last_id}, call)).messages, 'message')} from ${what}.`,
    });
  };
  return action('Purge', act, {denied: cannotAdminister(store.cluster), looks: 'danger'});
}
