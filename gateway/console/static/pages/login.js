// Asks for a password or a token. The server answers with a cookie that scripts cannot read.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import {sentence} from '../lib/format.js';
import {session} from '../lib/state.js';
import {problem} from '../parts/problem.js';
import {brand, connection} from '../parts/shell.js';
import {banner, choices, field} from '../parts/widgets.js';

const METHODS = {password: 'Password', token: 'Token'};

let chosen, error, waiting;

export function login() {
  const offered = Object.keys(METHODS).filter(method => session.data.login?.includes(method));
  const method = offered.includes(chosen) ? chosen : offered[0];
  const created = form => {
    document.title = 'Log in · Perdure';
    form.querySelector('input')?.focus();
  };
  return h('main.login', h('div.brand', brand()), connection(),
    h('div.card', h('form.padded.stack', {onsubmit: submit, created},
      h('div.stack.tight', h('h1', 'Log in'), h('p.muted', 'This realm has permissions. Use the same credentials as for the command line.')),
      session.data.ended && banner('info', 'Your session has ended',
        h('p', 'A session ends when its server restarts, when its password changes, or when it expires.')),
      offered.length > 1 && h('div', choices('Log in with', offered.map(name => [name, METHODS[name]]), method, name => chosen = name)),
      method === 'password' && [
        field('User', {name: 'user', required: true, autocomplete: 'username'}),
        field('Password', {name: 'password', type: 'password', required: true, autocomplete: 'current-password'}),
      ],
      method === 'token' && field('Token', {name: 'token', type: 'password', required: true, hint: 'A JWT from an issuer that the realm definition lists.'}),
      error && problem(error, 'You are not logged in'),
      method ? h('button.button.primary', {'aria-disabled': waiting && 'true'}, 'Log in') : banner('info', 'This connection accepts no password',
        h('p', 'The server accepts passwords and tokens only over TLS, or from its own machine.'),
        session.data.why && h('p', sentence(session.data.why))))));
}

async function submit(event) {
  event.preventDefault();
  if (waiting) return;
  const {user, password, token} = Object.fromEntries(new FormData(event.target));
  [waiting, error] = [true, null];
  try {
    await api.post('/session', {user: user?.trim(), password, token: token?.trim()});
    await session.refresh();
    if (session.data.login_required && !session.error) error = new Error('The browser did not keep the cookie of the session. Allow cookies for this address');
  } catch (failure) {
    error = Object.assign(failure, {outcome: 'not_done'});
  }
  waiting = false;
}
