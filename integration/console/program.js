// A program for RabbitMQ, with one channel. It ignores all answers: the steps look at the console and the command line instead.

import {once} from 'node:events';
import {connect} from 'node:net';

const bytes = (...parts) => Buffer.concat(parts.map(part => Buffer.from(part)));
const number = (size, n) => Buffer.from(n.toString(16).padStart(2 * size, '0'), 'hex');
const sized = size => (...parts) => bytes(number(size, bytes(...parts).length), ...parts);
const [short, long] = [sized(1), sized(4)];
const value = v => typeof v === 'string' ? bytes('S', long(v)) : bytes('l', number(8, v));
const table = (values = {}) => long(...Object.entries(values).map(([name, v]) => bytes(short(name), value(v))));
const frame = (type, channel, ...parts) => bytes([type], number(2, channel), long(...parts), [0xce]);
const method = (channel, group, id, ...parts) => frame(1, channel, number(2, group), number(2, id), ...parts);

const NONE = number(2, 0);

export async function program(address, client, vhost = '/') {
  const socket = connect(...address.split(':').reverse()).resume();
  await once(socket, 'connect');
  socket.on('error', () => {}).unref().write(bytes('AMQP', [0, 0, 9, 1],
    method(0, 10, 11, table({connection_name: client}), short('PLAIN'), long('\0guest\0guest'), short('en_US')), // start-ok
    method(0, 10, 31, NONE, number(4, 0), NONE), // tune-ok
    method(0, 10, 40, short(vhost), short(''), [0]), // open
    method(1, 20, 10, short('')))); // channel.open
  const send = (...parts) => socket.write(method(1, ...parts));
  return {
    exchange: (name, type, settings) => send(40, 10, NONE, short(name), short(type), [2], table(settings)),
    queue: (name, settings) => send(50, 10, NONE, short(name), [2], table(settings)),
    bind: (queue, exchange, key, settings) => send(50, 20, NONE, short(queue), short(exchange), short(key), [0], table(settings)),
    publish(exchange, key, body, {id = '', headers} = {}) {
      send(60, 40, NONE, short(exchange), short(key), [0]);
      socket.write(bytes(frame(2, 1, number(2, 60), NONE, number(8, Buffer.byteLength(body)), number(2, 0x2080), table(headers), short(id)), frame(3, 1, body)));
    },
    consume(queue, prefetch) {
      send(60, 10, number(4, 0), number(2, prefetch), [0]);
      send(60, 20, NONE, short(queue), short(client), [0], table());
    },
    rejectAll: () => send(60, 120, number(8, 0), [1]),
    close: () => socket.destroy(),
  };
}
