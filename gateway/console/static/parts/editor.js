// A text field with line numbers, and with marks on the lines that have problems. Tab leaves the field, as everywhere.

import {h} from '../lib/dom.js';

/** marks are {line, warning}. oninput gets the new text. */
export function editor({id, label, describedBy, text, marks, oninput}) {
  const lines = text.split('\n').length;
  return h('div.editor',
    h('div.behind', {'aria-hidden': 'true'},
      h('pre.numbers', Array.from({length: lines}, (_, i) => i + 1).join('\n')),
      marks.filter(mark => mark.line > 0).map(mark => h('div.mark', {class: mark.warning ? 'warning' : 'bad', style: {'--row': mark.line - 1}}))),
    h('textarea', {
      id, 'aria-label': label, 'aria-describedby': describedBy, 'aria-invalid': String(marks.some(mark => !mark.warning)),
      value: text, wrap: 'off', spellcheck: 'false', autocapitalize: 'off', autocomplete: 'off',
      oninput: event => oninput(event.target.value),
      onkeydown: keepIndentation,
      created: field => field.addEventListener('scroll', () => field.parentNode.style.setProperty('--scrolled', `${field.scrollTop}px`)),
    }));
}

function keepIndentation(event) {
  if (event.key !== 'Enter' || event.isComposing) return;
  const before = event.target.value.slice(0, event.target.selectionStart);
  const indentation = /^ */.exec(before.slice(before.lastIndexOf('\n') + 1))[0];
  // Unlike a change of the value, this command keeps the browser's undo history.
  if (document.execCommand('insertText', false, '\n' + indentation)) event.preventDefault();
}

/** Puts the caret at a line and column, both counted from 1, and scrolls there. */
export function moveCaret(id, line, column = 1) {
  const field = document.getElementById(id);
  const lines = field.value.split('\n');
  const start = lines.slice(0, line - 1).reduce((sum, text) => sum + text.length + 1, 0);
  const offset = start + [...lines[line - 1] ?? ''].slice(0, Math.max(column - 1, 0)).join('').length;
  field.setSelectionRange(offset, offset);
  field.focus();
  field.scrollTop = (line - 1) * parseFloat(getComputedStyle(field).lineHeight) - field.clientHeight / 2;
}
