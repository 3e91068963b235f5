// The console names the cause when messages wait, and says what it has understood.

import assert from 'node:assert/strict';
import {program} from '../program.js';
import {until} from '../wait.js';
import {addVirtualHosts} from './amqp.js';
import {applyElsewhere} from './realm.js';

const HOUR = 3600e9; // nanoseconds

// These steps have a store of their own.
async function addDesk(servers) {
  if ((await servers.json('realm', 'get')).document.includes('name: desk')) return;
  const durables = '[{name: clerk, type: shared}, {name: copy, type: standard}, {name: prices, type: map}]';
  const store = `      - {name: desk, retention: {time: 1h}, durables: ${durables}}\n`;
  await applyElsewhere(servers, text => text
    .replace('      - name: failed\n', found => store + found)
    .replace('endpoints:\n', found => found + '  - {name: desk, store: desk}\n'));
}

const visit = (user, address) => user.page.goto(`${user.origin}/#/${address}`);
const heading = user => user.page.locator('header.heading');

async function search(user, label, text) {
  await user.field(label).fill(text);
  await user.press('Search');
}

// Changes the real answers of a route. The browser may have given a request up meanwhile.
const alter = (user, address, change) => user.page.route(address, async route => {
  const json = await route.fetch().then(response => response.json()).catch(() => null);
  await (json ? route.fulfill({json: change(json)}) : route.abort()).catch(() => {});
});

export async function hungPausedSuspended(user, servers) {
  await addDesk(servers);
  await addVirtualHosts(servers);
  await user.page.reload();
  await servers.cli('pub', 'desk', 'a', 'b', 'c');
  servers.background('hung', 'sub', 'desk', '--durable', 'clerk', '--prefetch', '2');
  await until('the worker to hold two', async () => (await servers.json('durable', 'show', 'desk', 'clerk')).unacked === 2);

  // The test cannot wait a quarter of an hour, so it ages the answers. TestRoutesJudgeADurableAlike waits, in virtual time.
  const aged = d => d.name === 'clerk' ? {...d, state: 'stuck', oldest_due_age: HOUR} : d;
  await alter(user, '**/api/v1/health*', json => ({...json, notices: [{kind: 'stuck', store: 'desk', durable: 'clerk', messages: 3, age: HOUR}]}));
  await alter(user, /\/durables\/_clerk(\?|$)/, aged);
  await user.open('Overview');
  await user.see('The durable clerk of desk is stuck with 3 due messages. The oldest has waited 1 h.');
  await user.follow('clerk');
  await user.see('This durable is stuck');
  await user.see(/^Oldest message1 h/);
  await user.see('held by 1 subscriber');
  await user.look('durable-stuck');
  await user.page.unrouteAll({behavior: 'wait'});

  await user.press('Pause');
  await user.confirm('Pause', 'Paused clerk.');
  await user.see('An operator has paused this durable');
  await user.follow('desk');
  await user.see('Paused', user.row('clerk'));
  await user.see('No subscriber', user.row('copy'));
  await user.see(/\d s$/, user.row('copy').locator('[data-label="Oldest due"]'));
  await user.look('store-states');

  const worker = await program(servers.amqp('s1'), 'sleeper');
  worker.queue('slow');
  for (const body of ['a', 'b', 'c']) worker.publish('', 'slow', body);
  worker.consume('slow', 1);
  await until('the consumer', async () => (await servers.json('amqp', 'queues')).queues.find(q => q.name === 'slow').unacked === 1);
  await visit(user, 'queue?name=slow');
  await user.press('Pause');
  await user.confirm('Pause', 'Paused slow.');
  await user.open('Overview');
  await user.see('The durable clerk of desk is paused with 3 due messages.');
  await user.see(/The queue slow .*is paused with 3 messages/);
  await user.look('overview-paused');
  await user.follow('slow');
  await user.press('Resume');
  await user.notice('Resumed slow.');
  await user.see('The consumers acknowledge nothing');

  await servers.cli('cluster', 'suspend', 'main');
  await user.see('The cluster main is suspended');
  await user.see('Suspended', heading(user));
  await user.missing('The consumers acknowledge nothing');
  await user.look('queue-suspended');
  for (const page of ['Overview', 'Queues', 'Stores', 'Messages', 'Dead letters', 'Durables']) {
    await user.open(page);
    await user.see('The cluster main is suspended');
  }
  await user.field('Search durables or stores').fill('desk');
  await user.see('Suspended', user.row('copy'));
  await user.look('durables-suspended');
  assert.equal((await servers.json('durable', 'show', 'desk', 'copy')).state, 'suspended');
  await servers.cli('cluster', 'resume', 'main');
  await user.missing('The cluster main is suspended');

  await user.open('Clients');
  await user.see('part of the server', user.row('amqp-keeper'));
  assert.equal(await user.button('Disconnect amqp-keeper').first().isDisabled(), true);
  worker.close();
  await servers.kill('hung');
  await servers.cli('durable', 'resume', 'desk', 'clerk');
}

export async function anotherTimeZone(user, servers) {
  await addDesk(servers);
  await servers.cli('pub', 'desk', 'sent to India');
  await user.another({zone: 'Asia/Kolkata'}, async far => {
    await visit(far, 'messages?endpoint=desk');
    const shown = await far.row('sent to India').locator('th small').innerText();
    await search(far, 'From', shown);
    await far.see(`From ${shown} (UTC+05:30, Asia/`);
    await far.see('sent to India');
    assert.match(new URL(far.requests.findLast(url => url.includes('from_time'))).searchParams.get('from_time'), /Z$/);
    await far.look('messages-from-time');
    await search(far, 'From', '13:12');
    await far.see('13:12 can be a time or an id');

    await visit(far, 'durable?store=desk&name=copy');
    await far.press('Rewind');
    await far.field('Begin at').selectOption('time');
    await far.field('Time').fill('2026-03-04T14:12');
    await far.see('That is 2026-03-04 14:12:00 (UTC+05:30', far.dialog);
  });
}

export async function deleteAndRetention(user, servers) {
  await addDesk(servers);
  await servers.cli('pub', 'desk', 'unwelcome');
  const remove = () => user.row('unwelcome').getByRole('button', {name: /^Delete/}).click();
  const offered = async () => {
    await user.field('Delete it from').waitFor();
    return (await user.field('Delete it from').locator('option').allInnerTexts()).sort();
  };
  await user.page.reload();
  await visit(user, 'messages?endpoint=desk');
  await remove();
  assert.deepEqual(await offered(), ['The durable clerk', 'The durable copy', 'The whole store desk']);
  await user.field('Delete it from').selectOption('clerk');
  await user.see('A rewind or a new durable can deliver this one again', user.dialog);
  await user.look('delete-choice');
  await user.confirm('Delete', 'from clerk.');
  await remove();
  assert.deepEqual(await offered(), ['The durable copy', 'The whole store desk']);
  await user.field('Delete it from').selectOption({label: 'The whole store desk'});
  await user.confirm('Delete', 'from the store desk.');
  assert.doesNotMatch(await servers.cli('browse', 'desk'), /unwelcome/);

  await search(user, 'Durable', 'copy ');
  await until('the name without its space', async () => /durable=copy(&|$)/.test(user.page.url()));
}

export async function keysOfAMap(user, servers) {
  await addDesk(servers);
  await visit(user, 'durable?store=desk&name=prices');
  await user.see(/^Keys\d/);
  await user.button('Purge').waitFor();
  for (const name of ['Pause', 'Rewind']) assert.equal(await user.button(name).count(), 0);
  await user.look('map');
}

export async function possibleCountsAndLongSearches(user, servers) {
  await addDesk(servers);
  await servers.cli('pub', 'desk', 'far behind');
  await user.page.reload();
  // The first answer is that of a large store: no message so far. The second is that after three elections.
  let answers = 0;
  await alter(user, '**/endpoints/_desk/messages?*', json => ++answers === 1
    ? {...json, messages: [], next: json.messages[0].id}
    : {...json, messages: json.messages.map(m => ({...m, count: 3}))});
  await visit(user, 'messages?endpoint=desk&text=behind');
  await user.see('up to 3 deliveries', user.row('far behind'));
  await user.page.unrouteAll({behavior: 'wait'});

  await alter(user, '**/endpoints/_desk/messages?*', json => ({...json, messages: json.messages.map(m => ({...m, count: 3, failed_deliveries: 2}))}));
  await user.press('Refresh');
  await user.see('2 failed deliveries', user.row('far behind'));
  await user.see('up to 1 more', user.row('far behind'));
  await user.look('messages-counts');
  await user.page.unrouteAll({behavior: 'wait'});
}
