// A line chart over time. The legend shows the newest values, or those under the pointer or the keyboard's cursor.
// A value of null is unknown: the line has a gap there.

import {h} from '../lib/dom.js';
import * as format from '../lib/format.js';

const SIZE = 1000; // of the coordinates in which the lines are drawn; the browser stretches them
const COLOURS = 7; // that css/chart.css has
const cursors = new Map(); // by the title of a chart: the time that the user points at

/**
 * samples are {time, ...}, the oldest first. A sample with a note gets a mark, and one with pause begins after a time
 * without samples. series are {name, value(sample), colour}. The chart shows span milliseconds before now.
 * With sizes, the values are bytes. The axis reaches at least to least, so that harmless values look small.
 */
export function chart({title, unit, samples, series, span, now, sizes = false, least = 0}) {
  const visible = samples.filter(sample => sample.time >= now - span);
  const lines = series.map((s, i) => ({name: s.name, colour: (s.colour ?? i) % COLOURS, values: visible.map(s.value)}));
  const ticks = axis(lines.reduce((most, line) => Math.max(most, ...line.values.map(v => v ?? 0)), least), sizes);
  const write = sizes ? format.bytes : format.approximate;
  const x = time => 1 - (now - time) / span;
  const y = value => 1 - value / ticks.at(-1);
  const pointed = cursors.has(title) ? nearest(visible, cursors.get(title)) : -1;
  const at = pointed < 0 ? visible.length - 1 : pointed;
  const reading = line => line.values[at] == null ? format.UNKNOWN : write(line.values[at]);
  const moment = at < 0 ? '' : [format.clock(visible[at].time), visible[at].note].filter(Boolean).join(', ');

  return h('figure.chart', {key: title},
    h('figcaption', h('h3', title), h('span.muted', unit), pointed >= 0 && h('span.moment', moment)),
    h('div.plot', {
      tabindex: 0, role: 'slider', 'aria-label': `${title}, ${unit}. The arrow keys move through time.`,
      'aria-valuemin': 0, 'aria-valuemax': Math.max(visible.length - 1, 0), 'aria-valuenow': Math.max(at, 0),
      'aria-valuetext': `${moment}: ${lines.map(line => `${line.name} ${line.values[at] == null ? 'unknown' : reading(line)}`).join(', ')}`,
      ...cursorEvents(title, visible, at, now, span),
    },
    h('svg', {'aria-hidden': 'true'},
      h('g', gaps(visible, lines, visible.length < samples.length).map(([from, to]) => h('rect.gap', {x: percent(x(from)), width: percent(x(to) - x(from)), height: '100%'}))),
      h('g', ticks.map(tick => [
        h('line.grid', {x2: '100%', y1: percent(y(tick)), y2: percent(y(tick))}),
        h('text.value', {x: -8, y: percent(y(tick))}, sizes ? write(tick) : format.short(tick)),
      ])),
      h('g', timeTicks(span).map(ago =>
        h('text.time', {x: percent(1 - ago / span), y: '100%', dy: 18, 'text-anchor': ago === span ? 'start' : ago ? 'middle' : 'end'},
          ago ? '−' + format.duration(ago / 1000) : format.clock(now)))),
      h('g', visible.filter(sample => sample.note).map(sample => h('line.mark', {x1: percent(x(sample.time)), x2: percent(x(sample.time)), y2: '100%'}))),
      h('svg', {viewBox: `0 0 ${SIZE} ${SIZE}`, preserveAspectRatio: 'none'},
        lines.map((line, i) => drawLine(line, stretches(visible, line.values, x, y), i))),
      pointed >= 0 && h('g',
        h('line.cursor', {x1: percent(x(visible[at].time)), x2: percent(x(visible[at].time)), y2: '100%'}),
        lines.map(line => line.values[at] != null &&
          h('circle', {class: `colour-${line.colour}`, r: 4, cx: percent(x(visible[at].time)), cy: percent(y(line.values[at]))}))),
      visible.length === 0 && h('text.hint', {x: '50%', y: '37%'}, 'No samples yet'))),
    h('ul.legend', lines.map(line => h('li', {class: `colour-${line.colour}`}, h('span', line.name), h('b', reading(line))))));
}

const percent = share => `${(share * 100).toFixed(2)}%`;

function drawLine(line, parts, index) {
  const path = points => 'M' + points.join('L') + 'h0'; // h0 makes a single point visible
  const area = points => `${path(points)}V${SIZE}H${points[0][0]}Z`;
  return h('g', {class: `colour-${line.colour}`},
    index === 0 && h('path.area', {d: parts.map(area).join('')}),
    // Lines often have the same values. Each is thinner than the one below it, so that all stay visible.
    h('path.line', {d: parts.map(path).join(''), 'stroke-width': [2.4, 1.8][index] ?? 1.3}));
}

// Returns the runs of points between the gaps.
function stretches(samples, values, x, y) {
  const all = [[]];
  samples.forEach((sample, i) => {
    if (values[i] == null || sample.pause) all.push([]);
    if (values[i] != null) all.at(-1).push([(x(sample.time) * SIZE).toFixed(1), (y(values[i]) * SIZE).toFixed(1)]);
  });
  return all.filter(points => points.length > 0);
}

// Returns the periods in which no line has a value, after the first value. That may be among earlier samples.
function gaps(samples, lines, earlier) {
  const hasValue = i => lines.some(line => line.values[i] != null);
  const periods = [];
  let known = earlier ? 0 : -1;
  samples.forEach((sample, i) => {
    const has = hasValue(i);
    const last = i === samples.length - 1;
    if (known >= 0 && (has ? sample.pause || (i > 0 && !hasValue(i - 1)) : last)) periods.push([samples[known].time, sample.time]);
    if (has) known = i;
  });
  return periods;
}

// Returns round values from 0 to at least most. Sizes are round in powers of two.
function axis(most, sizes) {
  const smallest = Math.max(most / 4, 1);
  const power = 10 ** Math.floor(Math.log10(smallest));
  const step = sizes ? 2 ** Math.ceil(Math.log2(smallest)) : power * [1, 2, 5, 10].find(factor => power * factor >= smallest);
  return Array.from({length: Math.max(Math.ceil(most / step), 2) + 1}, (_, i) => i * step);
}

// Returns how long ago the labelled times are. A span has an hour at most.
function timeTicks(span) {
  const step = 1000 * [30, 120, 600, 1800].find(seconds => span <= seconds * 2500);
  return Array.from({length: Math.floor(span / step) + 1}, (_, i) => i * step);
}

function nearest(samples, time) {
  const distance = i => Math.abs(samples[i].time - time);
  return samples.reduce((best, _, i) => best < 0 || distance(i) < distance(best) ? i : best, -1);
}

function cursorEvents(title, samples, at, now, span) {
  const moveTo = i => samples.length > 0 && cursors.set(title, samples[Math.min(Math.max(i, 0), samples.length - 1)].time);
  const point = event => {
    const box = event.currentTarget.getBoundingClientRect();
    cursors.set(title, now - span * (box.right - event.clientX) / box.width);
  };
  return {
    onpointermove: point,
    onpointerdown: point,
    onpointerleave: event => event.pointerType === 'mouse' && cursors.delete(title),
    onfocus: () => cursors.has(title) || moveTo(at),
    onblur: () => cursors.delete(title),
    onkeydown: event => {
      const to = {ArrowLeft: at - 1, ArrowRight: at + 1, PageDown: at - 10, PageUp: at + 10, Home: 0, End: Infinity}[event.key];
      if (to === undefined) return;
      event.preventDefault();
      moveTo(to);
    },
  };
}
