// The first page: health, the main figures, the longest queues, sites, links that do not forward, servers, and clusters with their members and leaders.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {QueueRates} from '../lib/queue-flow.js';
import {href} from '../lib/route.js';
import {session, status, suspendedClusters, unreachable} from '../lib/state.js';
import {INNER_PREFIX, allHosts, hostNamed, hostOf, isInner, plainName} from '../lib/vhosts.js';
import {noticeText, queueColumns} from '../parts/amqp.js';
import {loaded} from '../parts/problem.js';
import {charts, watch} from '../parts/realm-charts.js';
import {clusterBadges, leaderOf, linkBadge, serviceState, serviceTone, standbyBadge, standbyLag, suspendedTitle} from '../parts/states.js';
import {Pages, table} from '../parts/table.js';
import {badge, banner, card, empty, heading, meter, tiles} from '../parts/widgets.js';

const MOST_PROBLEMS = 5; // that the banner lists
const MOST_QUEUES = 5;
const LASTING = 3; // answers in a row

export function overviewPage({live}) {
  const health = live(askHealth, 2000);
  const amqp = (route, parameters) => live(async () => allHosts().length > 0 ? api.peek(route, parameters) : undefined, 3000);
  const ofQueues = amqp('/amqp/notices', {kinds: 'stuck,paused,no-consumer,letters-wait,dead-letters', limit: MOST_PROBLEMS});
  const [queues, rates] = [amqp('/amqp/queues', {sort: '-ready', detail: true, limit: MOST_QUEUES}), new QueueRates()];
  const innerStores = amqp('/stores', {search: INNER_PREFIX});
  const samples = watch(live);
  const [serverPages, clusterPages, sitePages, linkPages] = [10, 10, 10, 5].map(size => new Pages(size));
  return {
    title: 'Overview',
    view: () => [
      heading('Overview'),
      loaded(status, realm => [
        h('div', {role: 'status'}, verdict(realm, health, ofQueues)),
        figures(withoutInner(samples.newest?.values ?? {}, innerStores), realm.links ?? []),
        !queues.error && longestQueues(queues, rates),
        sites(realm, sitePages),
        haltedLinks(realm, linkPages),
        h('div.columns.three', charts(samples, ['flow', 'backlog', 'lag'])),
        servers(realm, serverPages),
        clusters(realm, clusterPages),
      ]),
    ],
  };
}

// Under load, a service is often behind for a moment. If nothing else is wrong, that counts only when it lasts.
async function askHealth(before) {
  const {attention, clusters, notices, more_notices: more = 0} = await api.get('/health');
  const behind = clusters.reduce((sum, cluster) => sum + cluster.voting - cluster.up_to_date, 0);
  const times = behind > 0 ? (before?.times ?? 0) + 1 : 0;
  return {times, notices, more, attention: attention.length === behind && times < LASTING ? [] : attention};
}

function verdict(realm, health, ofQueues) {
  if (unreachable()) return banner('info', 'The health is not known', h('p', 'The console has no connection to its server.'));
  if (!realm.revision) {
    return banner('info', 'The realm has no definition yet', h('p', 'Define clusters and stores in the ', h('a', {href: href('realm')}, 'realm editor'), '.'));
  }
  if (health.error) return banner('warning', 'The health is not known', h('p', format.sentence(health.error.message)));
  if (!health.data || !ofQueues.time && !ofQueues.error) return banner('info', 'Checking the health…', h('p', 'The console asks all servers.'));
  const problems = health.data.attention.map(text => text.replace(/^(server|cluster) /, word => word[0].toUpperCase() + word.slice(1)));
  const stopped = realm.clusters.filter(cluster => !leaderOf(cluster)).map(cluster => cluster.name);
  const judged = !ofQueues.error && ofQueues.data?.warnings.length === 0 ? ofQueues.data : null;
  const ofDurables = noticeItems(judged ? withoutQueues(health.data) : health.data);
  const waiting = [...ofDurables, ...judged ? queueItems(judged) : []];
  const urgent = ofDurables.length > 0 || judged?.notices.some(notice => notice.kind !== 'dead-letters'); // parking is what such a queue is for
  if (problems.length === 0 && stopped.length === 0) {
    const up = realm.servers.filter(server => server.up).length;
    return banner(urgent ? 'warning' : 'good', urgent ? 'Messages need attention' : 'The realm is healthy',
      waiting.length > 0 && h('ul', waiting),
      h('p', {class: waiting.length > 0 && 'muted'}, `Servers up: ${up} of ${realm.servers.length}. Each cluster has a leader, and all its services run.`),
      realm.read_only && h('p', format.sentence(realm.read_only.why)));
  }
  return banner(stopped.length > 0 ? 'bad' : 'warning', troubleTitle(stopped),
    h('ul', problems.slice(0, MOST_PROBLEMS).map(text => h('li', linked(format.sentence(text)))),
      problems.length > MOST_PROBLEMS && h('li', `And ${problems.length - MOST_PROBLEMS} more. "perdure status --check" lists all.`), waiting),
    leadersAfterLoss(realm));
}

function troubleTitle(stopped) {
  if (stopped.length > 0) return `No leader in ${format.names(stopped)}`;
  return suspendedClusters().length > 0 ? suspendedTitle(suspendedClusters()) : 'The realm needs attention';
}

// Names the leaders of the clusters that have lost a server.
function leadersAfterLoss(realm) {
  const down = realm.servers.filter(server => !server.up).map(server => server.name);
  const led = realm.clusters.filter(cluster => leaderOf(cluster) && cluster.services.some(service => down.includes(service.server)));
  return led.length > 0 && h('p', `Now ${format.names(led.map(cluster => `${cluster.leader} leads ${cluster.name}`))}.`);
}

// Links a problem to its link, store or durable. The text escapes or quotes unusual names, so these lead to the list.
function linked(text) {
  if (text.startsWith('link ')) {
    const [search, label] = text.includes(' is stalled ') ? ['stalled', 'the stalled links'] : ['', 'all links'];
    return h('p', `The ${text} See `, h('a', {href: href('links', {search})}, label), '.');
  }
  const [, full, why] = /^store ([\w.-]+): (.*)$/s.exec(text) ?? [];
  if (full) return h('p', 'The store ', h('a', {href: href('store', {name: full})}, full), `: ${why}`);
  if (!text.startsWith('durable ')) return text;
  const [, name, store, rest] = /^durable ([\w.-]+) of store ([\w.-]+): (.*)$/s.exec(text) ?? [];
  return h('p', name
    ? ['The durable ', h('a', {href: href('durable', {store, name})}, name), ' of ', h('b', store), `: ${rest}`]
    : [`The ${text} See `, h('a', {href: href('durables')}, 'all durables'), '.']);
}

// The doors judge queues better: they know which ones only delay messages. The notices of virtual hosts are the last ones.
function withoutQueues({notices, more}) {
  return {notices: notices.filter(notice => !hostOf(notice.store)), more: hostOf(notices.at(-1)?.store) ? 0 : more};
}

function queueItems({notices, total}) {
  const all = h('a', {href: href('queues', {order: '-oldest'})}, 'all queues');
  const rest = total > notices.length ? [[`And ${format.number(total - notices.length)} more. See `, all, '.']] : [];
  return [...notices.map(noticeText), ...rest].map(text => h('li', h('p', text)));
}

function longestQueues(list, rates) {
  const {vhost, queues = []} = list.data ?? {};
  if (queues.length === 0 || !hostNamed(vhost)) return null;
  const links = [['Find a message', 'find'], ['All queues', 'queues']].map(([text, page]) => h('a.button.small', {href: href(page, {vhost})}, text));
  return card({title: 'Longest queues', badges: allHosts().length > 1 && badge('plain', `in ${vhost}`), actions: links},
    table({label: 'Longest queues', rows: queues, key: q => q.name, columns: queueColumns(vhost, rates.after(list)).map(column => ({...column, sort: null}))}));
}

const WAITS = {
  'no-subscriber': messages => ` has ${messages} and no subscriber.`,
  'paused': messages => ` is paused with ${messages}.`,
  'stuck': messages => ` is stuck with ${messages}.`,
};

function noticeItems({notices, more}) {
  const hidden = Math.max(notices.length - MOST_PROBLEMS, 0) + more;
  const items = notices.slice(0, MOST_PROBLEMS).map(({kind, store, durable, messages, age}) => {
    const time = format.duration(Math.floor(age / 1e9));
    return h('li', h('p', kind === 'dead-letters'
      ? ['The store ', h('b', store), ' holds ', h('a', {href: href('dead-letters', {store})}, format.count(messages, 'dead letter')), `. The newest arrived ${time} ago.`]
      : ['The durable ', h('a', {href: href('durable', {store, name: durable})}, plainName(store, durable)), ' of ', h('b', store),
        WAITS[kind](format.count(messages, 'due message')), age > 0 && ` The oldest has waited ${time}.`]));
  });
  return hidden > 0 ? [...items, h('li', h('p', `And ${format.number(hidden)} more. See `, h('a', {href: href('durables')}, 'all durables'), '.'))] : items;
}

// The sums of the servers include the records of inner stores. The two answers are from different moments, so a difference can be negative.
function withoutInner(total, list) {
  if (allHosts().length === 0) return total;
  const stores = !list.error && list.data?.stores.filter(store => isInner(store.name));
  const outer = key => stores && total[key] != null ? Math.max(stores.reduce((rest, store) => rest - store[key], total[key]), 0) : null;
  return {...total, messages: outer('messages'), bytes: outer('bytes')};
}

// The backlog of links is not in that of durables. The charts lack it too, so the tile names it apart.
function figures(total, links) {
  const linked = links.reduce((sum, pair) => sum + (pair.backlog ?? 0), 0);
  const pending = total.delayed ? `pending, ${format.approximate(total.delayed)} delayed` : 'pending messages';
  return tiles(
    ['Published', format.approximate(total.published), 'messages/s'],
    ['Delivered', format.approximate(total.delivered), 'messages/s'],
    ['Backlog', format.approximate(total.pending), linked > 0 ? `${pending}, and ${format.approximate(linked)} more in links` : pending],
    ['Stored', format.bytes(total.bytes), total.messages == null ? 'in all stores' : `in ${format.count(total.messages, 'message')}`]);
}

function sites(realm, pages) {
  const names = [...new Set(realm.servers.map(server => server.site).filter(Boolean))];
  if (names.length === 0) return null;
  const attendance = name => {
    const all = realm.servers.filter(server => server.site === name);
    const up = all.filter(server => server.up).length;
    return badge(up === all.length ? 'plain' : up > 0 ? 'warning' : 'bad', `${name} · ${up} of ${all.length} up`);
  };
  const rows = realm.clusters.map(cluster => cluster.sites).filter(Boolean);
  return card({title: 'Sites', badges: [names.map(attendance), realm.promotion > 0 && badge('info', `After promotion ${realm.promotion}`)]},
    table({
      label: 'Sites', rows: pages.of(rows), key: row => row.cluster,
      empty: empty('No standby', 'No cluster has the key sites.'),
      columns: [
        {title: 'Cluster', cell: s => s.cluster},
        {title: 'Active site', cell: s => s.active},
        {title: 'Standby site', cell: s => [s.standby, h('small', s.sync ? 'sync' : 'async')]},
        {title: 'Protection', kind: 'text', cell: s => [standbyBadge(s), h('small', `A promotion loses: ${s.loses}`)]},
        {title: 'Lag', kind: 'number', cell: standbyLag},
      ],
    }),
    pages.footer(rows.length));
}

function haltedLinks(realm, pages) {
  const rows = (realm.links ?? []).filter(pair => ['paused', 'stalled'].includes(pair.state));
  if (rows.length === 0) return null;
  return card({title: 'Paused or stalled links'},
    table({
      label: 'Paused or stalled links', rows: pages.of(rows), key: pair => JSON.stringify([pair.from, pair.to]),
      columns: [
        {title: 'Link', cell: p => [h('a', {href: href('links', {search: p.link})}, p.link), h('small', `${p.from} to ${p.to}`)]},
        {title: 'State', kind: 'text', cell: p => [linkBadge(p), p.state === 'stalled' && h('small', p.error)]},
        {title: 'Backlog', kind: 'number', cell: p => format.number(p.from_server ? p.backlog : null)},
      ],
    }),
    pages.footer(rows.length));
}

const usage = (used, limit) => [format.bytes(used), meter(used, limit, format.bytes)];

function servers(realm, pages) {
  const leads = server => realm.clusters.filter(cluster => leaderOf(cluster)?.server === server.name).map(cluster => cluster.name);
  return card({title: 'Servers'},
    table({
      label: 'Servers', rows: pages.of(realm.servers), key: server => server.name,
      columns: [
        {title: 'Server', cell: s => [s.name, h('small', [s.client, s.region, !s.core && 'auxiliary', s.name === session.data.server && 'this console'].filter(Boolean).join(' · '))]},
        {title: 'State', cell: s => [!s.up ? badge('bad', 'Down') : s.problem ? badge('warning', 'Problem') : badge('good', 'Up'), s.problem && h('small', s.problem)]},
        {title: 'Leads', cell: s => format.names(leads(s), 3) || format.UNKNOWN},
        {title: 'Disk used', kind: 'number', cell: ({process: p}) => usage(p?.disk_bytes && p.disk_bytes - (p.disk_free_bytes ?? 0), p?.disk_bytes)},
        {title: 'Memory', kind: 'number', cell: ({process: p}) => usage(p?.memory_bytes, p?.memory_limit_bytes)},
        {title: 'Version', kind: 'number', cell: s => [s.version || format.UNKNOWN, s.build_revision && h('small', s.build_revision)]},
        {title: 'Uptime', kind: 'number', cell: s => format.duration(s.process && Math.floor(s.process.uptime / 1e9))},
      ],
    }),
    pages.footer(realm.servers.length));
}

function clusters(realm, pages) {
  const member = service => badge(serviceTone(service), serviceState(service) === 'follower' ? service.server : `${service.server} · ${serviceState(service)}`);
  return card({title: 'Clusters'},
    table({
      label: 'Clusters', rows: pages.of(realm.clusters), key: cluster => cluster.name,
      empty: empty('No clusters', 'The realm definition lists none.'),
      columns: [
        {title: 'Cluster', cell: c => [h('a', {href: href('clusters', {search: realm.clusters.length > 3 ? c.name : ''})}, c.name), h('small.nowrap', `${c.durability} · term ${format.term(c.term)}`)]},
        {title: 'State', kind: 'nowrap', cell: c => h('div.row', clusterBadges(c))},
        {title: 'Members', kind: 'double', cell: c => h('div.row', c.services.map(member))},
      ],
    }),
    pages.footer(realm.clusters.length));
}
