// What has happened on all servers, the newest first.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {loaded, silentServers} from '../parts/problem.js';
import {Pages, table} from '../parts/table.js';
import {badge, card, choices, empty, heading, matches, searchField} from '../parts/widgets.js';

const KEPT = 1000; // events
const RANKS = {info: 0, warning: 1, error: 2};
const TONES = {info: 'plain', warning: 'warning', error: 'bad'};

export function eventsPage({parameters, live}) {
  let {search = '', least = 'info'} = parameters;
  let numbered = 0;
  const pages = new Pages(50);
  const log = live(async before => {
    const page = await api.peek('/events', {after: before?.next, limit: KEPT});
    const events = [...page.events.map(event => ({...event, key: ++numbered})).reverse(), ...before?.events ?? []];
    return {...page, events: events.sort((a, b) => Date.parse(b.time) - Date.parse(a.time)).slice(0, KEPT)};
  }, 2000);

  function list({events, unreachable}) {
    const rows = events.filter(e => (RANKS[e.severity] ?? 0) >= (RANKS[least] ?? 0) && matches(search, e.text, e.kind, e.server, e.cluster));
    return [silentServers(unreachable), card({},
      table({
        label: 'Events', rows: pages.of(rows), key: event => event.key, columns: COLUMNS,
        empty: events.length > 0 ? empty('No events found', 'No event fits this filter.') : empty('No events', 'New events appear here by themselves.'),
      }),
      pages.footer(rows.length))];
  }

  return {
    title: 'Events',
    view: () => [
      heading('Events', {
        about: 'What has happened on all servers, the newest first.',
        actions: [
          searchField('Search events', search, text => remember({search: search = text})),
          choices('Severity', [['info', 'All'], ['warning', 'Warnings and errors'], ['error', 'Errors']], least, severity => remember({least: least = severity})),
        ],
      }),
      loaded(log, list),
    ],
  };
}

const COLUMNS = [
  {title: 'Time', kind: 'nowrap light', cell: e => format.dateTime(e.time)},
  {title: 'Kind', kind: 'double nowrap bare', cell: e => badge(TONES[e.severity] ?? 'plain', [e.kind, h('span.unseen', `, ${e.severity}`)])},
  {title: 'Event', kind: 'text bare', cell: e => e.text},
  {title: 'Seen by', cell: e => format.names([e.server, ...e.also ?? []])},
];
