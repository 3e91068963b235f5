// Starts the console, and shows the page that the address names.
//
//   pages/   a module for each page
//   parts/   pieces that several pages show
//   lib/     the rest: drawing, calls of the API, shared state
//
// A page is a function. It gets the parameters of the address, and live(), with which it keeps data up to date while it
// is open. It returns {title, view}. view() describes the page, and is called again whenever something has changed.

import {h, mount, redraw} from './lib/dom.js';
import {Live} from './lib/live.js';
import {currentRoute, href} from './lib/route.js';
import {cannotRead, session, unreachable} from './lib/state.js';
import {restoreTheme} from './lib/theme.js';
import {amqpPage} from './pages/amqp.js';
import {chartsPage} from './pages/charts.js';
import {clientsPage} from './pages/clients.js';
import {clustersPage} from './pages/clusters.js';
import {deadLettersPage} from './pages/dead-letters.js';
import {durablePage} from './pages/durable.js';
import {durablesPage} from './pages/durables.js';
import {endpointsPage} from './pages/endpoints.js';
import {eventsPage} from './pages/events.js';
import {exchangePage} from './pages/exchange.js';
import {findPage} from './pages/find.js';
import {groupsPage} from './pages/groups.js';
import {historyPage} from './pages/history.js';
import {linksPage} from './pages/links.js';
import {logLevelsPage} from './pages/log-levels.js';
import {login} from './pages/login.js';
import {messagesPage} from './pages/messages.js';
import {overviewPage} from './pages/overview.js';
import {policiesPage} from './pages/policies.js';
import {queuePage} from './pages/queue.js';
import {realmPage} from './pages/realm.js';
import {storePage} from './pages/store.js';
import {storesPage} from './pages/stores.js';
import {usersPage} from './pages/users.js';
import {closeDialog, dialog} from './parts/dialog.js';
import {notices} from './parts/notices.js';
import {closeMenu, connection, shell} from './parts/shell.js';
import {banner, heading} from './parts/widgets.js';

const PAGES = new Map(Object.entries({
  'overview': overviewPage,
  'charts': chartsPage,
  'events': eventsPage,
  'queues': amqpPage,
  'endpoints': endpointsPage,
  'stores': storesPage,
  'store': storePage,
  'durables': durablesPage,
  'durable': durablePage,
  'messages': messagesPage,
  'dead-letters': deadLettersPage,
  'clients': clientsPage,
  'groups': groupsPage,
  'amqp': amqpPage,
  'queue': queuePage,
  'exchange': exchangePage,
  'policies': policiesPage,
  'find': findPage,
  'clusters': clustersPage,
  'links': linksPage,
  'realm': realmPage,
  'history': historyPage,
  'users': usersPage,
  'log-levels': logLevelsPage,
}));

let page = null; // the open one: {title, view, section, key, lives, denied}
let opened = 0;

function openPage() {
  const {page: name, parameters} = currentRoute();
  const lives = [];
  const live = (load, every) => lives[lives.push(new Live(load, every)) - 1];
  const denied = cannotRead();
  const make = !PAGES.has(name) ? missingPage : denied && name !== 'messages' ? deniedPage : PAGES.get(name);
  page = {section: name, ...make({parameters, live}), key: ++opened, lives, denied};
  document.title = `${page.title} · Perdure`;
}

function closePage() {
  closeDialog();
  page?.lives.forEach(live => live.stop());
  page = null;
}

const missingPage = () => ({
  title: 'No such page',
  view: () => heading('No such page', {about: ['The console has no page at this address. Go to the ', h('a', {href: href('overview')}, 'overview'), '.']}),
});

const deniedPage = () => ({
  title: 'Not permitted',
  view: () => [heading('Not permitted'), banner('info', 'You may not see this page', h('p', cannotRead()),
    h('p', 'You can still ', h('a', {href: href('messages')}, 'browse and publish messages'), ' at the endpoints that your permissions name.'))],
});

function view() {
  if (!session.data) return h('main', connection());
  if (session.data.login_required || page?.denied !== cannotRead()) closePage();
  if (session.data.login_required) return login();
  if (!page) openPage();
  // The focus moves to the heading of each further page, so that the keyboard and screen readers continue there.
  const created = element => opened > 1 && element.querySelector('h1').focus({preventScroll: true});
  return [shell(page.section, h('div.page', {key: page.key, class: unreachable() && 'stale', created}, page.view())), notices(), dialog()];
}

addEventListener('hashchange', () => {
  closeMenu();
  closePage();
  redraw();
  scrollTo(0, 0);
});

restoreTheme();
mount(document.getElementById('app'), view);
