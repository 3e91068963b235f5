// The queues, exchanges, bindings, consumers, connections and channels of AMQP. The servers search and page them.
// The queues have their own entry in the menu. The other lists share the entry AMQP.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {QueueRates} from '../lib/queue-flow.js';
import {go, href} from '../lib/route.js';
import {cannotAdminister} from '../lib/state.js';
import {hostNamed} from '../lib/vhosts.js';
import {publishButton} from '../parts/amqp-publish.js';
import {ARGUMENTS, CONSUMER, bindingColumns, client, count, exchangeLink, features, limit, number, place, queueColumns, queueLink} from '../parts/amqp.js';
import {action, done} from '../parts/dialog.js';
import {loaded, warnings} from '../parts/problem.js';
import {Listing} from '../parts/table.js';
import {badge, card, choices, empty, heading, nameField} from '../parts/widgets.js';

const QUEUES = {section: 'queues', title: 'Queues', about: 'The queues that programs for RabbitMQ have declared.'};
const OTHERS = {section: 'amqp', title: 'AMQP', about: 'How programs for RabbitMQ route their messages, and what they do now.'};
const TABS = {Topology: ['exchanges', 'bindings'], Programs: ['consumers', 'connections', 'channels']};

export function amqpPage(page) {
  const {vhost = '', queue = '', show} = page.parameters;
  const kind = KINDS.has(show) ? show : 'queues';
  const {title, columns, key, shared, ofQueue} = KINDS.get(kind);
  const entry = kind === 'queues' ? QUEUES : OTHERS;
  const more = {vhost, queue: ofQueue ? queue : '', detail: kind === 'queues' || null};
  const rates = new QueueRates();
  const list = new Listing(page, `/amqp/${kind}`, {order: kind === 'queues' ? 'name' : '', more});

  function rows(data) {
    if (data.vhosts.length === 0) {
      return empty('No virtual hosts', ['The section "amqp" of the realm definition lists them. Without AMQP, programs read from ',
        h('a', {href: href('durables')}, 'durables'), '.']);
    }
    const none = data.warnings.length > 0 ? empty(`No ${kind} seen`, 'Some may exist.') :
      list.search ? empty(`No ${kind} found`, 'None has this text in its names.') : empty(`No ${kind}`, 'Programs for RabbitMQ create them.');
    return list.table(data.total, {label: title, rows: data[kind], key: row => JSON.stringify(key(row)), columns: columns(data, rates.after(list.rows)), empty: none});
  }

  function chooser({vhosts, vhost: value = ''}) {
    const attributes = {name: 'vhost', value, short: true, onchange: event => go(entry.section, {show, vhost: event.target.value})};
    return vhosts.length > 1 && nameField('Virtual host', shared ? vhosts : ['', ...vhosts], attributes);
  }

  const actions = host => host && [
    h('a.button', {href: href('find', {vhost: host.name})}, 'Find a message'),
    h('a.button', {href: href('policies', {vhost: host.name})}, 'Policies'),
    publishButton(host),
    action('Export', () => exportDefinitions(host.name), {denied: cannotAdminister(host.cluster)}),
  ];

  const tabs = () => Object.entries(TABS).map(([label, names]) =>
    choices(label, names.map(name => [name, KINDS.get(name).title]), kind, name => go('amqp', {show: name, vhost})));

  return {
    title: entry.title,
    section: entry.section,
    view: () => [
      heading(entry.title, {about: entry.about, actions: shared && actions(hostNamed(vhost))}),
      h('div.row.bottom', entry === OTHERS && tabs(), list.searchField(`Search ${kind}`), list.rows.data && chooser(list.rows.data)),
      ofQueue && queue && h('p.muted', 'Only those of the queue ', h('b', queue), '.'),
      loaded(list.rows, data => [warnings(data.warnings), card({}, rows(data))]),
    ],
  };
}

// The browser saves the answer as it is, so large numbers stay exact.
async function exportDefinitions(vhost) {
  await api.save('/amqp/definitions', {vhost}, 'definitions.json');
  done(`Exported the queues, exchanges and bindings of the virtual host ${vhost}.`);
}

// shared: every server knows all rows. ofQueue: the parameter queue narrows the list.
const KINDS = new Map(Object.entries({
  queues: {title: 'Queues', shared: true, key: q => q.name, columns: ({vhost}, rates) => queueColumns(vhost, rates)},
  exchanges: {title: 'Exchanges', shared: true, key: x => x.name, columns: ({vhost}) => [
    {title: 'Exchange', cell: x => [exchangeLink(x.name, vhost), h('small', features(x))]},
    {title: 'Type', cell: x => x.type},
    ARGUMENTS,
  ]},
  bindings: {title: 'Bindings', shared: true, ofQueue: true, key: b => b, columns: ({vhost}) => bindingColumns(vhost)},
  consumers: {title: 'Consumers', shared: false, ofQueue: true, key: k => [place(k), k.tag], columns: () => [
    CONSUMER,
    {title: 'Queue', kind: 'text', cell: k => queueLink(k.queue, k.vhost)},
    {title: 'Client', kind: 'text', cell: client},
    number('Prefetch', k => limit(k.prefetch)),
    number('Unacked', k => count(k.unacked)),
  ]},
  connections: {title: 'Connections', shared: false, key: place, columns: () => [
    {title: 'Client', cell: c => [c.blocked && [badge('warning', 'Blocked'), ' '], client(c)]},
    {title: 'User', kind: 'text', cell: c => [c.user, h('small', c.address)]},
    {title: 'Connected since', kind: 'double', cell: c => h('span.nowrap', format.dateTime(c.since))},
    number('Channels', c => count(c.channels)),
    number('Consumers', c => count(c.consumers)),
    number('Unacked', c => count(c.unacked)),
  ]},
  channels: {title: 'Channels', shared: false, key: place, columns: () => [
    {title: 'Client', cell: client},
    {title: 'Mode', cell: c => c.mode ?? 'plain'},
    number('Prefetch', c => [limit(c.prefetch), c.global_prefetch > 0 && h('small', `${format.number(c.global_prefetch)} together`)]),
    number('Consumers', c => count(c.consumers)),
    number('Unacked', c => count(c.unacked)),
  ]},
}));
