// Tests the modules of the console that compute something and need no browser.

import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';
import test from 'node:test';

// Node takes a .js file without a package.json for a script, so the source is imported as data.
const load = name => import(`data:text/javascript,${encodeURIComponent(readFileSync(new URL(`../../gateway/console/static/lib/${name}.js`, import.meta.url), 'utf8'))}`);
const [{compare, merge}, format, {HOUR, Samples}, {QueueRates, trend}, {parseStart}] =
  await Promise.all(['diff', 'format', 'samples', 'queue-flow', 'start'].map(load));

const text = lines => [...lines].map(line => line + '\n').join('');

test('compare finds a shortest difference that yields both texts', () => {
  let seed = 1;
  const random = n => (seed = seed * 48271 % 2147483647) % n;
  const longestCommon = (a, b) => a.reduce((above, x) => b.reduce((row, y, j) => [...row, x === y ? above[j] + 1 : Math.max(row[j], above[j + 1])], [0]), Array(b.length + 1).fill(0)).at(-1);
  for (let round = 0; round < 3000; round++) {
    const [a, b] = [0, 1].map(() => Array.from({length: random(12)}, () => 'abc'[random(3)]));
    const lines = compare(text(a), text(b));
    assert.deepEqual(lines.filter(line => line.kind !== 'added').map(line => [line.text, line.from]), a.map((x, i) => [x, i + 1]));
    assert.deepEqual(lines.filter(line => line.kind !== 'removed').map(line => [line.text, line.to]), b.map((x, i) => [x, i + 1]));
    assert.equal(lines.filter(line => line.kind === 'same').length, longestCommon(a, b));
  }
});

test('compare keeps the equal ends of texts with very many differences', () => {
  const many = prefix => ['head', ...Array.from({length: 3000}, (_, i) => prefix + i), 'tail'];
  assert.deepEqual(compare(text(many('a')), text(many('b'))).filter(line => line.kind === 'same').map(line => line.text), ['head', 'tail']);
});

test('merge takes the changes of both sides, and marks conflicts', () => {
  const merged = (...texts) => merge(...texts.map(text), 'theirs');
  assert.deepEqual(merged('abcde', 'aXcde', 'abcef'), {text: text('aXcef'), conflicts: []});
  assert.deepEqual(merged('abc', 'aXc', 'aXc'), {text: text('aXc'), conflicts: []});
  assert.deepEqual(merged('abc', 'aXc', 'aYc'), {text: text(['a', '<<<<<<< yours', 'X', '=======', 'Y', '>>>>>>> theirs', 'c']), conflicts: [2]});
  assert.equal(merge('a\r\nb\r\nc\r\n', 'X\nb\nc\n', 'a\r\nb\r\nY\r\n', 'theirs').text, 'X\nb\nY\n');
});

test('a start is an id, an age, or a time in the zone of the browser', () => {
  process.env.TZ = 'Europe/Berlin';
  const read = typed => JSON.parse(JSON.stringify(parseStart(typed, new Date('2026-03-04T23:30:00Z'))));
  for (const [typed, want] of Object.entries({
    ' ': {}, '58': {id: '58'}, '2:1500': {id: '2:1500'}, '1:7': {id: '1:7'}, '1:75': {id: '1:75'}, 'id 13:12': {id: '13:12'},
    '10m ago': {age: '10m'}, '1h 30m': {age: '1h 30m'}, '2 hours ago': {age: '2 hours'},
    '14:12:00': {time: '2026-03-05T13:12:00.000Z'}, '9:05': {time: '2026-03-05T08:05:00.000Z'},
    '2026-07-04': {time: '2026-07-03T22:00:00.000Z'}, '2026-03-04 14:12': {time: '2026-03-04T13:12:00.000Z'},
    '2026-03-04T14:12:03.5Z': {time: '2026-03-04T14:12:03.500Z'}, '2026-03-04 14:12 -05:00': {time: '2026-03-04T19:12:00.000Z'},
  })) assert.deepEqual(read(typed), want, typed);
  assert.throws(() => read('13:12'), /can be a time or an id/);
  for (const typed of ['2026-02-30', '2026-03-29 02:30', '25:00:00']) assert.throws(() => read(typed), /does not exist/, typed);
  for (const typed of ['yesterday', '2026-03-04 noon']) assert.throws(() => read(typed), /such as/, typed);
  assert.equal(format.zoned('2026-07-04T12:00:00Z'), '2026-07-04 14:00:00 (UTC+02:00, Europe/Berlin)');
});

test('whole days are written as days', () => {
  assert.deepEqual(['61368h0m0s', '36h0m0s', '24h0m1s'].map(format.inDays), ['2557d', '36h0m0s', '24h0m1s']);
});

test('message ids keep all their bits', () => {
  assert.equal(format.messageID('18446744073709551615'), '65535:281474976710655');
  assert.equal(format.parseMessageID(' 65535:281474976710655 '), '18446744073709551615');
  assert.equal(format.parseMessageID('10m'), null);
});

test('terms and revisions stay small after a promotion', () => {
  assert.deepEqual([7, 2199023255553].map(format.term), ['7', '2:1']);
  assert.deepEqual([0, 7, 538968065].map(format.revision), ['0', '7', '514:1']);
});

test('figures are short, and unknown ones are not zero', () => {
  assert.deepEqual([0, 0.5, 12.34, 1234.5, 337_000, 2.3e6, null].map(format.approximate), ['0', '0.5', '12.3', '1,235', '337k', '2.3M', '–']);
  assert.deepEqual([0, 1023, 1536, 2 ** 30].map(format.bytes), ['0 B', '1,023 B', '1.5 KiB', '1 GiB']);
  assert.deepEqual([0, 0.25, 60, 303, 90_000].map(format.duration), ['0 s', '250 ms', '1 min', '5 min 3 s', '1 d 1 h']);
});

const cluster = (name, leader, second, published) =>
  ({name, leader, origin: leader, stamp: second * 1e9, services: [{server: 's2', entries: 3}], stores: leader ? [{name: '', published, pending: 5, oldest_due_age: 0}] : []});

test('a server that is down has no lag', () => {
  const samples = new Samples();
  [[], [], ['s2']].forEach((down, i) => samples.addStats({clusters: [cluster('a', 's1', i, 0)]}, {down}, 1000 * i));
  assert.deepEqual(samples.over(60_000).map(sample => sample.lag.get('s2')), [3, undefined]);
});

test('samples have gaps where counters cannot be compared', () => {
  const samples = new Samples();
  const add = (second, leader, published) => samples.addStats({clusters: [cluster('a', leader, second, published), cluster('b', 's3', second, second)]}, {}, second * 1000);
  const line = (name, span = 60_000) => samples.over(span).map(sample => sample.values?.[name] ?? null);
  add(1, 's1', 100);
  add(3, 's1', 300);
  add(4, '');
  add(5, 's2', 9000); // another leader has other counters
  add(6, 's2', 9050);
  add(7, 's2', 9060);
  assert.deepEqual(line('published'), [101, null, null, 51, 11]);
  assert.deepEqual(line('pending'), [10, null, 10, 10, 10]);
  assert.deepEqual(line('published', HOUR), [76, 11]);
  assert.deepEqual(samples.over(HOUR).map(sample => sample.note), ['s2 leads a', undefined]);
  add(60, 's2', 9999); // the tab was hidden, so the history takes over
  assert.deepEqual(line('published'), []);
});

test('the history precedes the samples of the browser, whatever the clock of the server says', () => {
  const samples = new Samples();
  const at = second => new Date(1e12 + second * 1000).toISOString();
  const add = (now, ...points) => samples.addHistory({now: at(now), step: 1e10, points: points.map(([second, values]) => ({time: at(second), values}))}, now * 1000);
  add(101, [10, {}], [20, null], [90, {pending: 10}], [100, {pending: 50, acknowledged: 2}]);
  assert.equal(samples.since, at(100));
  add(121, [100, {pending: 50}], [110, {pending: 40, dropped: 1}], [120, {}]);
  [114, 115].forEach(second => samples.addDurable({pending: 7, matched: 3 * second, acked: 0}, second * 1000));
  assert.deepEqual(samples.over(60_000).map(({time, values, pause}) => [time / 1000, values?.pending, values?.arrived, pause]), [
    [10, 0, undefined, undefined], [20, undefined, undefined, undefined], [90, 10, undefined, true], [100, 50, 6, undefined], [110, 40, 0, undefined], [115, 7, 3, undefined]]);
});

test('a path has nothing that a proxy could decode', async t => {
  const api = await load('api');
  const fetch = t.mock.method(globalThis, 'fetch', async () => Response.json({}));
  await api.get(api.path`/stores/${'s'}/durables/${'x/../_~'}`, {search: 'a/b'});
  await api.get(api.path`/stores/${'~'}`, {search: 'a/b'});
  assert.deepEqual(fetch.mock.calls.map(call => call.arguments[0]),
    ['api/v1/~/stores/_s/durables/_x~2F..~2F_~7E?search=a%2Fb', 'api/v1/stores/_~?search=a%2Fb']);
});

test('a queue has a rate only between two near answers about the same durable', () => {
  const rates = new QueueRates();
  const after = (time, durable, arrived) => rates.after({time, data: {queues: [{stored_as: durable, detail: {arrived, acknowledged: 0}}]}}).get(durable).arrived;
  assert.equal(after(0, 'q#1', 10), null);
  assert.equal(after(2000, 'q#1', 30), 10);
  assert.equal(after(2000, 'q#1', 30), 10);
  assert.equal(after(4000, 'q#2', 90), null);
  assert.equal(after(6000, 'q#2', 5), null);
  assert.equal(after(HOUR, 'q#2', 900), null);
});

test('a trend weighs recent samples by their time', () => {
  const sample = (seconds, pending, arrived) => ({time: seconds * 1000, values: {pending, arrived, acknowledged: 1}});
  assert.deepEqual(trend([]), {});
  assert.deepEqual(trend([sample(0, 999, 99), sample(100, 0, 0), sample(109, 9, 2), sample(110, 20, 12)]), {seconds: 10, arrived: 3, acknowledged: 1, growth: 2});
});
