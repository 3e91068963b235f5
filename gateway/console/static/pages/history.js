// The revisions of the realm definition, and the differences between them.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import {draft} from '../lib/draft.js';
import * as format from '../lib/format.js';
import {go, remember} from '../lib/route.js';
import {action, ask} from '../parts/dialog.js';
import {changedLines, differences} from '../parts/differences.js';
import {loaded} from '../parts/problem.js';
import {Pages} from '../parts/table.js';
import {badge, card, empty, heading} from '../parts/widgets.js';

const MOST_REVISIONS = 1000; // the limit of the API

export function historyPage({parameters, live}) {
  // The revisions that are compared. from is 0 for the whole text.
  let [to, from] = [parameters.revision, parameters.from].map(text => /^\d+$/.test(text) ? Number(text) : undefined);
  const pages = new Pages(10);
  const history = live(async () => {
    const revisions = (await api.peek('/realm/revisions', {limit: MOST_REVISIONS})).revisions ?? [];
    if (from === undefined && revisions.length > 0) choose(revisions, to ?? revisions[0].revision);
    return revisions;
  }, 5000);
  const comparison = live(async () => to && from !== undefined ? compare(from, to) : undefined);

  function choose(revisions, revision, other = revisions.find(r => r.revision < revision)?.revision ?? 0) {
    [to, from] = [revision, other];
    remember({revision: to, from});
    comparison.restart();
  }

  function list(revisions) {
    return card({title: 'Revisions'},
      h('ul.list', pages.of(revisions).map(r => h('li', {key: r.revision},
        h('div.row.spread',
          h('button.link', {type: 'button', 'aria-current': r.revision === to && 'true', onclick: () => choose(revisions, r.revision)}, h('b', `Revision ${format.revision(r.revision)}`)),
          h('span.muted', format.dateTime(r.applied_at))),
        h('div.row.spread',
          h('span.muted', format.count(r.changes, 'change'), r.file && ` from ${r.file}`),
          r === revisions[0] && badge('good', 'In force'))))),
      pages.footer(revisions.length));
  }

  function detail(revisions) {
    const others = revisions.filter(r => r.revision !== to).map(r => h('option', {key: r.revision, value: r.revision}, `Compared with revision ${format.revision(r.revision)}`));
    const actions = [
      h('select.control', {'aria-label': 'Compare with', value: from, onchange: event => choose(revisions, to, Number(event.target.value))}, others, h('option', {value: 0}, 'The whole text')),
      action('Open in the editor', () => openInEditor(to)),
    ];
    return card({title: `Revision ${format.revision(to)}`, actions}, h('div.padded', loaded(comparison, lines => differences(lines, `Text of revision ${format.revision(to)}`))));
  }

  return {
    title: 'Realm history',
    view: () => [
      heading('Realm history', {about: 'To roll back, open an earlier revision in the editor and apply it.'}),
      loaded(history, revisions => revisions.length === 0 ? card({}, empty('No revisions', 'No definition has been applied yet.')) : h('div.beside.left', list(revisions), detail(revisions))),
    ],
  };
}

const documentOf = async revision => (await api.get(`/realm/revisions/${revision}`)).document;

async function compare(from, to) {
  if (from) return changedLines(...await Promise.all([from, to].map(documentOf)));
  return changedLines('', await documentOf(to)).map(line => ({...line, kind: 'same'}));
}

async function openInEditor(revision) {
  const run = async () => {
    draft.begin(await api.get('/realm'), await documentOf(revision));
    go('realm');
  };
  if (!draft.changed) return run();
  ask({title: 'Replace your edits?', body: () => h('p', `The editor has changes that you have not applied. Revision ${format.revision(revision)} replaces them.`), confirm: 'Replace', danger: true, run});
}
