// The actions on a cluster, and on a link.

import assert from 'node:assert/strict';
import {existsSync} from 'node:fs';
import {join, resolve} from 'node:path';
import {until} from '../wait.js';
import {applyElsewhere} from './realm.js';

const fact = (user, name) => user.dialog.locator(`dt:text-is("${name}") + dd`).innerText();

// Checks the state file that the open dialog names.
async function verifyFile(user, servers) {
  const file = resolve(servers.directory, await fact(user, 'Server'), 'state', await fact(user, 'File'));
  assert.equal((await servers.json('state', 'verify', file)).valid, true);
}

export async function suspendSaveResume(user, servers) {
  await user.open('Clusters');
  await user.refused('Save main', 'Suspend the cluster first');
  await user.closeDialog();
  await user.press('Suspend main');
  await user.look('suspend');
  await user.confirm('Suspend', 'Suspended main.');
  assert.equal((await servers.cluster('main')).suspended, true);

  await user.press('Save main');
  await user.field('Service').selectOption('main-2');
  await user.press('Save', user.dialog);
  await user.see('Saved main', user.dialog);
  assert.equal(await fact(user, 'Server'), 's2');
  await verifyFile(user, servers);
  await user.look('saved');
  await user.press('Close');
  await user.look('clusters-suspended');

  await user.press('Resume main');
  await user.notice('Resumed main.');
  assert.equal((await servers.cluster('main')).suspended, false);
}

export async function backUp(user, servers) {
  await user.open('Clusters');
  await user.press('Back up main');
  await user.press('Back up', user.dialog);
  await user.see('Backed up main', user.dialog);
  await verifyFile(user, servers);
  await user.press('Close');

  await user.press('Back up the realm');
  await user.field('Name').fill('before-upgrade');
  await user.press('Back up', user.dialog);
  await user.see('Backed up the realm', user.dialog);
  assert.ok(existsSync(join(await fact(user, 'Directory'), 'manifest.json')));
  await user.press('Close');
  await user.see('before-upgrade', user.region('Backups of the realm on s1'));
  await user.look('clusters');

  // A backup continues when its dialog is closed. The browser holds the request until then.
  let release;
  const closed = new Promise(resolve => { release = resolve; });
  const held = async route => {
    if (route.request().method() === 'POST') await closed;
    await route.continue();
  };
  await user.page.route('**/api/v1/backups*', held);
  await user.press('Back up the realm');
  await user.field('Name').fill('unattended');
  await user.press('Back up', user.dialog);
  await user.press('Continue in the background');
  release();
  await user.see('Backed up the realm', user.dialog);
  await user.press('Close');
  await user.see('unattended', user.region('Backups of the realm on s1'));
  await user.page.unroute('**/api/v1/backups*', held);
}

export async function scheduledBackups(user, servers) {
  const card = user.region('Scheduled backups of the realm');
  await until('a good backup', async () => (await servers.json('backup', 'ls', 'series')).last_good);
  await user.open('Clusters');
  await user.see((await servers.json('backup', 'ls', 'series')).last_good, card);

  for (const [json, says] of [
    [{place: 's3://pail', every_seconds: 3600, keep: 24, running: true, failure: 'the bucket pail does not exist'}, ['none yet', 'pail does not exist', 'Running on s1']],
    [{running: false}, ['s1 has no schedule']],
  ]) {
    const answer = route => route.fulfill({json});
    await user.open('Overview');
    await user.page.route('**/api/v1/backups/schedule*', answer);
    await user.open('Clusters');
    for (const text of says) await user.see(text, card);
    await user.look(json.place ? 'schedule-failed' : 'schedule-none');
    await user.page.unroute('**/api/v1/backups/schedule*', answer);
  }
}

/** Moves the leader of main, with the console, to a server other than the console's own. It returns that server. */
export async function moveLeader(user, servers) {
  await servers.healthy();
  const server = (await servers.cluster('main')).leader === 's2' ? 's3' : 's2';
  await user.open('Clusters');
  await user.see('follower', user.row(server, user.region('main')));
  await user.press('Move leader main');
  await user.field('New leader').selectOption({label: `main-${server[1]} on ${server}`});
  await user.confirm('Move leader', `${server} leads main now.`);
  assert.equal((await servers.cluster('main')).leader, server);
  await user.see('leader', user.row(server, user.region('main')));
  return server;
}

export async function links(user, servers) {
  await applyElsewhere(servers, text => text.replace('      - name: failed\n', '      - {name: branch, endpoint: true}\n      - name: archive\n$&') +
    'links:\n  - {name: up, from: branch, to: [archive, sensors], byte_limit: 1MiB}\n');
  await user.open('Links');
  const pair = user.row('branch to sensors');
  const shows = (column, text) => pair.locator(`[data-label=${column}]`).filter({hasText: text}).waitFor();
  await user.press('Pause up', pair);
  await user.confirm('Pause', 'Paused the link up.');
  await servers.cli('pub', 'branch', 'one', 'two', 'three');
  await shows('Backlog', /^3/);
  await user.look('links');
  await user.open('Overview');
  await user.see('Paused', user.row('branch to sensors', user.region('Paused or stalled links')));
  await user.see(/, and [\d.,k]+ more in links$/);
  await user.look('overview-links');
  await user.open('Links');
  await user.press('Resume up', pair);
  await user.notice('Resumed the link up.');
  await shows('Forwarded', /^3$/);
}

export async function sites(user, servers) {
  const pair = '  - {name: pair, sites: [east, west], standby: sync, stores: [{name: ledger}]}\n';
  await applyElsewhere(servers, text => text.replace('\nclusters:\n', `$&${pair}`) +
    'sites:\n  - {name: east, servers: [s1]}\n  - {name: west, servers: [s3]}\n');
  await user.open('Overview');
  const card = user.region('Sites');
  const shows = (column, text) => user.row('pair', card).locator(`[data-label="${column}"]`).filter({hasText: text}).waitFor();
  await shows('Active site', 'east');
  await shows('Protection', /^Protected.*A promotion loses: nothing/s);
  await user.look('overview-sites');
  await servers.kill('s3');
  await user.see('west · 0 of 1 up', card);
  await shows('Protection', 'Waits for its standby site');
  servers.start('s3');
  await shows('Protection', /^Protected/);
  await servers.healthy();
}

/** A real promotion would end the realm for the later steps. So the browser gets the status that servers give after one. */
export async function afterPromotion(user) {
  const kept = 'server s1 keeps 164 old messages that the cluster may have lost, in a.state of its state directory: ' +
    'perdure site lost main exports those that the promotion has lost';
  const isStatus = url => url.pathname.endsWith('/api/v1/status');
  await user.page.route(isStatus, async route => {
    const json = await (await route.fetch()).json();
    json.promotion = 2;
    json.servers[0].site = 'east';
    const main = json.clusters.find(cluster => cluster.name === 'main');
    main.warnings = [kept, 'another warning'];
    main.findings = [{kind: 'lost-in-promotion', text: kept}, {kind: 'damage', text: 'another warning'}];
    await route.fulfill({json});
  });
  await user.open('Overview');
  await user.see('After promotion 2', user.region('Sites'));
  await user.open('Clusters');
  await user.see(kept, user.region('main').locator('.banner.info'));
  await user.see('another warning', user.region('main').locator('.banner.warning'));
  await user.missing(kept, user.region('main').locator('.banner.warning'));
  await user.look('clusters-promoted');
  await user.page.unrouteAll({behavior: 'wait'});
}
