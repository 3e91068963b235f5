// Makes docs/console.png: the overview of three real servers, after about four minutes of load.
//
//   node integration/console/picture.js PERDURE docs/console.png [SECONDS]
//
// Run the script "run" beside this file once before, which installs what both need.

import {mkdtempSync, rmSync} from 'node:fs';
import {tmpdir} from 'node:os';
import {join, resolve} from 'node:path';
import {setTimeout as pause} from 'node:timers/promises';
import {HERE, Servers} from './servers.js';
import {User, launchBrowser} from './user.js';
import {until} from './wait.js';

const [program, file, seconds = 260] = process.argv.slice(2);
const directory = mkdtempSync(join(tmpdir(), 'perdure-picture-'));
const servers = await Servers.start(resolve(program), directory);
try {
  await until('the realm', () => servers.cli('realm', 'apply', join(HERE, 'realm.yaml')));
  await servers.healthy();
  await servers.startTraffic('1', '-durables', '0', '-swing', '15s');
  servers.background('oslo', 'sub', 'orders', '--durable', 'oslo', '--ack'); // the traffic has no subscriber for it
  await servers.cli('deadletter', 'purge', 'failed', '--yes');
  await pause(seconds * 400);
  await servers.cli('durable', 'pause', 'orders', 'billing'); // a backlog grows, and is worked off
  await pause(seconds * 200);
  await servers.cli('durable', 'resume', 'orders', 'billing');
  await pause(seconds * 400);

  const browser = await launchBrowser();
  const user = await User.arrive(browser, servers.origin('s1'));
  await user.page.setViewportSize({width: 1360, height: 916});
  await user.see('The realm is healthy');
  await user.refreshed('/stats');
  await user.page.screenshot({path: file});
  await browser.close();
} finally {
  await servers.killAll();
  rmSync(directory, {recursive: true});
}
