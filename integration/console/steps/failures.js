// Servers are killed while the console is open.

import assert from 'node:assert/strict';
import {until} from '../wait.js';
import {moveLeader} from './clusters.js';
import {chartOf, historyIsVisible, loadIsVisible} from './watching.js';

export async function leaderIsKilled(user, servers) {
  let {leader} = await servers.cluster('main');
  if (leader === 's1') leader = await moveLeader(user, servers);
  await user.open('Overview');
  await loadIsVisible(user);
  await user.open('Stores');
  await user.follow('orders');
  await user.follow('oslo');
  await user.press('Pause');

  // The action begins during the election.
  const killed = Date.now();
  await servers.kill(leader);
  await user.confirm('Pause', 'Paused oslo.');
  assert.equal((await servers.json('durable', 'show', 'orders', 'oslo')).paused, true);
  await user.press('Resume');
  await user.notice('Resumed oslo.');

  await user.open('Overview');
  await user.see('The realm needs attention');
  await user.see(`${(await servers.cluster('main')).leader} leads main`, user.page.locator('.banner'));
  await user.see('Down', user.row(leader, user.region('Servers')));
  await user.see(`${(await servers.cluster('main')).leader} · leader`, user.row('main', user.region('Clusters')));
  await loadIsVisible(user);
  await user.look('overview-failover');

  // A page that opens afterwards has the time before the failover.
  await user.open('Charts');
  await historyIsVisible(user, killed);
  await user.press('5 min');
  await user.look('charts-failover');

  for (const [page, text] of [['Clusters', 'no answer'], ['Stores', 'orders'], ['Clients', 'web-shop'], ['Groups and locks', 'reporters'], ['Log levels', 'raft'], ['Events', leader]]) {
    await user.open(page);
    await user.see(text, user.page.getByRole('table'));
  }
  await user.look('events');
  await user.field('Search events').fill('leader-elected');
  await until('only elections', async () => {
    const rows = await user.page.locator('tbody tr').allInnerTexts();
    return rows.length > 0 && rows.every(row => row.includes('leader-elected'));
  });
  await user.press('Errors');
  await user.see('No events found');

  // Without a majority, the console says why it has no data.
  const second = leader === 's2' ? 's3' : 's2';
  await user.open('Stores');
  await user.follow('orders');
  await user.see('billing');
  await servers.kill(second);
  await user.see('A cluster needs a majority of its servers.');
  await user.see('The data below is from');
  await user.look('store-no-leader');
  await user.open('Overview');
  await user.see('No leader in main');
  await until('unknown rates', async () => (await chartOf(user, 'Rates').locator('.legend b').allInnerTexts()).join() === '–,–');
  await user.look('overview-no-leader');

  [leader, second].forEach(name => servers.start(name));
  await user.see('Servers up: 3 of 3. Each cluster has a leader');
}

export async function ownServerIsKilled(user, servers) {
  await servers.healthy();
  await until('a history at s2, which has restarted', async () => (await (await fetch(`${servers.origin('s2')}/api/v1/history`)).json()).points.length > 0);
  await user.open('Stores');
  await user.follow('orders');
  await user.see('billing');
  await user.press('Publish a message');
  const killed = Date.now();
  await servers.kill('s1');
  await user.press('Publish', user.dialog);
  await user.see('The outcome is unknown', user.dialog);
  await user.closeDialog();

  await user.see('The server s1 does not answer', user.page.getByRole('alert'));
  await user.see(/stale: it is from \d\d:\d\d:\d\d/);
  await user.see('billing', user.page.locator('.stale'));
  assert.equal(await user.page.getByRole('link', {name: 'Open the console of s2'}).getAttribute('href'), `${servers.origin('s2')}/#/store?name=orders`);
  await user.look('server-gone');

  servers.start('s1');
  await user.missing('does not answer');
  await loadIsVisible(user);
  assert.equal(await user.page.locator('.stale').count(), 0);
  await user.open('Charts');
  await historyIsVisible(user, killed); // from the other servers
  await servers.healthy();
}
