// The pages of queues and exchanges, as an engineer on call uses them.

import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';
import {program} from '../program.js';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';
import {addVirtualHosts} from './amqp.js';

const LARGE = 9007199254740993n; // JSON.parse would round it

const lettersTo = queue => ({'x-dead-letter-exchange': '', 'x-dead-letter-routing-key': queue});
const queueOf = async (servers, name) => (await servers.json('amqp', 'queues')).queues.find(q => q.name === name);
const has = (servers, name, key, n) => until(`${name} to have ${n} ${key}`, async () => ((await queueOf(servers, name))[key] ?? 0) === n);

async function connect(user, servers) {
  await addVirtualHosts(servers);
  await user.page.reload();
  return program(servers.amqp('s1'), 'worker');
}

async function rejectAll(servers, worker, queue, count) {
  worker.consume(queue, count);
  await has(servers, queue, 'unacked', count);
  worker.rejectAll();
  await has(servers, queue, 'unacked', 0);
  worker.close();
}

async function enter(user, label, text) {
  await user.field(label).fill(text);
  await user.page.keyboard.press('Enter');
}

export async function findAndRetry(user, servers) {
  const worker = await connect(user, servers);
  worker.queue('tasks', lettersTo('parked'));
  worker.queue('parked');
  worker.queue('aside');
  for (let i = 10; i < 40; i++) worker.publish('', 'tasks', 'work', {id: `task-${i}`, headers: {task: HOSTILE, [HOSTILE]: LARGE, 'x-exception-message': HOSTILE}});
  await rejectAll(servers, worker, 'tasks', 30);
  await has(servers, 'parked', 'ready', 30);

  await user.open('Overview');
  await user.see('holds 30 dead letters');
  await user.look('overview-queues');
  await user.follow('Find a message');
  await enter(user, 'Text', 'task-39');
  await user.see('Found 1 message');
  await user.look('find');
  await user.page.getByRole('button', {name: /^Message /}).click();
  await user.see('In tasks: A consumer rejected it.', user.dialog);
  await user.see(HOSTILE, user.field('Errors', user.dialog));
  await user.see(String(LARGE), user.field('Headers', user.dialog));
  await user.look('queue-message');
  await user.press('Retry', user.dialog);
  await user.see('1 message to tasks', user.dialog);
  await user.confirm('Retry', 'Moved 1 message to tasks.');

  await user.open('Dead letters');
  await user.see('Parked', user.region('In queues'));
  assert.deepEqual(await user.region('In queues').locator('td[data-label="Dead letters"]').allInnerTexts(), ['29']);
  await user.button('Retry all').waitFor();
  assert.doesNotMatch(await user.page.getByRole('main').innerText(), /redrive/i);
  assert.doesNotMatch(await user.field('Dead-letter store').innerText(), /amqp/);
  await user.look('dead-letters-queues');
  await user.follow('parked');
  await user.row('task-10').getByRole('checkbox').check();
  await user.press('Next', user.region('Messages'));
  await user.row('task-20').waitFor();
  await user.button('Move 1 chosen').waitFor(); // a tick counts on every page
  await user.press('Choose none');
  for (const id of ['task-20', 'task-21']) await user.row(id).getByRole('checkbox').check();
  await user.look('queue-parked');
  await user.press('Move 2 chosen');
  await enter(user, 'To the queue', 'aside');
  await user.confirm('Move', 'Moved 2 messages to aside.');
  await user.missing('task-20');
  await user.row('task-22').getByRole('checkbox').check();
  await user.press('Delete 1 chosen');
  await user.confirm('Delete', 'Deleted 1 message from parked.');
  await enter(user, 'Search this queue', 'task-1');
  await user.press('Retry found');
  await user.confirm('Retry', 'Moved 10 messages to tasks.');
  await user.see('No messages found');

  // A message that never died has no queue to return to.
  await user.press('Publish a message');
  await user.confirm('Publish', 'Published the message to the queue parked.');
  await enter(user, 'Search this queue', '');
  await user.press('Retry all');
  await user.see('Retry 16 messages?', user.dialog);
  await user.page.route('**/amqp/move', route => user.dialog.getByRole('progressbar').waitFor().then(() => route.continue()), {times: 1});
  await user.press('Retry', user.dialog);
  await user.see('Moved 16 messages', user.dialog);
  await user.see('Some messages stay', user.dialog);
  await user.look('queue-moved');
  await user.closeDialog();
  for (const [name, ready] of [['tasks', 27], ['aside', 2], ['parked', 1]]) await has(servers, name, 'ready', ready);

  // A retried message is in its own queue. The search also takes its number.
  await user.open('Queues');
  await user.follow('tasks');
  const first = await user.page.getByRole('button', {name: /^Message /}).first().innerText();
  assert.equal(await user.page.getByRole('button', {name: /^Retry/}).count(), 0);
  await enter(user, 'Search this queue', first.replace('Message ', ''));
  await user.press(`Open ${first.toLowerCase()}`);
  await user.see('task-39', user.dialog);
  await user.closeDialog();
}

export async function waitingLetters(user, servers) {
  const worker = await connect(user, servers);
  worker.queue('mails', lettersTo('narrow'));
  worker.queue('narrow', {'x-max-length': 2, 'x-overflow': 'reject-publish'});
  for (let i = 0; i < 9; i++) worker.publish('', 'mails', `mail ${i}`);
  await rejectAll(servers, worker, 'mails', 9);
  await has(servers, 'narrow', 'letters_incoming', 7);

  // The lists have the queue, and none of the parts behind it. Its durable leads to its page.
  for (const page of ['stores', 'endpoints', 'durables']) {
    await user.page.goto(`${user.origin}/#/${page}?search=amqp`);
    await user.page.getByRole('table', {name: page}).waitFor();
    assert.doesNotMatch(await user.page.getByRole('main').innerText(), /amqp-|letters:|narrow#/);
  }
  await user.follow('narrow');
  await user.see('mails', user.region('Waiting dead letters'));
  await user.look('queue-waiting');
  await user.press('Pause');
  await user.confirm('Pause', 'Paused narrow.');
  await user.press('Resume');
  await user.notice('Resumed narrow.');
  await user.press('Purge');
  await user.see('It spares 7 dead letters waiting for room', user.dialog);
  await user.confirm('Purge', 'Purged 2 messages from the queue narrow.');
  await has(servers, 'narrow', 'letters_incoming', 5);
  await user.press('Delete');
  await user.see('It also deletes 5 dead letters', user.dialog);
  await user.look('queue-delete');
  await user.closeDialog();
  await user.press('Delete those from mails for narrow');
  await user.confirm('Delete', 'Deleted 5 dead letters.');
  await user.press('Delete');
  await user.confirm('Delete', 'Deleted the queue narrow.');
  assert.equal(await queueOf(servers, 'narrow'), undefined);
  await user.page.goBack();
  await user.see('has no queue "narrow"');
}

export async function routesAndExport(user, servers) {
  const web = await connect(user, servers);
  web.exchange('events', 'topic', {'alternate-exchange': 'amq.headers'});
  web.queue('audit');
  web.queue('urgent');
  web.bind('audit', 'events', 'order.*');
  web.bind('urgent', 'amq.headers', '', {level: LARGE});
  await until('the bindings', async () => (await servers.cli('amqp', 'bindings')).includes('urgent'));
  web.close();

  await user.open('AMQP');
  const [download] = await Promise.all([user.page.waitForEvent('download'), user.press('Export')]);
  const file = readFileSync(await download.path(), 'utf8');
  assert.ok(JSON.parse(file).queues.some(q => q.name === 'audit') && file.includes(String(LARGE)), file);
  await user.notice('Exported');
  await user.follow('events');
  const answer = user.region('Where would this routing key go?').getByRole('status');
  await enter(user, 'Routing key', 'order.paid');
  await user.see('audit', answer);
  await user.look('exchange');
  await enter(user, 'Routing key', 'order');
  await user.see('To no queue', answer);
  await user.field('Headers').fill(`{"level": ${LARGE}}`);
  await user.press('Show the queues');
  await user.see('urgent', answer);

  await user.press('Publish a message');
  await user.press('Publish', user.dialog);
  await user.see('No queue would get this message', user.dialog);
  await user.field('Routing key', user.dialog).fill('order.new');
  await user.field('Properties', user.dialog).fill('{');
  await user.press('Publish', user.dialog);
  await user.see('The properties are not valid JSON', user.dialog);
  await user.look('exchange-publish');
  await user.field('Properties', user.dialog).fill('{"message_id": "test-1"}');
  await user.confirm('Publish', 'Published the message to the queue audit.');
  await user.follow('audit');
  await user.see('test-1', user.region('Messages'));
  await user.see('This queue has no consumer');
  for (const [name, ready] of [['audit', 1], ['urgent', 0]]) await has(servers, name, 'ready', ready);
}

export async function argumentsAsBadges(user, servers) {
  const worker = await connect(user, servers);
  const ordinary = {
    'x-queue-type': 'quorum', 'x-message-ttl': 60_000, 'x-max-length': 10_000, 'x-overflow': 'reject-publish', 'x-delivery-limit': 5, ...lettersTo('bills.dlq'),
  };
  const awkward = '_' + 'größe#'.repeat(25);
  worker.queue('bills', ordinary);
  worker.queue(awkward, {
    'x-max-length-bytes': 2 ** 30, 'x-expires': 86_400_000, 'x-max-priority': 9, constructor: 'x'.repeat(300),
    ...Object.fromEntries([1, 2, 3, 4, 5, 6].map(n => [`${HOSTILE}${n}`, HOSTILE])),
  });
  await has(servers, awkward, 'ready', 0);
  worker.close();

  await user.open('Queues');
  const row = name => user.page.getByRole('row').filter({has: user.page.getByRole('link', {name, exact: true})});
  const badges = name => user.field('Arguments', row(name)).getByRole('listitem');
  await row('bills').waitFor();
  assert.deepEqual(await badges('bills').allInnerTexts(),
    ['quorum', 'TTL 1 min', 'max 10,000', 'reject-publish', 'DLX (default)', 'DLK bills.dlq', 'delivery limit 5']);
  const tops = await badges('bills').evaluateAll(all => all.map(badge => badge.offsetTop));
  assert.ok(new Set(tops).size <= 2, `the badges begin at the heights ${tops}`);
  const texts = await badges(awkward).allInnerTexts();
  assert.deepEqual([...texts.slice(0, 3), texts.at(-1)], ['expires 1 d', 'max 1 GiB', 'priority 9', '2 more']);
  assert.match(await badges(awkward).last().getAttribute('title'), /^constructor: x{300}$/m);

  await servers.cli('amqp', 'policy', 'set', 'cap', '^bills$', '{"max-length": 500}', '--operator', '--yes');
  await user.see('max 500', row('bills'));
  assert.equal(await row('bills').getByText('max 10,000').count(), 0);
  assert.equal(await row('bills').getByText('max 500').getAttribute('title'), 'x-max-length: 500 (policy)');
  await user.look('queues-arguments');
}

export async function overviewCountsOnlyMessages(user, servers) {
  await servers.kill('traffic');
  const worker = await connect(user, servers);
  worker.queue('counted');
  worker.publish('', 'counted', 'one');
  await has(servers, 'counted', 'ready', 1);
  worker.close();

  await user.open('Overview');
  await until('the overview to count the messages of the stores that the console lists', async () => {
    const {stores} = await servers.json('store', 'ls');
    assert.ok(stores.find(store => store.name === 'amqp-topology').messages > 0);
    const sum = stores.filter(store => !store.name.startsWith('amqp-')).reduce((n, store) => n + store.messages, 0);
    return (await user.page.locator('.tile').filter({hasText: 'Stored'}).innerText()).includes(`in ${sum.toLocaleString('en-US')} message`);
  });
  await user.look('overview-counts');
  await user.open('Clusters');
  await user.see('Messages and inner records', user.region('Scheduled backups of the realm'));

  // Without the notices of queues, the overview falls back on those of their durables.
  const notice = {kind: 'no-subscriber', store: 'amqp', durable: (await queueOf(servers, 'counted')).stored_as, messages: 1, age: 0};
  await user.page.route('**/api/v1/health*', route => route.fulfill({json: {attention: [], clusters: [], notices: [notice]}}));
  await user.page.route('**/api/v1/amqp/notices*', route => route.fulfill({json: {notices: [], total: 0, warnings: ['no server answers']}}));
  await user.open('Overview');
  await user.see('The durable counted of amqp has 1 due message');
  await user.page.unrouteAll();
}
