// How fast messages enter and leave queues.

const TREND = 30_000; // milliseconds over which a trend is the mean
const SHORTEST = 500; // between two answers; over a shorter time, a rate is mostly noise
const LONGEST = 30_000; // between them; a rate over a longer time is not a present one

/** Computes rates from two answers of a list of queues. Their counters are replicated, so they continue under a new leader. */
export class QueueRates {
  #time = -Infinity;
  #counters = new Map();
  #rates = new Map();

  /** Takes the newest answer of a Live. It returns {arrived, acknowledged} per second, by the durable of each queue. */
  after({data: {queues = []}, time}) {
    const passed = time - this.#time;
    if (Math.abs(passed) < SHORTEST) return this.#rates;
    const counters = new Map(queues.filter(q => q.detail).map(q => [q.stored_as, q.detail]));
    const rate = (was, is) => is >= was && passed > 0 && passed <= LONGEST ? (is - was) * 1000 / passed : null;
    this.#rates = new Map([...counters].map(([name, is]) => {
      const was = this.#counters.get(name) ?? {};
      return [name, {arrived: rate(was.arrived, is.arrived), acknowledged: rate(was.acknowledged, is.acknowledged)}];
    }));
    [this.#time, this.#counters] = [time, counters];
    return this.#rates;
  }
}

/** Returns the mean rates in the newest samples of a durable, and by how many messages a second it has grown. */
export function trend(samples) {
  const recent = samples.filter(s => s.values && s.time >= samples.at(-1).time - TREND);
  const sums = {arrived: 0, acknowledged: 0, growth: 0};
  let seconds = 0;
  recent.slice(1).forEach(({time, values}, i) => {
    if (values.arrived == null || values.acknowledged == null) return;
    const step = (time - recent[i].time) / 1000;
    seconds += step;
    sums.arrived += values.arrived * step;
    sums.acknowledged += values.acknowledged * step;
    sums.growth += values.pending - recent[i].values.pending;
  });
  return seconds > 0 ? {seconds, ...Object.fromEntries(Object.entries(sums).map(([name, sum]) => [name, sum / seconds]))} : {};
}
