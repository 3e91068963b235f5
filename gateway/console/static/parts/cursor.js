// The position in a list that the server continues from an id, such as messages and dead letters.

import {h} from '../lib/dom.js';
import {pageButton} from './table.js';

export class Cursor {
  #starts = []; // the ids at which the pages up to the present one begin, without the first page

  /** moved is called when the position has changed. */
  constructor(moved) {
    this.moved = moved;
  }

  /** The id at which the present page begins. It is undefined on the first page. */
  get from() {
    return this.#starts.at(-1);
  }

  reset() {
    this.#starts = [];
  }

  /** next is the id of the next page, if there is one. */
  footer(summary, next, ...buttons) {
    const move = starts => () => {
      this.#starts = starts;
      this.moved();
    };
    const turned = this.#starts.length > 0;
    return h('footer', h('span.muted', summary), h('div.row',
      pageButton('First', turned, move([])),
      pageButton('Previous', turned, move(this.#starts.slice(0, -1))),
      pageButton('Next', Boolean(next) && next !== this.from, move([...this.#starts, next])),
      buttons));
  }
}
