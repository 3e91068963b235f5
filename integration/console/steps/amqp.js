// The objects of AMQP.

import assert from 'node:assert/strict';
import {program} from '../program.js';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';
import {applyElsewhere} from './realm.js';

/** Adds two virtual hosts, unless an earlier step has. */
export async function addVirtualHosts(servers) {
  if ((await servers.json('realm', 'get')).document.includes('vhosts')) return;
  await servers.cli('realm', 'upgrade', '--yes');
  await applyElsewhere(servers, text => text + 'amqp:\n  vhosts: [{name: /, cluster: main}, {name: spare, cluster: main}]\n');
  await until('the virtual host', () => servers.cli('amqp', 'queues'));
}

/** Plays a program that names everything HOSTILE. It publishes five messages to its queue, and holds two. */
async function hostileProgram(address) {
  const p = await program(address, HOSTILE);
  p.exchange(HOSTILE, 'direct');
  p.queue(HOSTILE, {[HOSTILE]: HOSTILE});
  p.bind(HOSTILE, HOSTILE, HOSTILE);
  for (let i = 0; i < 5; i++) p.publish(HOSTILE, HOSTILE, 'x');
  p.consume(HOSTILE, 2);
  return p;
}

export async function amqp(user, servers) {
  await user.open('Queues');
  await user.see('No virtual hosts');
  await addVirtualHosts(servers);
  const hostile = await hostileProgram(servers.amqp('s2'));
  const row = user.row(HOSTILE);
  const shows = (column, text) => row.locator(`[data-label="${column}"]`).filter({hasText: text}).waitFor();
  await shows('Ready', /^3$/);
  await shows('Unacked', /^2$/);
  await user.see(`${HOSTILE}: ${HOSTILE}`, user.field('Arguments', row));
  await user.look('amqp-queues');
  await user.open('AMQP');
  for (const [kind, column, text] of [
    ['Exchanges', 'Type', 'direct'], ['Bindings', 'Routing key', HOSTILE], ['Consumers', 'Prefetch', /^2$/],
    ['Connections', 'User', 'guest'], ['Channels', 'Unacked', /^2$/],
  ]) {
    await user.press(kind);
    await shows(column, text);
    await user.look(`amqp-${kind.toLowerCase()}`);
  }

  await user.page.goto(`${user.origin}/#/amqp`); // bookmarks of earlier versions have this address
  await user.arrived('Queues');
  await shows('Ready', /^3$/);
  await user.field('Virtual host').selectOption('spare');
  await user.see('No queues');
  await user.field('Virtual host').selectOption('/');
  await row.getByRole('link', {name: HOSTILE, exact: true}).click();
  await user.see('The consumers acknowledge nothing');
  await user.see('as many messages as its prefetch allows');
  await user.look('queue-hung');
  assert.equal(await user.page.locator('#menu [aria-current]').innerText(), 'Queues');
  await user.region('Consumers').getByRole('button').nth(1).click();
  await user.see(/^Message [\d:]+$/, user.dialog);
  await user.closeDialog();
  await user.region('Bindings').getByRole('link').first().click();
  await user.see('Where would this routing key go?');
  await user.look('exchange-hostile');

  await servers.kill('s2');
  await user.open('AMQP');
  await user.press('Connections');
  await user.see('server s2 does not answer, so its connections are missing');
  await user.see('No connections seen');
  assert.equal(await row.count(), 0);
  hostile.close();
  servers.start('s2');
  await servers.healthy();
}
