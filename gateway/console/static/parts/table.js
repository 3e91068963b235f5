// Tables, and the buttons that turn their pages. In a narrow card, each row becomes a block.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';
import {remember} from '../lib/route.js';
import {afterTyping, searchField} from './widgets.js';

/**
 * A column is {title, cell(row), kind, sort}. The first column names the row. A click on the title of a column with
 * sort calls onsort with that value, or with its reverse. A "-" before the value means descending. kind has these words:
 *   number, actions   aligned to the right
 *   text              may be long
 *   nowrap            stays on one line
 *   third, half, most takes that much of the width
 *   light             is not bold, in the first column
 *   double, bare      in a block: takes two places; has no label
 */
export function table({label, rows, key, columns, empty, order, onsort}) {
  if (rows.length === 0 && empty) return empty;
  columns = columns.filter(Boolean);
  return h('table', {'aria-label': label, class: columns.length > 7 ? 'many wide' : columns.length > 4 && 'many'},
    h('thead', h('tr', columns.map(column => title(column, order, onsort)))),
    h('tbody', rows.map(row => h('tr', {key: key(row)}, columns.map((column, i) =>
      h(i === 0 ? 'th' : 'td', {scope: i === 0 && 'row', class: column.kind, 'data-label': column.title}, column.cell(row)))))));
}

function title({title, kind, sort}, order, onsort) {
  if (kind === 'actions') return h('th', {scope: 'col'}, h('span.unseen', title));
  if (!sort) return h('th', {scope: 'col', class: kind}, title);
  const reverse = sort.startsWith('-') ? sort.slice(1) : '-' + sort;
  const sorted = [sort, reverse].includes(order) && (order.startsWith('-') ? 'descending' : 'ascending');
  return h('th', {scope: 'col', class: kind, 'aria-sort': sorted}, h('button', {type: 'button', onclick: () => onsort(order === sort ? reverse : sort)}, title));
}

/** A button of a pager. When it has nowhere to go, it still keeps the focus. */
export function pageButton(label, possible, move) {
  return h('button.button.small', {type: 'button', 'aria-disabled': !possible && 'true', onclick: () => possible && move()}, label);
}

/** The position in a long list. */
export class Pages {
  offset = 0;

  /** moved is called when the user has turned the page. */
  constructor(limit, moved = () => {}) {
    Object.assign(this, {limit, moved});
  }

  /** Returns the rows of the present page, for a list that the browser has as a whole. */
  of(rows) {
    if (this.offset >= rows.length) this.offset = 0;
    return rows.slice(this.offset, this.offset + this.limit);
  }

  footer(total) {
    if (total <= this.limit && this.offset === 0) return null;
    const move = by => () => {
      this.offset = Math.max(this.offset + by, 0);
      this.moved();
    };
    const [first, last] = [this.offset + 1, this.offset + this.limit].map(n => format.number(Math.min(n, total)));
    return h('footer',
      h('span.muted', `${first} to ${last} of ${format.number(total)}`),
      h('div.row', pageButton('Previous', this.offset > 0, move(-this.limit)), pageButton('Next', this.offset + this.limit < total, move(this.limit))));
  }
}

/** A list that the server searches, sorts and pages. The address has the search and the order. */
export class Listing {
  /** live is that of the page. The list asks route, with the parameters more, every three seconds. */
  constructor({parameters, live}, route, {order = 'name', limit = 50, more} = {}) {
    ({search: this.search = '', order: this.order = order} = parameters);
    this.pages = new Pages(limit, () => this.rows.refresh());
    this.rows = live(() => api.peek(route, {search: this.search.trim(), sort: this.order, offset: this.pages.offset, limit, ...more}), 3000);
  }

  #reload() {
    this.pages.offset = 0;
    this.rows.refresh();
  }

  #reloadSoon = afterTyping(() => this.#reload());

  searchField(label) {
    return searchField(label, this.search, text => {
      remember({search: this.search = text});
      this.#reloadSoon();
    });
  }

  /** Returns the table and its footer. */
  table(total, options) {
    const onsort = by => {
      remember({order: this.order = by});
      this.#reload();
    };
    return [table({...options, order: this.order, onsort}), this.pages.footer(total)];
  }
}
