// The pairs of all links, and the actions pause and resume.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {cannotAdministerAll} from '../lib/state.js';
import {action, ask, done} from '../parts/dialog.js';
import {loaded} from '../parts/problem.js';
import {linkBadge} from '../parts/states.js';
import {Listing} from '../parts/table.js';
import {card, empty, heading} from '../parts/widgets.js';

export function linksPage(page) {
  const pairs = new Listing(page, '/links');
  return {
    title: 'Links',
    view: () => [
      heading('Links', {about: 'A link copies the messages of stores into other stores, each exactly once.', actions: pairs.searchField('Search links, stores or states')}),
      loaded(pairs.rows, data => card({}, pairs.table(data.total, {
        label: 'Links', rows: data.links, key: pair => JSON.stringify([pair.from, pair.to]), columns: COLUMNS,
        empty: pairs.search ? empty('No links found', 'No link, store or state has this text.') : empty('No links', 'The realm definition lists none.'),
      }))),
    ],
  };
}

const store = name => h('a', {href: href('store', {name})}, name);
const age = nanoseconds => format.duration(Math.floor(nanoseconds / 1e9));

// Only the leader of the source knows the figures of a pair.
const figure = cell => pair => pair.from_server ? cell(pair) : format.UNKNOWN;

const COLUMNS = [
  {title: 'Link', sort: 'name', cell: p => [p.link, h('small', store(p.from), ' to ', store(p.to))]},
  {title: 'State', kind: 'text', cell: p => [linkBadge(p), remark(p)]},
  {title: 'Backlog', kind: 'number', sort: '-backlog', cell: figure(p => [format.number(p.backlog), h('small', format.bytes(p.backlog_bytes))])},
  {title: 'Oldest', kind: 'number', sort: '-oldest', cell: figure(p => p.backlog > 0 ? age(p.oldest_age) : 'none')},
  {title: 'Forwarded', kind: 'number', cell: figure(p => format.number(p.forwarded))},
  {title: 'Dropped', kind: 'number', cell: figure(p => format.number(Object.values(p.dropped ?? {}).reduce((a, b) => a + b, 0)))},
  {title: 'Unwanted', kind: 'number', cell: p => p.unwanted ? h('a', {href: href('charts', {store: p.to})}, format.number(p.unwanted)) : '0'},
  {title: 'Actions', kind: 'actions', cell: p => h('div.row', p.state === 'paused'
    ? action('Resume', () => resume(p.link), {looks: 'small primary', about: p.link, denied: cannotAdministerAll()})
    : action('Pause', () => pause(p.link), {looks: 'small', about: p.link, denied: cannotAdministerAll()}))},
];

function remark({from_server: leader, error, error_age: errorAge = 0, failing_for: failing}) {
  if (!leader) return h('small', 'The leader of the source does not answer.');
  return error && h('small', failing ? `For ${age(failing)}: ${error}` : `Last error, ${age(errorAge)} ago: ${error}`);
}

async function change(link, verb, text, call) {
  const {warnings} = await api.post(api.path`/links/${link}` + `/${verb}`, {}, call);
  return [text, ...warnings.map(warning => format.sentence(`But ${warning}`))].join(' ');
}

const resume = async link => done(await change(link, 'resume', `Resumed the link ${link}.`));

function pause(link) {
  ask({
    title: `Pause the link ${link}?`,
    body: () => h('p', 'All its pairs stop until you resume it. The sources keep their messages, up to the limits of the link.'),
    confirm: 'Pause',
    run: (_, call) => change(link, 'pause', `Paused the link ${link}.`, call),
  });
}
