// Edits the realm definition: validates while the user types, shows the plan, and applies it.

import * as api from '../lib/api.js';
import {merge} from '../lib/diff.js';
import {h, redraw} from '../lib/dom.js';
import {draft} from '../lib/draft.js';
import * as format from '../lib/format.js';
import {href} from '../lib/route.js';
import {cannotWriteRealm, status} from '../lib/state.js';
import {action, ask} from '../parts/dialog.js';
import {changedLines, differences} from '../parts/differences.js';
import {editor, moveCaret} from '../parts/editor.js';
import {notify} from '../parts/notices.js';
import {breakable, changeList, deletesMessages} from '../parts/plan.js';
import {loaded, problem} from '../parts/problem.js';
import {afterTyping, badge, banner, card, checkbox, heading} from '../parts/widgets.js';

const FIELD = 'definition'; // the id of the text field
const FILE = 'console'; // the history shows it as the source of a revision
const MOST_PROBLEMS = 50; // that are listed

export function realmPage({live}) {
  let plan = null; // {text, base, changes}

  const newest = live(async () => {
    const definition = await newestDefinition();
    // A newer revision replaces the text only if the user is not working on it.
    if (!draft.base || (definition.revision > draft.base.revision && !draft.changed && document.activeElement.id !== FIELD)) {
      draft.begin(definition, definition.document || example());
    }
    if (!checked.loading && checked.data?.text !== draft.text) checked.refresh();
    return definition;
  }, 3000);
  const checked = live(async () => draft.base ? validate(draft.text) : undefined);
  const checkSoon = afterTyping(() => checked.refresh(), 400);

  // Returns the plan, or nothing after it has shown the user a conflict or a mistake.
  async function makePlan() {
    const {text, base} = draft;
    try {
      const {changes, revision} = await api.post('/realm/plan', {document: text, file: FILE});
      if (revision > base.revision) return await resolveConflict();
      plan = {text, base, changes: changes ?? []};
      return plan;
    } catch (error) {
      const first = error.problems?.find(p => !p.warning && p.line > 0);
      if (!first) throw Object.assign(error, {outcome: 'not_done'});
      checked.data = {text, problems: error.problems}; // the realm finds more than the text alone shows
      moveCaret(FIELD, first.line, first.column);
    }
  }

  async function showPlan() {
    if (!await makePlan()) return;
    redraw();
    document.querySelector('[aria-label=Plan]')?.scrollIntoView({block: 'nearest'}); // on a narrow screen, it is below the editor
  }

  async function planAndApply() {
    if (await makePlan()) confirmApply(plan, newest.data.lock);
  }

  function work(definition) {
    const current = checked.data?.text === draft.text;
    const problems = current ? checked.data.problems : [];
    const oninput = text => {
      draft.text = text;
      checkSoon();
    };
    return [
      definition.lock && banner('info', `${definition.lock.owner} has locked the realm`, h('p', `The lock expires at ${format.dateTime(definition.lock.expires)}.`)),
      h('div.pinned', {role: 'status'}, definition.revision > draft.base.revision && banner('warning', `Revision ${format.revision(definition.revision)} was applied meanwhile`,
        h('p', `Your text began with revision ${format.revision(draft.base.revision)}. You must merge the two before you can apply it.`),
        h('div.row', action('Review and merge', resolveConflict, {looks: 'small'})))),
      h('div.beside',
        card({
          title: draft.base.revision ? `Revision ${format.revision(draft.base.revision)}` : 'The first definition',
          badges: draft.changed && badge('warning', 'Edited'),
          actions: action('Discard edits', discard, {looks: 'small', impossible: !draft.changed && 'You have not edited the text.'}),
        },
        editor({id: FIELD, label: 'Realm definition', describedBy: 'verdict', text: draft.text, marks: problems.slice(0, MOST_PROBLEMS), oninput})),
        h('div.stack', validation(checked, current), planCard(plan?.text === draft.text && plan.base === draft.base ? plan : null))),
    ];
  }

  return {
    title: 'Realm editor',
    view: () => [
      heading('Realm editor', {
        about: ['Applying replaces the whole definition. The ', h('a', {href: href('history')}, 'history'), ' keeps every revision.'],
        actions: newest.data && [
          action('Plan', showPlan),
          action('Apply', planAndApply, {looks: 'primary', denied: cannotWriteRealm(), impossible: !draft.changed && 'The text is that of the newest revision. Edit it first.'}),
        ],
      }),
      loaded(newest, work),
    ],
  };
}

// Before the first definition, the revision is 0 and the document is empty.
const newestDefinition = () => api.peek('/realm');

function example() {
  const servers = (status.data?.servers ?? []).map(server => server.name);
  const services = servers.slice(0, servers.length >= 3 ? 3 : 1).map((server, i) => `      - {name: main-${i + 1}, server: ${JSON.stringify(server)}}`);
  return ['realm: demo', 'clusters:', '  - name: main', '    services:', ...services, '    stores:', '      - name: default', 'endpoints:', '  - name: default',
    '    store: default', '    templates: [ftl.standard.template, ftl.shared.template]', ''].join('\n');
}

async function validate(text) {
  if (!text.trim()) return {text, problems: [{line: 1, column: 1, message: 'The definition is empty'}]};
  return {text, problems: (await api.post('/realm/validate', {document: text, file: FILE})).problems ?? []};
}

function validation({data, error}, current) {
  const problems = data?.problems ?? [];
  const errors = problems.filter(p => !p.warning).length;
  const verdict = !current ? badge('plain', 'Checking…') : errors > 0 ? badge('bad', format.count(errors, 'error'))
    : problems.length > 0 ? badge('warning', format.count(problems.length, 'warning')) : badge('good', 'Valid');
  return card({title: 'Validation', badges: h('span', {id: 'verdict', role: 'status'}, verdict)},
    error && error.reason !== 'UNREACHABLE' && h('div.padded', problem(error, 'The console cannot validate the text')),
    problems.length === 0 ? h('p.padded.muted', 'The server checks the text while you type.') : h('ul.list', {'aria-label': 'Problems'}, problems.slice(0, MOST_PROBLEMS).map(p => h('li',
      p.line > 0 && h('button.link', {type: 'button', onclick: () => moveCaret(FIELD, p.line, p.column)}, `Line ${p.line}`, p.column > 0 && `, column ${p.column}`),
      ' ', p.warning && badge('warning', 'warning'),
      h('p', format.sentence(p.message)),
      p.path && h('code.muted', breakable(p.path))))));
}

function planCard(plan) {
  return card({title: 'Plan', badges: h('span', {role: 'status'}, plan && badge(plan.changes.some(deletesMessages) ? 'bad' : 'plain', format.count(plan.changes.length, 'change')))},
    !plan ? h('p.padded.muted', '"Plan" shows what your text would change, and which messages it would delete. It changes nothing.')
      : plan.changes.length === 0 ? h('p.padded.muted', 'Your text defines the same realm as the newest revision.') : changeList(plan.changes));
}

function confirmApply({text, base, changes}, lock) {
  const deletes = changes.some(deletesMessages);
  const opens = changes.some(change => change.path === 'security' && change.action === 'delete');
  const lines = changedLines(base.document, text);
  ask({
    title: base.revision ? `Replace revision ${format.revision(base.revision)}?` : 'Apply the first definition?', wide: true,
    body: () => [
      deletes && banner('bad', 'This deletes stored messages', h('p', 'A rollback does not bring them back. Stop the publishers of a store before you delete it.'),
        checkbox('Delete these messages for good', {name: 'allowDelete', required: true})),
      opens && banner('bad', 'This removes all permissions', h('p', 'Without the section "security", everyone who can connect may do everything.'),
        checkbox('Open the realm to everyone', {name: 'allowOpen', required: true})),
      lock && checkbox(`Apply although ${lock.owner} has locked the realm`, {name: 'ignoreLock'}),
      changes.length > 0 ? h('div.card', changeList(changes)) : h('p', 'Only the text changes. It defines the same realm.'),
      h('details', {open: !deletes}, h('summary', 'Changed lines'), differences(lines, 'Differences')),
    ],
    confirm: 'Apply', danger: deletes || opens,
    async run({allowDelete, allowOpen, ignoreLock}, call) {
      try {
        const {revision} = await api.post('/realm/apply',
          {document: text, file: FILE, expected_revision: base.revision, allow_delete: Boolean(allowDelete), allow_open: Boolean(allowOpen), ignore_lock: Boolean(ignoreLock)}, call);
        // The stored text differs if the server has written short forms out.
        draft.begin(await api.peek(`/realm/revisions/${revision}`).catch(() => ({revision, document: text})));
        return `Applied revision ${format.revision(revision)}.`;
      } catch (error) {
        if (error.reason !== 'REVISION_CONFLICT') throw error;
        return conflictDialog(await newestDefinition());
      }
    },
  });
}

async function resolveConflict() {
  ask(conflictDialog(await newestDefinition()));
}

function conflictDialog(theirs) {
  const lines = changedLines(draft.base.document, theirs.document);
  return {
    title: `Revision ${format.revision(theirs.revision)} was applied meanwhile`, wide: true,
    body: () => [
      h('p', `Your text is not applied. It began with revision ${format.revision(draft.base.revision)}, so it would undo these changes:`),
      differences(lines, 'Changes of the others'),
      h('p', 'Merging adds them to your text. You can then review the result, and apply it.'),
    ],
    confirm: 'Merge',
    async run() {
      const {text, conflicts} = merge(draft.base.document, draft.text, theirs.document, `revision ${format.revision(theirs.revision)}`);
      draft.begin(theirs, draft.changed ? text : theirs.document);
      if (conflicts.length === 0) return `Merged revision ${format.revision(theirs.revision)} into your text.`;
      notify('Both changed the same lines. Keep one version between <<<<<<< and >>>>>>>, and delete the marks.', 'warning');
      redraw();
      setTimeout(() => moveCaret(FIELD, conflicts[0])); // after the dialog has closed
    },
  };
}

function discard() {
  ask({
    title: 'Discard your edits?',
    body: () => h('p', 'The editor returns to the newest revision.'),
    confirm: 'Discard', danger: true,
    run: async () => draft.begin(await newestDefinition()),
  });
}
