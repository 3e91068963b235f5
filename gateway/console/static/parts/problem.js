// Shows errors: what happened, the reason, and what to do. docs/reference/errors.md lists the reasons.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {banner} from './widgets.js';

const WAIT = 'A cluster needs a majority of its servers. The overview shows which servers are down.';
const GONE = 'Check the name. It may have been deleted meanwhile.';

const ADVICE = {
  UNREACHABLE: 'Check that the server runs, or open the console of another server.',
  UNAVAILABLE: WAIT,
  NO_LEADER: WAIT,
  NOT_LEADER: 'The leader has changed. Try again.',
  TIMEOUT: WAIT,
  OUTCOME_UNKNOWN: 'Look at the present state before you try again.',
  UNAUTHENTICATED: 'Check the user and the password, or the token, and log in again.',
  PERMISSION_DENIED: 'An operator can grant the permission in the section "security" of the realm definition.',
  THROTTLED: 'Wait a moment before the next attempt.',
  INVALID_ARGUMENT: 'Correct the input, and try again.',
  INVALID_MATCHER: 'A matcher is a JSON object, such as {"origin":"LAS"}.',
  NO_SUCH_CLUSTER: GONE,
  NO_SUCH_STORE: GONE,
  NO_SUCH_DURABLE: GONE,
  NO_SUCH_ENDPOINT: GONE,
  NO_SUCH_LINK: GONE,
  NO_RETENTION: 'Give the store "retention" in the realm definition. It then keeps acknowledged messages.',
  SUSPENDED: 'Resume the cluster on the page Clusters.',
  NOT_SUSPENDED: 'Suspend the cluster on the page Clusters.',
  STORE_FULL: 'Let subscribers catch up, purge messages, or raise the limit in the realm definition.',
  CANNOT_LEAD: 'Choose a service that runs and is up to date.',
  REALM_INVALID: 'Correct the lines that the editor marks.',
  REALM_LOCKED: 'Wait until the lock expires, or ask its owner to run "perdure realm unlock".',
  REVISION_CONFLICT: 'Another change came first. Review it, and try again.',
  WOULD_DELETE: 'Close this dialog and apply again. The new plan shows the messages that would be deleted.',
  WOULD_OPEN: 'Close this dialog and apply again. The new plan shows that all permissions would be removed.',
  FILE_FAILED: 'Check the free space and the permissions of the state directory.',
  UNSUPPORTED: 'Upgrade all servers to this version.',
  INTERNAL: 'The log of the server has the details.',
};

const OUTCOMES = {unknown: 'The outcome is unknown: this may have been done', partial: 'This was done only in part'};

/** Shows an error under a title. An outcome other than "not done" replaces the title. */
export function problem(error, title, remark) {
  const advice = error.advice ?? ADVICE[error.reason] ?? (error.retryable ? 'This is temporary. Try again.' : '');
  return h('div', {role: 'alert'}, banner(error.retryable || OUTCOMES[error.outcome] ? 'warning' : 'bad', OUTCOMES[error.outcome] ?? title,
    h('p.said', format.sentence(error.message)),
    h('p.muted', error.reason && [h('code', error.reason), ' · '], [advice, remark].filter(Boolean).join(' '))));
}

/** Shows view(data) for a Live. After an error, it shows the error above the older data. */
export function loaded(live, view) {
  const failed = live.error && live.error.reason !== 'UNREACHABLE'; // the shell reports that the server is gone
  return [
    failed && problem(live.error, 'The console cannot load this', live.data && `The data below is from ${format.clock(live.time)}.`),
    live.data ? view(live.data) : !failed && h('p.empty', live.error ? 'Waiting for the server…' : 'Loading…'),
  ];
}

/** Shows which parts of an answer are missing. */
export function warnings(texts) {
  return texts?.length > 0 && banner('warning', 'This list is not complete', h('ul', texts.map(text => h('li', text))));
}

/** The same for servers that did not answer: each is {server, reason, message}. */
export const silentServers = servers => warnings(servers?.map(({server, reason, message}) =>
  reason === 'UNAVAILABLE' ? `The server ${server} does not answer.` : `${server}: ${message}`));
