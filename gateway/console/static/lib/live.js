// Keeps data from the server up to date. Nothing is loaded while the tab is hidden.

import {redraw} from './dom.js';

const running = new Set();

export class Live {
  data; // the last answer; it stays after an error
  time; // when it came
  error; // of the last attempt
  loading = false;

  #load;
  #every;
  #timer;
  #attempt = 0;

  /**
   * Calls load now, and again every so many milliseconds. Without every, it repeats only after temporary errors.
   * load gets the last answer, and a function that reports whether its own answer is still wanted.
   */
  constructor(load, every) {
    this.#load = load;
    this.#every = every;
    running.add(this);
    queueMicrotask(() => this.refresh());
  }

  /** Loads now. The answers to earlier attempts are dropped. */
  async refresh() {
    clearTimeout(this.#timer);
    if (document.hidden || !running.has(this)) return;
    const attempt = ++this.#attempt;
    const began = Date.now();
    this.loading = true;
    const wanted = () => attempt === this.#attempt && running.has(this);
    const [data, error] = await this.#load(this.data, wanted).then(answer => [answer], failure => [this.data, failure]);
    if (!wanted()) return;
    Object.assign(this, {data, error, loading: false, time: error ? this.time : Date.now()});
    if (error && /^(NO_SUCH_|NOT_FOUND|PERMISSION_DENIED)/.test(error.reason)) this.data = undefined;
    const every = this.#every ?? (error?.retryable || error?.reason === 'UNREACHABLE' ? 2000 : null);
    // A slow server gets a rest as long as its work, up to a few seconds.
    const took = Date.now() - began;
    if (every) this.#timer = setTimeout(() => this.refresh(), Math.max(every - took, Math.min(took, 3000)));
    redraw();
  }

  /** Forgets the data and loads now, because the question has changed. */
  restart() {
    this.data = this.error = undefined;
    return this.refresh();
  }

  stop() {
    clearTimeout(this.#timer);
    running.delete(this);
  }

  /** Loads everything that may have changed, as after an action. */
  static refreshAll() {
    running.forEach(live => live.refresh());
  }

  static {
    // An answer that the user has asked for once stays as it is.
    document.addEventListener('visibilitychange', () => running.forEach(live => (live.#every || live.error || !live.time) && live.refresh()));
  }
}
