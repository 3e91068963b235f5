// The samples of a chart: the server's history, and behind it what the browser has measured since the page was opened.
// A sample is {time, values, lag, note, pause}. values has COUNTERS per second, AMOUNTS, and oldest in seconds. lag maps
// each server to the entries that its services lack. A value that is not known is null: the counters of two leaders
// cannot be compared, and a sum without one of its clusters would be too low.

export const HOUR = 3_600_000; // milliseconds, as all times here
const OWN_KEPT = 15 * 60_000; // for the samples of the browser
const PAUSE = 10_000; // between two answers, after which the history must fill the gap
const SHORTEST = 500; // between two samples; over a shorter time, a rate is mostly noise
const FINE = 5 * 60_000; // the longest period that shows each sample of the browser

const COUNTERS = ['published', 'published_bytes', 'delivered', 'acknowledged', 'redelivered', 'dead_letters', 'expired', 'unwanted', 'unwanted_from_links'];
const AMOUNTS = ['pending', 'delayed', 'unacked', 'messages', 'bytes'];

export class Samples {
  since; // the parameter for the next request of GET /history

  #history = [];
  #step = 10_000; // of the history
  #own = [];
  #before; // {time, answer}, from which the next rates are computed
  #leaders = new Map(); // the last known ones, by cluster

  get newest() {
    return this.#own.at(-1) ?? this.#history.at(-1);
  }

  get oldest() {
    return this.#history[0] ?? this.#own[0];
  }

  /** Returns the samples for a period, the oldest first. A long period has one for each step of the history. */
  over(span) {
    const begin = this.#own[0]?.time ?? Infinity;
    const all = [...this.#history.filter(sample => sample.time < begin), ...span > FINE ? averages(this.#own, this.#step) : this.#own];
    return all.map((sample, i) => i > 0 && sample.time - all[i - 1].time > 2.5 * this.#step ? {...sample, pause: true} : sample);
  }

  /** Adds an answer of GET /history. The clock of its server may differ from that of the browser. */
  addHistory({now, step, points}, time = Date.now()) {
    this.#step = step / 1e6;
    const fresh = points.map(point => ({
      time: Date.parse(point.time) + time - Date.parse(now), note: point.note, lag: new Map(Object.entries(point.lag ?? {})),
      values: point.values && {...Object.fromEntries([...COUNTERS, 'dropped', 'pending', 'delayed', 'unacked'].map(name => [name, point.values[name] ?? 0])), oldest: (point.values.oldest_due_age ?? 0) / 1e9},
    }));
    // The server does not count what arrives at a durable: that has left it, or is still there.
    fresh.forEach((sample, i) => {
      const [was, is] = [fresh[i - 1]?.values, sample.values];
      if (was && is) is.arrived = Math.max((is.pending - was.pending) * 1000 / (sample.time - fresh[i - 1].time) + is.acknowledged + is.dropped, 0);
    });
    if (this.since) fresh.shift(); // the previous answer had it
    this.#history = [...this.since ? this.#history : [], ...fresh].filter(sample => sample.time > time - HOUR);
    this.since = points.at(-1)?.time ?? this.since;
  }

  /** Adds an answer of GET /stats: the sums, or one store. down has the servers that have no lag. */
  addStats({clusters}, {store, down = []} = {}, time = Date.now()) {
    this.#add(clusters, time, before => {
      const stores = clusters.flatMap(cluster => storeValues(cluster, before?.find(c => c.name === cluster.name)));
      const complete = store ? stores.length > 0 : clusters.every(cluster => cluster.leader);
      return {values: complete ? sum(stores) : null, lag: lags(clusters, down), note: this.#note(clusters)};
    });
  }

  /** Adds the description of a durable. Its counters are replicated, so they continue under a new leader. */
  addDurable(durable, time = Date.now()) {
    this.#add(durable, time, (before, seconds) => {
      const {pending, unacked, delayed = 0} = durable;
      const rate = name => before ? perSecond(before[name], durable[name], seconds) : null;
      return {values: {pending, unacked, delayed, arrived: rate('matched'), acknowledged: rate('acked')}};
    });
  }

  /** Records that no answer came. If time passes, the charts move on. Otherwise they stand still until the next answer. */
  interrupt(timePasses, time = Date.now()) {
    if (timePasses) this.#add(undefined, time, () => ({values: null}));
    else this.#before = this.since = undefined; // the server may restart, and copy the history of another one
  }

  #add(answer, time, describe) {
    const passed = time - this.#before?.time;
    if (Math.abs(passed) < SHORTEST) return;
    const continues = passed > 0 && passed <= PAUSE;
    const sample = {time, lag: new Map(), ...describe(continues ? this.#before.answer : undefined, passed / 1000)};
    this.#own = continues ? [...this.#own.filter(old => old.time > time - OWN_KEPT), sample] : []; // a first answer has no rates
    this.#before = {time, answer};
  }

  #note(clusters) {
    const changed = clusters.filter(c => c.leader && this.#leaders.has(c.name) && this.#leaders.get(c.name) !== c.leader);
    this.#leaders = new Map(clusters.map(c => [c.name, c.leader || this.#leaders.get(c.name)]).filter(([, leader]) => leader));
    if (changed.length > 1) return `${changed.length} new leaders`;
    return changed.length === 1 ? `${changed[0].leader} leads ${changed[0].name}` : undefined;
  }
}

// Returns one sample for each step, with the means of the known values. The newest sample stays as it is.
function averages(samples, step) {
  const groups = [];
  samples.slice(0, -1).forEach((sample, i) => {
    if (Math.floor(sample.time / step) === Math.floor(samples[i - 1]?.time / step)) groups.at(-1).push(sample);
    else groups.push([sample]);
  });
  return [...groups.map(group => {
    const mean = name => {
      const known = group.map(sample => sample.values?.[name]).filter(value => value != null);
      return known.length > 0 ? known.reduce((a, b) => a + b) / known.length : null;
    };
    const names = Object.keys(group.find(sample => sample.values)?.values ?? {});
    return {...group.at(-1), note: group.findLast(sample => sample.note)?.note, values: Object.fromEntries(names.map(name => [name, mean(name)]))};
  }), ...samples.slice(-1)];
}

function storeValues(cluster, before) {
  const comparable = before?.leader && before.origin === cluster.origin && before.stamp < cluster.stamp;
  const earlier = new Map(comparable ? before.stores.map(store => [store.name, store]) : []);
  return (cluster.stores ?? []).map(store => {
    const was = earlier.get(store.name);
    const values = {oldest: store.oldest_due_age / 1e9};
    for (const name of AMOUNTS) values[name] = store[name];
    for (const name of COUNTERS) values[name] = was ? perSecond(was[name], store[name], (cluster.stamp - before.stamp) / 1e9) : null;
    return values;
  });
}

// Returns the rate of a counter. A counter that fell has started again, so its rate is not known.
const perSecond = (was, is, seconds) => is >= was && seconds > 0 ? (is - was) / seconds : null;

function sum(stores) {
  const total = {oldest: stores.reduce((most, store) => Math.max(most, store.oldest), 0)};
  for (const name of [...AMOUNTS, ...COUNTERS]) {
    total[name] = stores.some(store => store[name] == null) ? null : stores.reduce((n, store) => n + store[name], 0);
  }
  return total;
}

function lags(clusters, down) {
  const byServer = new Map();
  for (const service of clusters.flatMap(cluster => cluster.services ?? []).filter(s => !down.includes(s.server))) {
    byServer.set(service.server, Math.max(byServer.get(service.server) ?? 0, service.entries));
  }
  return byServer;
}
