// Shows and changes the log level of each component, on each server.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {cannotAdministerAll} from '../lib/state.js';
import {action, ask} from '../parts/dialog.js';
import {loaded, silentServers} from '../parts/problem.js';
import {table} from '../parts/table.js';
import {badge, card, field, heading} from '../parts/widgets.js';

const LEVELS = ['debug', 'info', 'warn', 'error'];
const PERIODS = [['5m', '5 minutes'], ['30m', '30 minutes'], ['2h', '2 hours'], ['', 'Until the server restarts']];

export function logLevelsPage({live}) {
  const levels = live(() => api.peek('/log-levels'), 3000);
  return {
    title: 'Log levels',
    view: () => [
      heading('Log levels', {
        about: 'Each server writes its log to standard error. A change takes effect at once.',
        actions: action('Reset all', reset, {denied: cannotAdministerAll()}),
      }),
      loaded(levels, ({servers, unreachable}) => [silentServers(unreachable), card({}, table({
        label: 'Log levels',
        rows: [...new Set(servers.flatMap(server => server.components.map(c => c.component)))],
        key: component => component,
        columns: [
          {title: 'Component', cell: component => component},
          {title: 'Levels', kind: 'text bare', cell: component => h('div.row.spaced', groups(servers, component))},
          {title: 'Actions', kind: 'actions', cell: component =>
            h('div.row', action('Change', () => change(component, servers), {looks: 'small', about: component, denied: cannotAdministerAll()}))},
        ],
      }))]),
    ],
  };
}

// Shows each level of a component once, with the servers that have it.
function groups(servers, component) {
  const all = new Map();
  for (const {server, components} of servers) {
    const {level, start, until} = components.find(c => c.component === component) ?? {};
    if (!level) continue;
    const key = `${level} ${until ? format.clock(until) : ''}`;
    all.set(key, {level, start, until, names: [...all.get(key)?.names ?? [], server]});
  }
  return [...all.values()].map(({level, start, until, names}) => h('span', badge(level === start ? 'plain' : 'warning', level), ' ',
    h('span.muted', `on ${format.names(names)}`, until && `, until ${format.clock(until)}`)));
}

function report(text, {unreachable}) {
  return unreachable?.length > 0 ? {title: 'Some servers were not changed', body: () => [h('p', text), silentServers(unreachable)]} : text;
}

function change(component, servers) {
  ask({
    title: `Change the log level of ${component}`,
    body: () => [
      field('Level', {name: 'level', options: LEVELS}),
      field('Server', {name: 'server', options: [['', 'All servers'], ...servers.map(({server}) => server)]}),
      field('For', {name: 'period', options: PERIODS, hint: 'Then the level of the start returns.'}),
    ],
    confirm: 'Change',
    run: async ({level, server, period}, call) =>
      report(`${component} logs at the level ${level} now.`, await api.post('/log-levels', {levels: `${component}=${level}`, for: period, server}, call)),
  });
}

function reset() {
  ask({
    title: 'Reset all log levels?',
    body: () => h('p', 'Each server returns to the levels with which it started.'),
    confirm: 'Reset',
    run: async (_, call) => report('Reset the log levels.', await api.post('/log-levels', {reset: true}, call)),
  });
}
