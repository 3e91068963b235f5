// Short reports of what an action has done. Screen readers read them out.

import {h, redraw} from '../lib/dom.js';
import {icon} from './icons.js';

const SHOWN_FOR = 8000; // milliseconds; a warning stays until the user dismisses it
const MOST = 3;

let all = [];
let made = 0;

export function notify(text, tone = 'good') {
  const notice = {key: ++made, text, tone};
  all = [...all, notice].slice(-MOST);
  if (tone === 'good') setTimeout(() => dismiss(notice), SHOWN_FOR);
  redraw();
}

function dismiss(notice) {
  all = all.filter(other => other !== notice);
  redraw();
}

export function notices() {
  return h('div.notices', {role: 'status', 'aria-atomic': 'false'}, all.map(notice =>
    h('div.banner', {key: notice.key, class: notice.tone}, icon(notice.tone), h('div', notice.text),
      h('button.dismiss', {type: 'button', 'aria-label': 'Dismiss', onclick: () => dismiss(notice)}, icon('close')))));
}
