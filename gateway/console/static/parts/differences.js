// Shows how two texts differ: the changed lines, with a few lines around them.

import {compare} from '../lib/diff.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';

const CONTEXT = 3; // lines around a change
const MOST_LINES = 2000; // that are shown

/** Returns the lines for differences(). Compute them once, not at each redraw. */
export function changedLines(before, after) {
  const lines = compare(before, after);
  const near = i => lines.slice(Math.max(i - CONTEXT, 0), i + CONTEXT + 1).some(line => line.kind !== 'same');
  const shown = [];
  lines.forEach((line, i) => {
    if (near(i)) shown.push(line);
    else if (shown.at(-1)?.kind === 'skipped') shown.at(-1).lines++;
    else shown.push({kind: 'skipped', lines: 1});
  });
  return shown;
}

export function differences(lines, label) {
  if (lines.every(line => line.kind === 'skipped')) return h('p.muted', 'The texts are equal.');
  return h('div.differences', {role: 'group', 'aria-label': label, tabindex: 0},
    lines.slice(0, MOST_LINES).map(row),
    lines.length > MOST_LINES && h('div.skipped', `and ${format.count(lines.length - MOST_LINES, 'more line')}`));
}

function row(line) {
  if (line.kind === 'skipped') return h('div.skipped', format.count(line.lines, 'equal line'));
  const [tag, sign] = {same: ['span', ''], added: ['ins', '+'], removed: ['del', '−']}[line.kind];
  return h('div', {class: line.kind}, h('span.at', line.from), h('span.at', line.to), h('span.sign', sign), h(tag, line.text));
}
