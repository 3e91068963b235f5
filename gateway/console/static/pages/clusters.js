// Clusters with their services, and the actions on a whole cluster: suspend, resume, save, back up, move the leader.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {cannotAdminister, cannotAdministerAll, cannotWriteRealm, session, status} from '../lib/state.js';
import {allHosts} from '../lib/vhosts.js';
import {action, ask, done} from '../parts/dialog.js';
import {loaded} from '../parts/problem.js';
import {clusterBadges, leaderOf, runs, serviceState, serviceTone, standbyLag} from '../parts/states.js';
import {Pages, table} from '../parts/table.js';
import {badge, banner, card, empty, facts, field, heading, matches, searchField} from '../parts/widgets.js';

export function clustersPage({parameters, live}) {
  let search = parameters.search ?? '';
  const pages = new Pages(10);
  const backupPages = new Pages(10);
  const backups = live(async () => cannotAdministerAll() ? {} : api.peek('/backups'), 10_000);
  const schedule = live(() => api.peek('/backups/schedule'), 10_000);

  function list({clusters}) {
    const found = clusters.filter(cluster => matches(search, cluster.name));
    return [
      found.length === 0 && card({}, empty('No clusters', search ? 'No cluster has this text in its name.' : 'The realm definition lists none.')),
      pages.of(found).map(clusterCard),
      found.length > pages.limit && h('div.card', pages.footer(found.length)),
    ];
  }

  return {
    title: 'Clusters',
    view: () => [
      heading('Clusters', {
        about: 'A cluster replicates its stores over its services. One service leads.',
        actions: (status.data?.clusters.length > 3 || parameters.search) && searchField('Search clusters', search, text => remember({search: search = text})),
      }),
      loaded(status, list),
      loaded(schedule, scheduleCard),
      loaded(backups, data => backupsCard(data.backups ?? [], backupPages)),
    ],
  };
}

// A cluster with several storage classes has a part for each. Only the leader belongs to a single part.
const whole = cluster => cluster.part_of || cluster.name;
const part = cluster => status.data.clusters.some(other => other.part_of === cluster.name) ? `${cluster.name}/${cluster.durability}` : cluster.name;

// The kinds of findings about the data that the old site has kept after a promotion.
const OLD_SITE = ['lost-in-promotion', 'nothing-to-recover'];

function clusterCard(cluster) {
  const denied = cannotAdminister(cluster.name);
  const about = cluster.name;
  const kept = (cluster.findings ?? []).filter(finding => OLD_SITE.includes(finding.kind)).map(finding => finding.text);
  const notes = [...cluster.warnings ?? [], cluster.read_only?.why].filter(text => text && !kept.includes(text));
  const actions = [
    action('Move leader', () => moveLeader(cluster), {denied, about, impossible: successors(cluster).length === 0 && 'No other service of this cluster runs and has a vote.'}),
    action('Back up', () => save(cluster, true), {denied, about}),
    action('Save', () => save(cluster, false), {denied, about, impossible: !cluster.suspended && 'Suspend the cluster first. "Back up" writes a state file while clients continue.'}),
    cluster.suspended ? action('Resume', () => resume(cluster), {denied, about, looks: 'primary'}) : action('Suspend', () => suspend(cluster), {denied, about, looks: 'danger'}),
  ];
  return card({title: cluster.name, badges: clusterBadges(cluster), actions},
    h('div.padded.stack',
      facts(['Leader', leaderOf(cluster)?.server ?? 'none'], ['Durability', cluster.durability], ['Stores', cluster.store_count],
        ['Raft term', format.term(cluster.term)], ['Raft epoch', cluster.epoch]),
      cluster.sites && siteFacts(cluster.sites),
      notes.length > 0 && banner('warning', 'The servers report', h('ul', notes.map(text => h('li', format.sentence(text))))),
      kept.length > 0 && banner('info', 'Servers keep old data',
        h('p', 'A count here is that of all messages in the file. The cluster may still have them, or may have delivered them.'),
        h('ul', kept.map(text => h('li', format.sentence(text)))))),
    table({
      label: `Services of ${cluster.name}`, rows: cluster.services, key: service => service.name,
      columns: [
        {title: 'Service', kind: 'third', cell: s => [s.name, s.detail && h('small', s.detail)]},
        {title: 'Server', cell: s => s.server},
        {title: 'State', cell: s => badge(serviceTone(s), serviceState(s))},
        {title: 'Applied entries', kind: 'number', cell: s => format.number(s.state === 'unknown' ? null : s.applied)},
        {title: 'Lag in entries', kind: 'number', cell: s => format.number(runs(s) || s.lag_entries > 0 ? s.lag_entries : null)},
        {title: 'State hash', kind: 'number', cell: s => h('code', s.state_hash?.slice(0, 8) || format.UNKNOWN)},
      ],
    }));
}

function siteFacts(sites) {
  return facts(['Active site', sites.active], ['Standby site', `${sites.standby}, ${sites.sync ? 'sync' : 'async'}`],
    ['Standbys that answer', sites.leader ? `${sites.standbys_up} of ${sites.standbys}` : format.UNKNOWN], ['Lag of the standby site', standbyLag(sites)],
    ['A promotion loses', sites.loses, 'long']);
}

const successors = cluster => cluster.services.filter(service => service.state === 'follower' && !service.reader && !service.no_lead);
const serviceOption = service => [service.name, `${service.name} on ${service.server}`];

function moveLeader(cluster) {
  ask({
    title: `Move the leader of ${cluster.name}`,
    body: () => [h('p', 'Clients follow the new leader by themselves, and no message is lost.'), field('New leader', {name: 'service', options: successors(cluster).map(serviceOption)})],
    confirm: 'Move leader',
    async run({service}, call) {
      const {server, preferred} = await api.post(api.path`/clusters/${part(cluster)}/lead`, {service}, call);
      return `${server} leads ${cluster.name} now.` + (preferred ? ` The definition prefers ${preferred}, which will take over again.` : '');
    },
  });
}

function suspend(cluster) {
  ask({
    title: `Suspend the cluster ${whole(cluster)}?`,
    body: () => h('p', 'The cluster keeps its messages, but accepts and delivers none until you resume it. Publishers and subscribers wait.'),
    confirm: 'Suspend', danger: true,
    async run(_, call) {
      const {recalled} = await api.post(api.path`/clusters/${whole(cluster)}/suspend`, {}, call);
      return `Suspended ${whole(cluster)}.` + (recalled ? ` The leader took back ${format.count(recalled, 'message')} from subscribers.` : '');
    },
  });
}

async function resume(cluster) {
  await api.post(api.path`/clusters/${whole(cluster)}/resume`);
  done(`Resumed ${whole(cluster)}.`);
}

function save(cluster, online) {
  const verb = online ? 'Back up' : 'Save';
  ask({
    title: `${verb} the cluster ${whole(cluster)}`,
    body: () => [
      h('p', 'The service writes a state file into the state directory of its server.', online && ' Clients continue meanwhile.'),
      field('Service', {name: 'service', options: [['', 'The leader'], ...cluster.services.filter(runs).map(serviceOption)]}),
    ],
    confirm: verb,
    async run({service}, call, progress) {
      const {files} = await api.post(api.path`/clusters/${whole(cluster)}/save`, {online, service}, {...call, progress});
      return {
        title: `${online ? 'Backed up' : 'Saved'} ${whole(cluster)}`,
        body: () => files.map(file => facts(['File', h('code', file.file), 'long'], ['Server', file.server], ['Service', file.service],
          ['Size', format.bytes(file.bytes)], ['SHA-256', h('code', file.sha256), 'long'])),
      };
    },
  });
}

function scheduleCard({place, every_seconds: every, keep, running, last_good: good, failure}) {
  const title = 'Scheduled backups of the realm';
  if (!place) return card({title}, empty(`${session.data.server} has no schedule`, 'With --backup-to, a server backs up the realm to a bucket or a directory.'));
  return card({title, badges: running && badge('info', `Running on ${session.data.server}`)},
    h('div.padded.stack',
      failure && banner('bad', `The last attempt of ${session.data.server} has failed`, h('p', format.sentence(failure))),
      facts(['Last good backup', good ? format.dateTime(good.made) : 'none yet'], ['Size', good && format.bytes(good.bytes)],
        [allHosts().length > 0 ? 'Messages and inner records' : 'Messages', good && format.number(good.messages)],
        ['Interval', format.duration(every)], ['Backups to keep', keep || 'all'],
        good ? ['Folder', h('code', good.dir), 'long'] : ['Place', h('code', place), 'long'])));
}

const backupBytes = ({manifest}) => (manifest.clusters ?? []).reduce((sum, file) => sum + file.bytes, manifest.realm_file.bytes);

function backupsCard(backups, pages) {
  const denied = cannotAdministerAll();
  return card({title: `Backups of the realm on ${session.data.server}`, actions: action('Back up the realm', backUpRealm, {denied: denied || cannotWriteRealm()})},
    table({
      label: 'Backups', rows: pages.of(backups), key: backup => backup.name,
      empty: denied ? empty('You may not list the backups', denied) : empty('No backups on this server', 'A backup of the realm has the definition, the users and all clusters.'),
      columns: [
        {title: 'Backup', cell: b => [b.name, h('small', b.directory), (b.gaps ?? []).map(text => h('small.toned.bad', `Gap: ${text}`))]},
        {title: 'Made', kind: 'double nowrap', cell: b => format.dateTime(b.manifest.made)},
        {title: 'Revision', kind: 'number', cell: b => format.revision(b.manifest.realm_revision)},
        {title: 'Clusters', kind: 'number', cell: b => b.manifest.clusters?.length ?? 0},
        {title: 'Size', kind: 'number', cell: b => format.bytes(backupBytes(b))},
      ],
    }),
    pages.footer(backups.length));
}

function backUpRealm() {
  ask({
    title: 'Back up the realm',
    body: () => [
      h('p', `The server ${session.data.server} writes the definition, the users and all clusters into its state directory. Clients continue meanwhile.`),
      field('Name', {name: 'name', hint: 'Without a name, the server uses the time.'}),
    ],
    confirm: 'Back up',
    async run({name}, call, progress) {
      const backup = await api.post('/backups', {name: name.trim()}, {...call, progress});
      return {
        title: 'Backed up the realm',
        body: () => [
          facts(['Directory', h('code', backup.directory), 'long'], ['Server', backup.server], ['Size', format.bytes(backupBytes(backup))]),
          h('p', 'Copy the directory to another machine. ', h('code', 'perdure restore'), ' reads it.'),
        ],
      };
    },
  });
}
