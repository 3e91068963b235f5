// Runs the steps in order, against one realm of three servers. The script "run" beside this file is the entry.

import assert from 'node:assert/strict';
import {mkdirSync, mkdtempSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {join, resolve} from 'node:path';
import {parseArgs} from 'node:util';
import {Servers} from './servers.js';
import {amqp} from './steps/amqp.js';
import {policies} from './steps/policies.js';
import * as causes from './steps/causes.js';
import * as clusters from './steps/clusters.js';
import * as failures from './steps/failures.js';
import * as keyboard from './steps/keyboard.js';
import * as programs from './steps/programs.js';
import * as queues from './steps/queues.js';
import * as realm from './steps/realm.js';
import * as security from './steps/security.js';
import {setUp} from './steps/set-up.js';
import * as stores from './steps/stores.js';
import * as watching from './steps/watching.js';
import {User, launchBrowser} from './user.js';

const STEPS = [
  stores.manyDurables, stores.ratesOfDurables, stores.publishAndBrowse, stores.incident, stores.durableActions, stores.hostileNames, stores.deadLetters,
  programs.groupsAndLocks, programs.clients,
  realm.validateAndApply, realm.conflicts, realm.deletions, realm.historyAndRollback,
  keyboard.keyboardAlone, keyboard.refreshDisturbsNothing, keyboard.smallScreenAndColours,
  watching.overviewAndCharts, watching.hiddenTab, watching.logLevels,
  clusters.suspendSaveResume, clusters.backUp, clusters.scheduledBackups, clusters.moveLeader, clusters.links,
  failures.leaderIsKilled, failures.ownServerIsKilled,
  clusters.sites, clusters.afterPromotion, stores.endpoints, stores.manyStores, amqp, policies,
  queues.findAndRetry, queues.waitingLetters, queues.routesAndExport, queues.argumentsAsBadges, queues.overviewCountsOnlyMessages,
  causes.hungPausedSuspended, causes.anotherTimeZone, causes.deleteAndRetention, causes.keysOfAMap, causes.possibleCountsAndLongSearches,
  security.loginAndPermissions,
];

const {values: options, positionals} = parseArgs({allowPositionals: true, options: {shots: {type: 'string'}, only: {type: 'string', default: ''}}});
const chosen = STEPS.filter(step => new RegExp(options.only, 'i').test(step.name));
if (positionals.length !== 1 || chosen.length === 0) {
  console.error(`usage: run PERDURE [--shots DIR] [--only PATTERN]\nsteps: ${STEPS.map(step => step.name).join(', ')}`);
  process.exit(2);
}
if (options.shots) mkdirSync(options.shots, {recursive: true});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1)); // the exit kills the servers

const directory = mkdtempSync(join(tmpdir(), 'perdure-console-'));
const [browser, servers] = await Promise.all([launchBrowser(), Servers.start(resolve(positionals[0]), directory)]);
const user = await User.arrive(browser, servers.origin('s1'), options.shots);
try {
  for (const step of [setUp, ...chosen]) {
    const began = Date.now();
    await step(user, servers);
    assert.deepEqual(user.faults, []);
    console.log(`ok   ${step.name} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
  }
} catch (error) {
  process.exitCode = 1;
  console.error('FAIL', error, ...user.faults);
  console.error(`The page shows:\n${await user.page.locator('body').innerText()}`);
  await user.page.screenshot({path: join(directory, 'failure.png'), fullPage: true});
  console.error(`${directory} has the logs of the servers, and failure.png`);
} finally {
  await Promise.all([browser.close(), servers.killAll()]);
}
if (!process.exitCode) rmSync(directory, {recursive: true});
