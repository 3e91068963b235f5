// Badges for the states of clusters and services.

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
    cluster.sites?.protected && badge('good', 'Protected'),
    cluster.sites?.released && badge('warning', 'Unprotected'),
    cluster.sites?.waiting && badge('bad', 'Waits for its standby site'),
    cluster.resizing && badge('info', 'Resizing'),
  ];
}
