// The charts of the whole realm, of one store or of one durable.

import * as api from '../lib/api.js';
import {h} from '../lib/dom.js';
import {HOUR, Samples} from '../lib/samples.js';
import {status} from '../lib/state.js';
import {chart} from './chart.js';

const MOST_SERVERS = 7; // in the chart of the lag: those that lag most

/** The periods that a chart can show. */
export const MINUTES = [1, 5, 15, 60];

// Each line is [name, key in the values of a sample, colour].
const CHARTS = {
  flow: {title: 'Rates', unit: 'messages/s', lines: [['Published', 'published'], ['Delivered', 'delivered']]},
  rates: {title: 'Rates', unit: 'messages/s', lines: [['Published', 'published'], ['Delivered', 'delivered'], ['Acknowledged', 'acknowledged']]},
  turnover: {title: 'Rates', unit: 'messages/s', lines: [['Arrived', 'arrived', 0], ['Acknowledged', 'acknowledged', 2]]},
  volume: {title: 'Volume', unit: 'bytes/s', lines: [['Published', 'published_bytes']], sizes: true},
  backlog: {title: 'Backlog', unit: 'messages', lines: [['Pending', 'pending', 4], ['Unacknowledged', 'unacked', 5], ['Delayed', 'delayed', 6]]},
  depth: {title: 'Depth', unit: 'messages', lines: [['All', 'pending', 4], ['Unacknowledged', 'unacked', 5]]},
  age: {title: 'Oldest due message', unit: 'seconds', lines: [['Age', 'oldest', 4]]},
  failures: {title: 'Failures', unit: 'messages/s', lines: [['Redelivered', 'redelivered', 1], ['Dead letters', 'dead_letters', 3], ['Expired', 'expired', 6]]},
  unwanted: {title: 'Unwanted', unit: 'messages/s', lines: [['Dropped', 'unwanted', 3], ['Of these, from links', 'unwanted_from_links', 6]]},
};

/** Returns samples that stay up to date while the page is open. The page of a durable adds the newest ones itself. */
export function watch(live, {store, durable} = {}) {
  const samples = new Samples();
  const history = live(async () => {
    const {since} = samples;
    const answer = await api.peek('/history', {store, durable, since});
    if (since === samples.since) samples.addHistory(answer); // otherwise another attempt was faster
  }, 10_000);
  const stats = durable ? null : live(async () => {
    try {
      const answer = await api.peek('/stats', store ? {store} : {sum: true});
      samples.addStats(answer, {store, down: status.data?.servers.filter(server => !server.up).map(server => server.name)});
    } catch (error) {
      samples.interrupt(error.reason !== 'UNREACHABLE');
      throw error;
    }
  }, 1000);
  return Object.assign(samples, {history, stop: () => [history, stats].forEach(one => one?.stop())});
}

// Returns the last hour, or a shorter period that has all samples.
function fittingSpan(samples) {
  const known = samples.newest?.time - samples.oldest?.time || 0;
  return MINUTES.map(n => n * 60_000).find(span => span >= known) ?? HOUR;
}

/** Returns cards with charts. names are those of CHARTS, or lag. */
export function charts(samples, names, span = fittingSpan(samples)) {
  const common = {samples: samples.over(span), span, now: samples.newest?.time ?? Date.now()};
  return names.map(name => {
    const {lines, ...looks} = CHARTS[name] ?? {title: 'Replication lag', unit: 'log entries', least: 40};
    const series = lines?.map(([line, key, colour]) => ({name: line, colour, value: sample => sample.values?.[key]})) ?? lagSeries(common.samples);
    return h('div.card', chart({...common, ...looks, series}));
  });
}

function lagSeries(samples) {
  const most = new Map();
  for (const sample of samples) {
    for (const [server, lag] of sample.lag) most.set(server, Math.max(most.get(server) ?? 0, lag));
  }
  const servers = [...most.keys()].sort((a, b) => most.get(b) - most.get(a)).slice(0, MOST_SERVERS).sort();
  return servers.map(server => ({name: server, value: sample => sample.lag.get(server)}));
}
