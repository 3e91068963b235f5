// A realm with permissions. This step is the last one, because the load has no user.

import assert from 'node:assert/strict';
import {generateKeyPairSync, sign} from 'node:crypto';
import {once} from 'node:events';
import {writeFileSync} from 'node:fs';
import {createServer, request} from 'node:http';
import {join} from 'node:path';
import {program} from '../program.js';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';
import {addVirtualHosts} from './amqp.js';
import {applyElsewhere, edit, openEditor} from './realm.js';

const ISSUER = 'https://login.example.com'; // the servers read its keys from a file, and never call it

const security = keys => `security:
  issuers:
    - {url: '${ISSUER}', audience: perdure, keys: ${JSON.stringify(keys)}}
  users:
    - {name: admin, allow: [{may: [write-realm]}, {may: [administer], clusters: ['*']}]}
    - {name: viewer, allow: [{may: [read-realm]}, {may: [administer], clusters: [telemetry]}]}
    - {name: shop, allow: [{may: [publish], endpoints: [orders]}]}
    - {name: ${JSON.stringify(HOSTILE)}, roles: [${JSON.stringify(HOSTILE)}]}
  roles:
    - {name: ${JSON.stringify(HOSTILE)}, allow: [{may: [browse], stores: [notes]}]}
`;

const passwordOf = name => `the password of ${name}`;

// Writes the key of an issuer to a file, and returns a token that it has signed.
function issueToken(name, file) {
  const {publicKey, privateKey} = generateKeyPairSync('ed25519');
  writeFileSync(file, JSON.stringify({keys: [{...publicKey.export({format: 'jwk'}), kid: 'test'}]}));
  const claims = {iss: ISSUER, aud: 'perdure', sub: name, exp: Math.floor(Date.now() / 1000) + 3600};
  const signed = [{alg: 'EdDSA', kid: 'test', typ: 'JWT'}, claims].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${sign(null, Buffer.from(signed), privateKey).toString('base64url')}`;
}

async function logIn(user, name, password = passwordOf(name)) {
  await user.arrived('Log in');
  await user.field('User').fill(name);
  await user.field('Password').fill(password);
  await user.page.keyboard.press('Enter');
}

// A proxy has an address of its own, and passes the header Host on.
async function throughProxy(user, token) {
  const proxy = createServer((asked, answer) => {
    const headers = {...asked.headers, 'x-forwarded-for': '192.0.2.9', 'x-forwarded-proto': 'http'};
    const passed = request(user.origin, {method: asked.method, path: asked.url, headers}, got => got.pipe(answer.writeHead(got.statusCode, got.headers)));
    asked.pipe(passed.on('error', () => answer.destroy()));
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  try {
    await user.another({origin: `http://127.0.0.1:${proxy.address().port}`}, async remote => {
      await remote.press('Token');
      await remote.field('Token').fill(token);
      await remote.press('Log in');
      await remote.open('Stores');
      await remote.field('Search stores').fill('orders'); // earlier steps may have filled the first page
      await remote.follow('orders');
      await remote.follow('oslo');
      await remote.press('Pause');
      await remote.confirm('Pause', 'Paused oslo.');
      await remote.press('Resume');
      await remote.notice('Resumed oslo.');
    });
  } finally {
    proxy.close().closeAllConnections();
  }
}

export async function loginAndPermissions(user, servers) {
  await servers.kill('traffic');
  await addVirtualHosts(servers);
  const owner = await program(servers.amqp('s1'), 'owner');
  owner.queue('guarded');
  await until('the queue', async () => (await servers.cli('amqp', 'queues')).includes('guarded'));
  owner.close();
  await user.open('Users');
  await user.see('Everyone who can connect may do everything');
  for (const name of ['admin', 'viewer', 'shop']) {
    writeFileSync(join(servers.directory, 'password'), passwordOf(name));
    await servers.cli('user', 'add', name, '--new-password-file', 'password');
  }
  const keys = join(servers.directory, 'keys.json');
  const token = issueToken('admin', keys);
  await user.open('Clusters');
  servers.login = {PERDURE_CLIENT_USER: 'admin', PERDURE_CLIENT_PASSWORD: passwordOf('admin')};
  await applyElsewhere(servers, text => text + security(keys));

  // The open page notices the change.
  await user.arrived('Log in');
  assert.doesNotMatch(await user.page.locator('body').innerText(), /telemetry/);
  await user.look('login');
  await logIn(user, 'viewer', 'wrong');
  await user.see('UNAUTHENTICATED', user.page.getByRole('alert'));
  await logIn(user, 'viewer');
  await user.arrived('Clusters');
  assert.doesNotMatch(await user.page.evaluate(() => JSON.stringify([localStorage, sessionStorage, location.href])), /password/);
  assert.equal(await user.page.evaluate(() => document.cookie), '');

  await user.refused('Suspend main', 'The user viewer does not have the permission "administer" on the cluster main.');
  await user.look('not-permitted');
  await user.closeDialog();
  await user.look('clusters-viewer');
  await user.open('Realm editor');
  await user.refused('Apply', 'write-realm');
  await user.closeDialog();
  await user.open('Dead letters');
  await user.see('You may not see these dead letters');
  await user.page.goto(`${user.origin}/#/queue?name=guarded`);
  await user.see('You may not browse here', user.region('Messages'));
  for (const [button, permission] of [['Delete', '"administer" on the cluster main'], ['Publish a message', '"publish" on the endpoint amqp']]) {
    await user.refused(button, permission);
    await user.closeDialog();
  }
  await user.open('Users');
  await user.see('administer on the clusters telemetry', user.row('viewer'));
  await user.see('publish on the endpoints orders', user.row('shop'));
  await user.see('browse on the stores notes, by the role', user.row(HOSTILE));
  await user.look('users');

  // The user loses a permission while the dialog is open. The server refuses.
  await user.open('Clusters');
  await user.press('Suspend telemetry');
  await applyElsewhere(servers, text => text.replace(', {may: [administer], clusters: [telemetry]}', ''));
  await user.page.locator('[aria-label="Suspend telemetry"][aria-disabled]').waitFor();
  await user.press('Suspend', user.dialog);
  await user.see('PERMISSION_DENIED', user.dialog);
  await user.see('An operator can grant the permission', user.dialog);
  await user.closeDialog();
  assert.equal((await servers.cluster('telemetry')).suspended, false);

  await user.press('Log out');
  await logIn(user, 'shop');
  await user.arrived('Not permitted');
  await user.open('Messages');
  await user.see('You may not browse here');
  await user.press('Publish a message');
  await user.confirm('Publish', 'Published message');

  writeFileSync(join(servers.directory, 'password'), 'another password of shop');
  await servers.cli('user', 'passwd', 'shop', '--new-password-file', 'password');
  await user.see('Your session has ended');
  await user.look('login-ended');
  await throughProxy(user, token);

  await user.press('Token');
  await user.field('Token').fill(token);
  await user.press('Log in');
  await user.open('Clusters');
  await user.press('Suspend telemetry');
  await user.confirm('Suspend', 'Suspended telemetry.');
  assert.equal((await servers.cluster('telemetry')).suspended, true);
  await user.press('Log out');
  await user.arrived('Log in');
  assert.equal(await user.page.evaluate(async () => (await fetch('api/v1/stores')).status), 401);

  // A definition without the permissions needs a mark in a box.
  await servers.cli('cluster', 'resume', 'telemetry');
  await user.press('Token');
  await user.field('Token').fill(token);
  await user.press('Log in');
  await openEditor(user, servers);
  await edit(user, /security:[^]*/, '');
  await user.press('Apply');
  await user.see('This removes all permissions', user.dialog);
  await user.press('Apply', user.dialog);
  assert.equal(await user.field('Open the realm to everyone').evaluate(box => box.validity.valueMissing), true);
  await user.field('Open the realm to everyone').check();
  await user.confirm('Apply', 'Applied revision');
  assert.doesNotMatch((await servers.json('realm', 'get')).document, /security/);
}
