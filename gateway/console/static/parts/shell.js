// The frame around every page: the navigation, the user, the colours, and the report that the server is gone.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {session, status, suspendedClusters, unreachable} from '../lib/state.js';
import {setTheme, theme} from '../lib/theme.js';
import {action} from './dialog.js';
import {icon} from './icons.js';
import {problem} from './problem.js';
import {suspendedTitle} from './states.js';
import {banner, choices} from './widgets.js';

// Each entry is [page, name, icon, parameters].
const MENU = {
  Watch: [['overview', 'Overview', 'overview'], ['charts', 'Charts', 'charts'], ['events', 'Events', 'events']],
  Data: [['queues', 'Queues', 'queues'], ['endpoints', 'Endpoints', 'endpoints'], ['stores', 'Stores', 'stores'],
    ['durables', 'Durables', 'durables'], ['messages', 'Messages', 'messages'], ['dead-letters', 'Dead letters', 'letters']],
  Programs: [['clients', 'Clients', 'clients'], ['groups', 'Groups and locks', 'groups'], ['amqp', 'AMQP', 'exchange', {show: 'exchanges'}]],
  Manage: [['clusters', 'Clusters', 'clusters'], ['links', 'Links', 'links'], ['realm', 'Realm editor', 'realm'], ['history', 'Realm history', 'history'],
    ['users', 'Users', 'lock'], ['log-levels', 'Log levels', 'levels']],
};

let menuOpen = false; // on a narrow screen

export function closeMenu() {
  menuOpen = false;
}

/** section is the entry of the menu to which the page belongs. */
export function shell(section, page) {
  return h('div.shell',
    h('a.skip', {href: '#', onclick: skipMenu}, 'Skip to the page'),
    h('header.side', h('div',
      h('div.side-top',
        h('a', {href: href('overview'), class: 'brand'}, brand()),
        h('button.button', {type: 'button', 'aria-expanded': String(menuOpen), 'aria-controls': 'menu', onclick: () => menuOpen = !menuOpen},
          icon(menuOpen ? 'close' : 'menu'), 'Menu')),
      h('div.menu', {id: 'menu', class: menuOpen && 'open'}, navigation(section), foot()))),
    h('main', connection(), suspension(section), page));
}

// A suspension explains why nothing moves, so it stands above every page with data.
function suspension(section) {
  const names = suspendedClusters();
  if (names.length === 0 || !MENU.Data.some(([page]) => page === section)) return null;
  return banner('warning', suspendedTitle(names),
    h('p', 'Nothing is published, delivered or acknowledged there until an operator resumes it on the page ',
      h('a', {href: href('clusters')}, 'Clusters'), '.'));
}

export const brand = () => [
  h('img', {src: 'logo.svg', alt: '', width: 32, height: 32}),
  h('span', h('b', 'Perdure'), session.data?.realm && h('small', `Realm ${session.data.realm}`)),
];

function skipMenu(event) {
  event.preventDefault();
  document.querySelector('h1').focus();
}

function navigation(section) {
  return h('nav', {'aria-label': 'Pages'}, Object.entries(MENU).map(([group, entries]) => [
    h('p', {id: `menu-${group}`}, group),
    h('ul', {'aria-labelledby': `menu-${group}`}, entries.map(([page, name, symbol, parameters]) =>
      h('li', h('a', {href: href(page, parameters), 'aria-current': page === section && 'page', onclick: closeMenu}, icon(symbol), name)))),
  ]));
}

function foot() {
  const {server, version, user, session: hasCookie} = session.data;
  const themes = [['system', 'Colours of the system'], ['light', 'Light colours'], ['dark', 'Dark colours']];
  return h('div.side-foot',
    user && h('div.row', h('span', h('span.muted', 'User '), h('b', user)), hasCookie && action('Log out', logOut, {looks: 'small'})),
    h('p.muted', `Served by ${server}`, h('br'), `Version ${version}`),
    choices('Colours', themes.map(([name, label]) => [name, icon(name), label]), theme(), setTheme));
}

async function logOut() {
  await api.remove('/session');
  location.reload(); // forgets everything that the user has seen
}

/** Reports that the server does not answer. The element is always there, so that screen readers notice the report. */
export function connection() {
  if (session.error && !unreachable()) return problem(session.error, 'The console cannot check your session');
  const others = otherConsoles();
  return h('div.pinned', {role: 'alert'}, unreachable() &&
    banner('bad', session.data ? `The server ${session.data.server} does not answer` : 'The server does not answer',
      h('p', session.time && `The data on this page is stale: it is from ${format.clock(session.time)}. `, 'The console continues by itself when the server is back.'),
      others.length > 0 && h('div.row', others.map(({name, url}) => h('a.button.small', {href: url}, `Open the console of ${name}`)))));
}

// An address that is valid only on a server's own machine is of no use to a browser elsewhere.
function otherConsoles() {
  const local = host => /^(localhost|127\.[\d.]+|\[::1\])$/.test(host);
  return (status.data?.servers ?? []).filter(server => server.up && server.name !== session.data.server).flatMap(({name, ops, client}) => {
    const [, host, port] = /^([\w.-]*|\[[\da-f:]+\]):(\d+)$/i.exec(ops) ?? [];
    const reachable = ['', '0.0.0.0', '[::]'].includes(host) ? /^([\w.-]+|\[[\da-f:]+\]):\d+$/i.exec(client)?.[1] : host;
    if (!reachable || (local(reachable) && !local(location.hostname))) return [];
    return [{name, url: `${location.protocol}//${reachable}:${port}/${location.hash}`}];
  }).slice(0, 4);
}
