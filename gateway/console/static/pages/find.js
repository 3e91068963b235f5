// Searches all queues of a virtual host, for an operator who knows the id of a message but not its queue.

import * as api from '../lib/api.js';
import {h, redraw} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {go, href, remember} from '../lib/route.js';
import {cannotBrowse} from '../lib/state.js';
import {allHosts} from '../lib/vhosts.js';
import {inHost} from '../parts/amqp.js';
import {problem, warnings} from '../parts/problem.js';
import {SEARCH_HINT, messageTable, readPage} from '../parts/queue-messages.js';
import {banner, card, empty, field, heading, nameField} from '../parts/widgets.js';

const MOST = 25; // messages, at which the search ends

// Returns the queues that may have messages. The shortest come first, because they answer at once.
async function filledQueues(vhost) {
  const queues = new Map();
  for (let offset = 0; ;) {
    const page = await api.get('/amqp/queues', {vhost, offset, limit: 1000});
    page.queues.filter(q => q.ready !== 0 || q.unacked !== 0).forEach(q => queues.set(q.name, q));
    offset += page.queues.length;
    if (offset >= page.total || page.queues.length === 0) return {queues: [...queues.values()].sort((a, b) => a.ready - b.ready), missing: page.warnings};
  }
}

export const findPage = inHost(({parameters, live}, host) => {
  let {text = ''} = parameters;
  let state = {rows: []}; // of the newest search
  const search = live(async (_, wanted) => {
    const mine = state = {rows: []};
    if (!text || cannotBrowse(host.store)) return;
    Object.assign(mine, await filledQueues(host.name));
    for (const queue of mine.queues) {
      const before = mine.rows;
      const show = rows => {
        Object.assign(mine, {rows: [...before, ...rows], at: queue.name});
        redraw();
        return wanted();
      };
      if (!show([]) || before.length >= MOST) return;
      try {
        show((await readPage(host, queue, {text, limit: MOST - before.length}, show)).rows);
      } catch (error) {
        if (!['NOT_FOUND', 'NO_SUCH_DURABLE'].includes(error.reason)) throw error; // otherwise the queue has gone meanwhile
      }
    }
  });

  function onsubmit(event) {
    event.preventDefault();
    text = new FormData(event.currentTarget).get('text').trim();
    remember({text});
    search.restart();
  }

  function results({rows, queues, missing, at}) {
    const ended = queues && !search.loading && !search.error;
    const waiting = queues?.reduce((sum, q) => sum + (q.letters_incoming ?? 0), 0) > 0;
    const summary = !ended ? `Searching ${at ?? 'the queues'}…` : rows.length >= MOST ? `These are the first ${MOST}. The page of a queue finds all of its messages.`
      : `Found ${format.count(rows.length, 'message')}. Searched ${format.count(queues.length, 'queue')} with messages, at ${format.clock(search.time)}.`;
    return [
      warnings(missing),
      search.error && problem(search.error, 'The search has not reached its end'),
      card({},
        rows.length > 0 ? messageTable(host, rows) : ended && empty('No messages found', 'A queue forgets a message when a consumer acknowledges it.'),
        !search.error && h('footer', h('span.muted.wraps', {role: 'status'}, summary),
          ended && (waiting || rows.length === 0) && h('a', {href: href('messages', {endpoint: host.store, text})}, 'Search waiting dead letters too'))),
    ];
  }

  return {
    title: 'Find a message',
    view: () => [
      heading('Find a message', {
        trail: [['Queues', href('queues', {vhost: host.name})]], about: `Searches all queues of the virtual host ${host.name}, and takes no message.`,
      }),
      h('div.card', h('form.padded.filters', {role: 'search', onsubmit},
        allHosts().length > 1 && nameField('Virtual host', allHosts().map(({name}) => name),
          {name: 'vhost', value: host.name, short: true, onchange: event => go('find', {vhost: event.target.value, text})}),
        field('Text', {name: 'text', value: text, placeholder: SEARCH_HINT, required: true, created: element => text || element.focus()}),
        h('button.button.primary', 'Search'))),
      cannotBrowse(host.store) ? banner('info', 'You may not browse here', h('p', cannotBrowse(host.store))) : text && results(state),
    ],
  };
});
