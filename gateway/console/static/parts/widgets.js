// Small pieces of which the pages are made. css/widgets.css has their looks.

import {h} from '../lib/dom.js';
import {icon} from './icons.js';

/** The top of a page. trail has [text, address] of the pages above it. */
export function heading(title, {about, trail = [], badges, actions} = {}) {
  return h('header.heading',
    h('div',
      trail.length > 0 && h('nav.trail', {'aria-label': 'Pages above this one'}, trail.map(([text, href]) => h('a', {href}, text))),
      h('div.row', h('h1', {tabindex: -1}, title), badges),
      about && h('p.muted', about)),
    actions && h('div.row', actions));
}

export function card({title, badges, actions}, ...content) {
  return h('section.card', {key: title, 'aria-label': title},
    title && h('header', h('div.row', h('h2', title), badges), actions && h('div.row', actions)),
    content);
}

/** tone is good, warning, bad, info or plain. */
export const badge = (tone, text) => h('span.badge', {class: tone}, text);

export const banner = (tone, title, ...content) => h('div.banner', {class: tone}, icon(tone), h('div', h('b', title), content));

export const empty = (title, text) => h('p.empty', h('b', title), text);

/** Large figures: each is [name, value, remark]. */
export const tiles = (...all) => h('dl.tiles', all.map(([name, value, remark]) => h('div.tile', h('dt', name), h('dd', h('b', value), h('small', remark)))));

/** Names with values: each is [name, value], or [name, value, 'long'] for a row of its own. Entries without a value are left out. */
export function facts(...all) {
  return h('dl.facts', all.map(([name, value, width]) => (value || value === 0) && h('div', {class: width}, h('dt', name), h('dd', value))));
}

/** A bar that shows how much of a limit is used. It is nothing without a limit. Its colour ignores the spare part, which gives way. */
export function meter(used, limit, write, spare = 0) {
  if (!limit) return null;
  const share = Math.min(used / limit, 1);
  const needed = (used - spare) / limit;
  return [
    h('span.meter', {class: needed >= 0.95 ? 'bad' : needed >= 0.8 ? 'warning' : 'info', 'aria-hidden': 'true'}, h('span', {style: {width: `${share * 100}%`}})),
    h('small', `of ${write(limit)}`),
  ];
}

/** A row of buttons of which one is pressed. options are [value, content, label for an icon]. */
export function choices(label, options, chosen, choose) {
  return h('div.choices', {role: 'group', 'aria-label': label}, options.map(([value, content, name]) =>
    h('button', {type: 'button', 'aria-pressed': String(value === chosen), 'aria-label': name, title: name, onclick: () => choose(value)}, content)));
}

/** A labelled field of a form. It is a select if it has options: texts, or [value, text]. It is a textarea if it has rows. */
export function field(label, {id, hint, options, code, short, ...attributes}) {
  id ??= `field-${attributes.name}`;
  const tag = options ? 'select' : attributes.rows ? 'textarea' : 'input';
  return h('div.field', {class: short && 'short'},
    h('label', {for: id}, label),
    h(`${tag}.control`, {id, class: code && 'code', autocomplete: 'off', spellcheck: 'false', autocapitalize: 'off', 'aria-describedby': hint && `${id}-hint`, ...attributes},
      options?.map(option => [option].flat()).map(([value, text = value]) => h('option', {key: value, value}, text))),
    hint && h('small', {id: `${id}-hint`}, hint));
}

const MOST_OPTIONS = 100;

/** A labelled field for one of some names. Of many, it suggests those that fit what the user has typed. */
export function nameField(label, all, {value, ...attributes}) {
  if (all.length <= MOST_OPTIONS) return field(label, {options: [...new Set([...all, value])], value, ...attributes});
  const list = `names-${attributes.name}`;
  const text = document.getElementById(`field-${attributes.name}`)?.value ?? value;
  return [field(label, {value, list, oninput: () => {}, ...attributes}), suggestions(list, all.filter(name => matches(text, name)))]; // each event redraws
}

export const suggestions = (id, names) => h('datalist', {id}, names.slice(0, MOST_OPTIONS).map(name => h('option', {key: name, value: name})));

export const checkbox = (label, attributes) => h('label.check', h('input', {type: 'checkbox', ...attributes}), h('span', label));

/** A field that filters a list while the user types. */
export function searchField(label, value, search) {
  return h('input.control', {type: 'search', 'aria-label': label, placeholder: label, spellcheck: 'false', value, oninput: event => search(event.target.value)});
}

/** Reports whether one of the texts contains the search, in upper or lower case. */
export const matches = (search, ...texts) => texts.some(text => text?.toLowerCase().includes(search.trim().toLowerCase()));

/** Returns a function that calls act once the calls have stopped for a moment. */
export function afterTyping(act, milliseconds = 250) {
  let timer;
  return () => {
    clearTimeout(timer);
    timer = setTimeout(act, milliseconds);
  };
}
