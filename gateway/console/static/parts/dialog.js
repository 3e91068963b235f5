// Dialogs, and the buttons that open them. One dialog is open at a time. The browser keeps the focus inside it.

import {h, redraw} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {Live} from '../lib/live.js';
import {icon} from './icons.js';
import {notify} from './notices.js';
import {problem} from './problem.js';

let open = null;
let made = 0;

/**
 * Opens a dialog that shows body(). With confirm, it has a button of that name, which calls run(values, call, progress).
 * values has the fields of the body by name. call and progress are options of api.post. run returns the text of a notice,
 * or the next dialog. If it fails, the dialog stays and shows the error. buttons are further ones for the footer.
 */
export function ask({title, body, confirm, run, danger = false, wide = false, buttons}) {
  const opener = open?.opener ?? document.activeElement;
  open = {key: ++made, title, body, confirm, run, danger, wide, buttons, opener};
  redraw();
}

/** Shows a text until the promise next gives a dialog. The user can cancel meanwhile. */
export async function askAfter(title, text, next) {
  ask({title, body: () => h('p', {role: 'status'}, text)});
  const mine = open;
  const result = await next.catch(error => ({title, body: () => problem({...error, message: error.message, outcome: 'not_done'}, 'Nothing was changed')}));
  if (open === mine) ask(result);
}

/** Closes the dialog. An action in progress continues, because the server would abandon a backup or a redrive halfway. */
export function closeDialog() {
  if (!open) return;
  const {opener} = open;
  open = null;
  redraw();
  (opener.isConnected ? opener : document.querySelector('h1'))?.focus();
}

export function dialog() {
  if (!open) return null;
  const {key, title, body, confirm, danger, wide, buttons, waiting, progress, error} = open;
  return h('dialog', {key, class: wide && 'wide', 'aria-labelledby': 'dialog-title', created: element => element.showModal(), onclose: () => open?.key === key && closeDialog()},
    h('form', {onsubmit: submit},
      h('div.stack',
        h('h2', {id: 'dialog-title'}, title),
        body(),
        waiting && progress?.total_messages > 0 && h('progress', {'aria-label': 'Progress', max: progress.total_messages, value: progress.messages ?? 0}),
        error && h('div', {created: element => element.scrollIntoView({block: 'center'})}, problem(error, 'Nothing was changed'))),
      h('footer.row',
        h('span.muted', {role: 'status'}, waiting && describe(progress)),
        // Without a field, this button gets the focus. So Enter alone confirms nothing.
        h('button.button', {type: 'button', onclick: closeDialog}, waiting ? 'Continue in the background' : confirm ? 'Cancel' : 'Close'),
        buttons,
        confirm && h('button.button.primary', {class: danger && 'danger', 'aria-disabled': waiting && 'true'}, confirm))));
}

function describe({cluster, bytes, messages, total_messages: total} = {}) {
  const done = messages > 0 && (total ? `${format.number(messages)} of ${format.count(total, 'message')}` : format.count(messages, 'message'));
  return ['Working…', [cluster, done, bytes > 0 && format.bytes(bytes)].filter(Boolean).join(', ')].join(' ');
}

async function submit(event) {
  event.preventDefault();
  const mine = open;
  if (mine.waiting || !mine.confirm) return;
  Object.assign(mine, {waiting: true, error: null, progress: undefined});
  const call = {};
  const report = progress => {
    mine.progress = progress;
    redraw();
  };
  try {
    const result = await mine.run(Object.fromEntries(new FormData(event.target)), call, report);
    mine.waiting = null;
    if (typeof result === 'object') return open && open !== mine ? notify(`"${mine.confirm}" has ended: ${result.title}`) : ask(result);
    if (open === mine) closeDialog();
    if (result) notify(result);
  } catch (error) {
    Object.assign(mine, {waiting: null, error});
    if (open !== mine) notify(`"${mine.confirm}" ended with an error: ${error.message}`, 'warning');
  } finally {
    Live.refreshAll();
  }
}

/**
 * A button for an action. denied says which permission the user lacks, and impossible why the action cannot work now.
 * With either, the button looks disabled and explains that when it is pressed. If act fails, a dialog shows the error.
 * Where a page has several such buttons, about tells screen readers which one this is.
 */
export function action(label, act, {denied, impossible, looks, about} = {}) {
  const why = denied || impossible;
  const explain = () => ask({
    title: denied ? 'You may not do this' : 'This is not possible now',
    body: () => [h('p', why), denied && h('p.muted', 'An operator can grant it in the section "security" of the realm definition.')],
  });
  const attempt = async () => {
    try {
      await act();
    } catch (error) {
      ask({title: label, body: () => problem(error, 'Nothing was changed')});
    }
  };
  return h(looks === 'link' ? 'button' : 'button.button', {type: 'button', class: looks, title: why, 'aria-label': about && `${label} ${about}`, 'aria-disabled': Boolean(why) && 'true', onclick: why ? explain : attempt},
    denied && icon('lock'), label);
}

/** Reports an action that needed no dialog. */
export function done(text) {
  notify(text);
  Live.refreshAll();
}
