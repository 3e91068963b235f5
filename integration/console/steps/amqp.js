// The objects of AMQP.

import assert from 'node:assert/strict';
import {once} from 'node:events';
import {connect} from 'node:net';
import {HOSTILE} from '../user.js';
import {until} from '../wait.js';
import {applyElsewhere} from './realm.js';

const bytes = (...parts) => Buffer.concat(parts.map(part => Buffer.from(part)));
const number = (size, n) => Buffer.from(n.toString(16).padStart(2 * size, '0'), 'hex');
const sized = size => (...parts) => bytes(number(size, bytes(...parts).length), ...parts);
const [short, long] = [sized(1), sized(4)];
const table = (texts = {}) => long(...Object.entries(texts).map(([name, text]) => bytes(short(name), 'S', long(text))));
const frame = (type, channel, ...parts) => bytes([type], number(2, channel), long(...parts), [0xce]);
const method = (channel, group, id, ...parts) => frame(1, channel, number(2, group), number(2, id), ...parts);

/** Plays a program that names everything HOSTILE. It publishes five messages to its queue, and holds two. It ignores the answers. */
async function program(address) {
  const [none, name] = [number(2, 0), short(HOSTILE)];
  const publish = bytes(method(1, 60, 40, none, name, name, [0]), frame(2, 1, number(2, 60), none, number(8, 1), none), frame(3, 1, 'x'));
  const socket = connect(...address.split(':').reverse()).resume();
  await once(socket, 'connect');
  socket.on('error', () => {}).unref().write(bytes('AMQP', [0, 0, 9, 1],
    method(0, 10, 11, table({connection_name: HOSTILE}), short('PLAIN'), long('\0guest\0guest'), short('en_US')), // start-ok
    method(0, 10, 31, none, number(4, 0), none), // tune-ok
    method(0, 10, 40, short('/'), short(''), [0]), // open
    method(1, 20, 10, short('')), // channel.open
    method(1, 40, 10, none, name, short('direct'), [2], table()), // exchange.declare
    method(1, 50, 10, none, name, [2], table({[HOSTILE]: HOSTILE})), // queue.declare
    method(1, 50, 20, none, name, name, name, [0], table()), // queue.bind
    ...Array(5).fill(publish),
    method(1, 60, 10, number(4, 0), number(2, 2), [0]), // basic.qos
    method(1, 60, 20, none, name, name, [0], table()))); // basic.consume
  return socket;
}

export async function amqp(user, servers) {
  await user.open('AMQP');
  await user.see('No virtual hosts');
  await servers.cli('realm', 'upgrade', '--yes');
  await applyElsewhere(servers, text => text + 'amqp:\n  vhosts: [{name: /, cluster: main}, {name: spare, cluster: main}]\n');
  await until('the virtual host', () => servers.cli('amqp', 'queues'));
  const socket = await program(servers.amqp('s2'));
  const row = user.row(HOSTILE);
  const shows = (column, text) => row.locator(`[data-label="${column}"]`).filter({hasText: text}).waitFor();
  await shows('Ready', /^3$/);
  await shows('Unacked', /^2$/);
  await shows('Arguments', `${HOSTILE}: ${HOSTILE}`);
  await user.look('amqp-queues');
  for (const [kind, column, text] of [
    ['Exchanges', 'Type', 'direct'], ['Bindings', 'Routing key', HOSTILE], ['Consumers', 'Prefetch', /^2$/],
    ['Connections', 'User', 'guest'], ['Channels', 'Unacked', /^2$/],
  ]) {
    await user.press(kind);
    await shows(column, text);
    await user.look(`amqp-${kind.toLowerCase()}`);
  }

  await user.press('Queues');
  await shows('Ready', /^3$/);
  await user.field('Virtual host').selectOption('spare');
  await user.see('No queues');
  await user.field('Virtual host').selectOption('/');
  await row.getByRole('link', {name: HOSTILE, exact: true}).click();
  await user.page.getByRole('link', {name: 'a queue of AMQP'}).click();
  await shows('Ready', /^3$/);

  await servers.kill('s2');
  await user.open('AMQP');
  await user.press('Connections');
  await user.see('server s2 does not answer, so its connections are missing');
  await user.see('No connections seen');
  assert.equal(await row.count(), 0);
  socket.destroy();
  servers.start('s2');
  await servers.healthy();
}
