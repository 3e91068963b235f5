// Clients, groups and locks.

import {HOSTILE} from '../user.js';
import {until} from '../wait.js';

export async function groupsAndLocks(user, servers) {
  await user.open('Groups and locks');
  await user.see('billing-service', user.row('reporters', user.region('Groups')));
  await user.see(`packer ${HOSTILE}`, user.row('reporters', user.region('Groups')));
  await user.see(`lock ${HOSTILE}`, user.region('Locks'));
  const [, token] = /inventory[^]*?"token":\s*"?(\d+)/.exec(await servers.cli('lock', 'ls', 'orders', '-o', 'json'));
  await user.see(token, user.row('inventory', user.region('Locks')));
  await user.look('groups');
}

export async function clients(user, servers) {
  const since = async () => (await servers.json('client', 'ls')).clients.find(client => client.name === 'web-shop')?.since;
  await user.open('Clients');
  await user.see('subscribes to billing at orders', user.row('billing-service'));
  await user.see(`packer ${HOSTILE}`);
  await user.look('clients');
  const before = await since();
  await user.press('Disconnect web-shop');
  await user.confirm('Disconnect', 'Disconnected web-shop');
  await until('the client to connect again', async () => Date.parse(await since()) > Date.parse(before));

  const courier = user.row(`courier ${HOSTILE}`);
  await user.see('takes from sensor-00003 at sensors', courier);
  await user.refused(`Disconnect courier ${HOSTILE}`, 'has no stream');
  await user.closeDialog();
  await user.follow('sensor-00003');
  for (const text of [`courier ${HOSTILE}`, '192.0.2.7:40000', 'waits for messages', 'last call']) await user.see(text, user.region('Subscribers'));
  await user.look('workers');
}
