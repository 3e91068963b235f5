import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';
import {join} from 'node:path';
import {HERE} from '../servers.js';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';

// The lines that the server writes into the definition.
const ADDED = /^ *(maps: independent|- \{name: perdure\.dead-letters\..*)\n/gm;

/** A new realm gets its first definition from the console. Then the load begins. */
export async function setUp(user, servers) {
  await user.see('The realm has no definition yet');
  await user.look('overview-new');
  await user.page.getByRole('link', {name: 'realm editor', exact: true}).click();
  await user.see(/^Valid$/, user.region('Validation')); // the example that the editor offers

  const definition = readFileSync(join(HERE, 'realm.yaml'), 'utf8');
  await user.field('Realm definition').fill(definition);
  await user.press('Apply');
  await user.confirm('Apply', 'Applied revision 1.');
  const {document} = await servers.json('realm', 'get');
  assert.equal(document.replace(ADDED, ''), definition);
  assert.equal(document.match(ADDED).length, 7); // for five stores and two clusters

  await servers.healthy();
  await user.open('Overview');
  await servers.startTraffic(HOSTILE);
  await until('the dead letters', async () => (await servers.jsonLines('deadletter', 'ls', 'failed')).length === 30);
}
