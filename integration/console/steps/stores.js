// Endpoints, stores, durables, messages and dead letters.

import assert from 'node:assert/strict';
import {writeFileSync} from 'node:fs';
import {join} from 'node:path';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';
import {applyElsewhere} from './realm.js';

async function openStore(user, store, durable) {
  await user.open('Stores');
  await user.follow(store);
  if (durable) await user.follow(durable);
}

const rowsOf = (user, table) => user.page.getByRole('table', {name: table, exact: true}).locator('tbody tr');
const hasRows = (user, table, n) => until(`${n} rows in ${table}`, async () => await rowsOf(user, table).count() === n);

export async function manyDurables(user, servers) {
  await user.open('Stores');
  await user.see('10,000', user.row('sensors'));
  await user.field('Search stores').fill('SENS');
  await hasRows(user, 'Stores', 1);
  await user.follow('sensors');
  await user.see('1 to 25 of 10,000');
  await user.press('Next');
  await user.see('sensor-00025');
  await user.look('store-many-durables');

  await user.press('Durable');
  await user.see('sensor-09999', rowsOf(user, 'Durables').first());
  await user.field('Search durables').fill('0777');
  await hasRows(user, 'Durables', 11);
  await user.follow('sensor-07777');
  await user.press('Delete');
  await user.confirm('Delete', 'Deleted the durable sensor-07777.');
  await user.see('of 9,999');
  await assert.rejects(servers.cli('durable', 'show', 'sensors', 'sensor-07777'), /NO_SUCH_DURABLE/);

  await user.page.goBack();
  await user.see('NO_SUCH_DURABLE');
  await user.see('It may have been deleted meanwhile.');
  await user.look('durable-missing');
}

export async function ratesOfDurables(user) {
  await user.open('Durables');
  await user.press('Acked/s');
  const busiest = rowsOf(user, 'Durables').first();
  await user.see('orders', busiest);
  for (const column of ['Delivered/s', 'Acked/s']) await user.see(/[1-9]/, busiest.locator(`[data-label="${column}"]`));
  await user.look('durables-rates');
}

/** An operator finds where a subject leads, and which durables want it. */
export async function endpoints(user, servers) {
  const odd = `  - {name: ${JSON.stringify(HOSTILE)}, store: orders, subjects: [sales.*.new, "<b"], durables: [oslo]}\n`;
  await applyElsewhere(servers, text => text.replace('endpoints:\n', found => found + odd));
  await user.open('Endpoints');
  await user.see(/^and 9,9\d\d more$/, user.row('sensor-00000'));
  await user.look('endpoints');
  await user.field('Search names or subjects').fill('sales.eu.new');
  await hasRows(user, 'Endpoints', 1);
  for (const text of [HOSTILE, 'Confined', 'sales.*.new', '<b', '{"city":"Oslo"}']) await user.see(text, rowsOf(user, 'Endpoints'));
  await user.missing('billing', rowsOf(user, 'Endpoints'));
  await user.field('Search names or subjects').fill('sales.eu');
  await user.see('No endpoints found');
  await user.field('Search names or subjects').fill('sales');
  await user.follow('oslo');
  await applyElsewhere(servers, text => text.replace(/^.*sales\.\*\.new.*\n/m, ''));
}

export async function publishAndBrowse(user, servers) {
  const body = `<script>alert(1)</script>${HOSTILE}\u202e${'x'.repeat(400)} the end`;
  await openStore(user, 'notes');
  await user.press('Publish a message');
  await user.field('Body').fill(body);
  await user.field('Fields').fill('{city: Oslo}');
  await user.press('Publish', user.dialog);
  await user.see('The fields are not valid JSON', user.dialog);
  await user.look('publish-error');
  await user.field('Fields').fill(JSON.stringify({city: 'Oslo', note: HOSTILE}).replace('{', '{"big":9007199254740993,'));
  await user.field('Headers').fill(`source=${HOSTILE}`);
  await user.field('Key').fill('k1');
  await user.field('Time to live').fill('1h');
  await user.confirm('Publish', 'Published message 1 to notes.');
  const printed = await servers.cli('browse', 'notes', '-o', 'json');
  assert.match(printed, /"big":9007199254740993/);
  const stored = JSON.parse(printed);
  assert.deepEqual([stored.body, stored.fields.note, stored.headers.source, stored.key], [body, HOSTILE, HOSTILE, 'k1']);

  const lines = Array.from({length: 59}, (_, i) => ({body: `note ${i + 2}`, fields: {city: i % 20 ? 'Turin' : 'Lisbon'}}));
  lines[0] = {body_base64: '//4AQQ=='};
  writeFileSync(join(servers.directory, 'notes.jsonl'), lines.map(line => JSON.stringify(line)).join('\n'));
  await servers.cli('store', 'import', 'main', 'notes', 'notes.jsonl');

  await user.press('Browse');
  await hasRows(user, 'Messages', 25);
  await user.see('note 60', rowsOf(user, 'Messages').first());
  await user.see('city "Turin"', rowsOf(user, 'Messages').first());
  await user.press('Next');
  await user.see('note 35', rowsOf(user, 'Messages').first());
  await user.press('Oldest first');
  await user.see('big 9007199254740993', rowsOf(user, 'Messages').first());
  await user.look('messages');
  await user.press('Message 1');
  await user.see(body.replace('\u202e', '\\u202e'), user.dialog);
  await user.see('"big": 9007199254740993', user.dialog);
  await user.look('message');
  await user.closeDialog();
  await user.press('Message 2');
  await user.see('ff fe 00 41', user.dialog);
  await user.closeDialog();

  await user.press('Next');
  await user.see('note 26');
  await user.press('Previous');
  await user.see('note 25');
  await user.press('Newest first');
  await user.see('note 60');
  for (const [label, text, rows] of [['From', '58', 3], ['Text', 'THE END', 1], ['Matcher', '{"city":"Lisbon"}', 2], ['From', '10m ago', 25]]) {
    await user.field('From').fill('');
    await user.field(label).fill(text);
    await user.press('Search');
    await hasRows(user, 'Messages', rows);
    await user.field(label).fill('');
  }
  await user.field('Matcher').fill('city=Oslo');
  await user.press('Search');
  await user.see('INVALID_MATCHER');
}

/** An operator follows the overview to new dead letters, finds a stuck durable, and deletes one of its messages. */
export async function incident(user, servers) {
  await servers.cli('pub', 'returns', 'poison', 'sound');
  await user.open('Overview');
  await user.see('Messages need attention');
  await user.see('The durable refunds of returns has 2 due messages and no subscriber.');
  await user.see(/of [\d.,]+ [GT]iB/, user.row('s2', user.region('Servers')).locator('[data-label="Disk used"]'));
  await user.see(/\d [MG]iB/, user.row('s2', user.region('Servers')).locator('[data-label=Memory]'));
  await user.look('overview-notices');
  await user.page.getByRole('link', {name: '30 dead letters'}).click();
  await user.see('The store failed has 30 dead letters');
  await hasRows(user, 'Dead letters', 25);

  await user.open('Durables');
  await user.see('No subscriber', rowsOf(user, 'Durables').first());
  await user.see(/1 to 50 of 10,00\d/);
  await user.press('Failed so far');
  await user.see('refunds', rowsOf(user, 'Durables').first());
  await user.see(/^30$/, rowsOf(user, 'Durables').first().locator('[data-label="Failed so far"]'));
  await user.look('durables');
  await user.follow('refunds');
  await user.see('1s, 1m0s', user.region('Rules'));
  await user.see(/^Dead letters30sent to failed$/);
  await user.look('durable-rules');
  await user.page.getByRole('link', {name: 'Its dead letters'}).click();
  await hasRows(user, 'Dead letters', 25);
  assert.deepEqual([await user.field('From the durable').inputValue(), await user.field('Of the store').inputValue()], ['refunds', 'returns']);

  await user.page.goBack();
  await user.page.getByRole('link', {name: '31', exact: true}).click(); // the oldest pending message
  await user.see('poison', rowsOf(user, 'Messages').first());
  const bodies = async () => (await servers.jsonLines('browse', 'returns')).map(message => message.body);
  await user.press('Delete message 31');
  await user.see('poison', user.dialog);
  await user.look('delete-message');
  await user.press('Cancel');
  assert.deepEqual(await bodies(), ['poison', 'sound']);
  await user.press('Delete message 31');
  await user.confirm('Delete', 'Deleted message 31 from refunds.');
  await hasRows(user, 'Messages', 1);
  assert.deepEqual(await bodies(), ['sound']);

  await user.press('Delete message 32');
  await user.dialog.waitFor();
  await servers.cli('durable', 'purge', 'returns', 'refunds', '--yes');
  await user.confirm('Delete', 'The durable refunds no longer had message 32.');
}

/** With more stores than a list or a menu takes, the server pages them, and the user types names. */
export async function manyStores(user, servers) {
  const each = line => Array.from({length: 120}, (_, i) => line(100 + i)).join('');
  await applyElsewhere(servers, text => text
    .replace('      - name: sensors\n', found => each(n => `      - name: shelf-${n}\n`) + found)
    .replace('endpoints:\n', found => found + each(n => `  - {name: shelf-${n}, store: shelf-${n}}\n`)));
  await user.open('Stores');
  await user.see(/1 to 50 of 1[23]\d/);
  await user.press('Published/s');
  await user.see('orders', rowsOf(user, 'Stores').first());

  await user.open('Charts');
  await user.page.getByPlaceholder('All stores').fill('shelf-21');
  await until('suggestions', async () => await user.page.locator('datalist option').count() === 10);
  await user.open('Messages');
  await user.page.locator('input[name=endpoint]').fill('shelf-219');
  await user.press('Search');
  await until('the address to name the endpoint', async () => user.page.url().includes('endpoint=shelf-219'));
  await user.see('No messages');
}

export async function durableActions(user, servers) {
  const reader = () => servers.json('durable', 'show', 'notes', 'reader');
  await servers.cli('pub', 'notes', 'a', 'b', 'c');
  const {pending} = await reader();
  await openStore(user, 'notes', 'reader');
  await user.refused('Delete', 'The realm definition lists this durable');
  await user.closeDialog();

  await user.press('Pause');
  await user.confirm('Pause', 'Paused reader.');
  assert.equal((await reader()).paused, true);
  await user.press('Resume');
  await user.notice('Resumed reader.');
  assert.equal((await reader()).paused, false);

  await user.press('Purge');
  await user.see(`${pending} messages`, user.dialog);
  await user.look('purge');
  await user.press('Cancel');
  assert.equal((await reader()).pending, pending);
  await user.press('Purge');
  await user.dialog.waitFor();
  await servers.cli('pub', 'notes', 'published while the dialog is open');
  await user.confirm('Purge', `Purged ${pending} messages`);
  assert.equal((await reader()).pending, 1);

  await user.press('Rewind');
  await user.field('Begin at').selectOption('id');
  await user.field('Message id').fill('3');
  await user.look('rewind');
  await user.confirm('Rewind', 'Rewound reader to message 3.');
  assert.equal((await reader()).pending, pending - 1);
  await user.press('Rewind');
  await user.field('Begin at').selectOption('time');
  await user.field('Time').fill('2020-01-01T00:00');
  await user.confirm('Rewind', 'Rewound reader');
  assert.equal((await reader()).pending, pending + 1);

  await user.follow('notes');
  await user.press('Purge');
  await user.confirm('Purge', `Purged ${pending + 1} messages from the store notes.`);
  assert.equal((await servers.json('store', 'show', 'notes')).messages, 0);

  await openStore(user, 'orders', 'billing');
  await user.press('Rewind');
  await user.press('Rewind', user.dialog);
  await user.see('NO_RETENTION', user.dialog);
  await user.see('Give the store "retention"', user.dialog);
  await user.closeDialog();
}

/** Names that are markup, or that mean something in an address, lead to their own durable. */
export async function hostileNames(user, servers) {
  const names = [HOSTILE, '..', 'a/b?c#d%2F&name=e+f', 'W'.repeat(250)];
  for (const name of names) await servers.cli('durable', 'create', 'notes', name);
  await openStore(user, 'notes');
  for (const name of names) {
    await user.follow(name);
    await user.press('Pause');
    if (name.length > 200) await user.look('long-name-dialog');
    await user.confirm('Pause', `Paused ${name}.`);
    await user.follow('notes');
  }
  await user.see(HOSTILE);
  await user.look('hostile-names');
  const {durables} = await servers.json('durable', 'ls', 'notes');
  assert.deepEqual(durables.filter(durable => durable.paused).map(durable => durable.name).sort(), names.sort());
}

export async function deadLetters(user, servers) {
  const left = async () => (await servers.jsonLines('deadletter', 'ls', 'failed')).length;
  await user.open('Dead letters');
  await hasRows(user, 'Dead letters', 25);
  await user.see(HOSTILE);
  await user.look('dead-letters');
  await user.press('Dead letter 1');
  await user.see('refunds of returns', user.dialog);
  await user.look('dead-letter');
  await user.closeDialog();
  await user.press('Next');
  await hasRows(user, 'Dead letters', 5);
  await user.press('First');

  await user.press('Retry dead letter 1');
  await user.confirm('Retry', 'Retried 1 dead letter.');
  await user.press('Delete dead letter 2');
  await user.confirm('Delete', 'Deleted 1 dead letter.');
  assert.equal(await left(), 28);

  const turin = (await servers.jsonLines('deadletter', 'ls', 'failed', '--match', '{"city":"Turin"}')).length;
  await user.field('Matcher').fill('{"city":"Turin"}');
  await user.press('Search');
  await user.press('Delete found');
  await user.confirm('Delete', `Deleted ${turin} dead letters.`);
  await user.see('No dead letters found');
  await user.field('Matcher').fill('');
  await user.press('Search');
  await user.press('Retry all');
  await user.confirm('Retry', `Retried ${28 - turin} dead letters.`);
  assert.equal(await left(), 0);
  assert.equal((await servers.json('durable', 'show', 'returns', 'refunds')).pending, 29 - turin);
}
