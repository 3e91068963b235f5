// Shows what a realm definition would change, and which messages that would delete.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {badge} from './widgets.js';

const MOST_CHANGES = 200; // that are listed; deletions of messages come first
const TONES = {create: 'good', update: 'info', delete: 'bad'};

/** Reports whether a change deletes messages, or may delete some. */
export const deletesMessages = ({destroys, holds}) => Boolean(destroys && !holds?.stays && (!holds || holds.unknown || holds.messages > 0 || holds.pending > 0));

/** Lets a long path wrap after its dots. */
export const breakable = path => path.split(/(?<=\]\.)/).map(piece => [piece, h('wbr')]);

export function changeList(changes) {
  const ordered = [...changes.filter(deletesMessages), ...changes.filter(change => !deletesMessages(change))];
  return h('ul.list', {'aria-label': 'Changes'},
    ordered.slice(0, MOST_CHANGES).map(change => h('li',
      badge(TONES[change.action] ?? 'plain', change.action), ' ', h('code', breakable(change.path)),
      change.detail && h('p.muted', change.detail),
      deletesMessages(change) && h('p.toned.bad', h('b', loss(change.holds))))),
    ordered.length > MOST_CHANGES && h('li.muted', `and ${format.count(ordered.length - MOST_CHANGES, 'more change')}`));
}

function loss(holds) {
  if (!holds || holds.unknown) return format.sentence(`May delete messages: ${holds?.unknown ?? 'their number is not known'}`);
  const dynamic = holds.dynamic_durables?.length > 0 ? ` It also deletes ${format.count(holds.dynamic_durables.length, 'dynamic durable')}.` : '';
  if (holds.up_to) return `Deletes up to ${format.count(holds.messages || holds.pending, 'message')}.`;
  if (holds.messages > 0) return `Deletes ${format.count(holds.messages, 'stored message')} (${format.bytes(holds.bytes)}).${dynamic}`;
  return `Deletes ${format.count(holds.pending, 'pending message')}.${dynamic}`;
}
