// The state that all pages share: who the user is, and the status of the realm.

import * as api from './api.js';
import {Live} from './live.js';

/** The answer of GET /session, and whether a login has ended by itself. Its error also tells that the server is gone. */
export const session = new Live(async before => {
  // The lists of endpoints may be long. They change only with the rest.
  const brief = JSON.stringify(await api.get('/session', {endpoints: false}, 8000));
  if (!session.error && brief === before?.brief) return before;
  const whole = await api.get('/session', {}, 8000);
  setTimeout(() => status.refresh());
  return {...whole, brief, ended: whole.login_required && (before?.session || before?.ended)};
}, 2000);

export const mayRead = () => Boolean(session.data?.may?.read_realm && !session.data.login_required);

export const unreachable = () => session.error?.reason === 'UNREACHABLE';

export const status = new Live(async () => mayRead() ? api.peek('/status', {brief: true}) : undefined, 2000);

/** Returns the names of the suspended clusters. A part has the name of its cluster. */
export const suspendedClusters = () => [...new Set(status.data?.clusters.filter(c => c.suspended).map(c => c.part_of || c.name))];

export const isSuspended = cluster => suspendedClusters().includes(cluster);

// These return why the user may not do something, or null. The server decides in any case: they only save an attempt.

const lacks = what => `${session.data?.user ? `The user ${session.data.user}` : 'An anonymous user'} does not have the permission ${what}.`;
const may = () => session.data?.may ?? {};

export const cannotRead = () => mayRead() ? null : lacks('"read-realm"');
export const cannotWriteRealm = () => may().write_realm ? null : lacks('"write-realm"');
export const cannotAdministerAll = () => may().administer_all ? null : lacks('"administer" on all clusters');
export const cannotPublish = endpoint => may().publish?.includes(endpoint) ? null : lacks(`"publish" on the endpoint ${endpoint}`);
export const cannotBrowse = endpoint => may().browse?.includes(endpoint) ? null : lacks(`"browse" on the endpoint ${endpoint}`);

export function cannotAdminister(part) {
  const cluster = status.data?.clusters.find(c => c.name === part)?.part_of || part;
  return may().administer_all || may().administer?.includes(cluster) ? null : lacks(`"administer" on the cluster ${cluster}`);
}
