// Badges for the states of clusters, services, durables, standby sites and links.

import * as format from '../lib/format.js';
import {badge} from './widgets.js';

const TONES = {leader: 'info', follower: 'plain', candidate: 'warning', rejoining: 'warning', waiting: 'warning'};

export const serviceTone = service => TONES[service.state] ?? 'bad';

/** The status calls a service unknown if its server does not answer. */
export const serviceState = service => service.state === 'unknown' ? 'no answer' : service.standby && service.state === 'follower' ? 'standby' : service.reader && service.state === 'follower' ? 'read replica' : service.state;

export const runs = service => ['leader', 'follower', 'candidate'].includes(service.state);

/** After a failure, the followers name the lost leader for a moment. It counts only if it says so itself. */
export const leaderOf = cluster => cluster.services.find(service => service.state === 'leader' && service.server === cluster.leader);

export function clusterBadges(cluster) {
  const impaired = !cluster.services.every(runs) || cluster.problems?.length > 0;
  return [
    !leaderOf(cluster) ? badge('bad', 'No leader') : impaired ? badge('warning', 'Degraded') : !cluster.suspended && badge('good', 'Running'),
    cluster.suspended && badge('warning', 'Suspended'),
    cluster.read_only && badge('warning', 'Read-only'),
    cluster.sites && !['async', 'no leader'].includes(cluster.sites.state) && standbyBadge(cluster.sites),
    cluster.resizing && badge('info', 'Resizing'),
  ];
}

export const suspendedTitle = names => names.length > 1 ? `The clusters ${format.names(names)} are suspended` : `The cluster ${names[0]} is suspended`;

const BACKLOGS = {'suspended': 'Suspended', 'paused': 'Paused', 'stuck': 'Stuck', 'no-subscriber': 'No subscriber', 'no-consumer': 'No consumer'};

/** The servers judge a durable or a queue. A pause outlasts a suspension, so it shows beside it. */
export const backlogBadges = (state, paused) => [
  BACKLOGS[state] && state !== 'paused' && badge('warning', BACKLOGS[state]),
  paused && badge('warning', BACKLOGS.paused),
];

const STANDBYS = {
  protected: ['good', 'Protected'], async: ['info', 'Async'], waiting: ['bad', 'Waits for its standby site'], 'no leader': ['bad', 'No leader'],
  copying: ['warning', 'Copying to its standby site'],
};

/** The servers judge a standby site. The console only gives their word a colour. */
export const standbyBadge = ({state}) => badge(...STANDBYS[state] ?? ['warning', state[0].toUpperCase() + state.slice(1)]);

export function standbyLag(sites) {
  if (!sites.leader) return format.UNKNOWN;
  return `${format.count(sites.lag_messages, 'message')}, ${format.bytes(sites.lag_bytes)}, ${format.duration(sites.lag / 1e9)}`;
}

const LINKS = {running: ['good', 'Running'], connecting: ['info', 'Connecting'], paused: ['warning', 'Paused'], stalled: ['bad', 'Stalled']};

export const linkBadge = pair => badge(...LINKS[pair.state] ?? ['warning', 'Unknown']);
