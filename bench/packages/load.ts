// load.js CLIENT URL COUNT publishes COUNT messages to a new queue, and then consumes them.
//
// It does that twice, and prints the microseconds of processor time for a message in the second pass.

import { connect } from "amqplib";
import { Client } from "perdure";

const [atOnce, prefetch, body] = [50, 100, Buffer.alloc(512, "x")];
const queue = `cost-${process.pid}`;

interface Door {
  /** Resolves when the server has confirmed the message. */
  publish(): Promise<unknown>;
  consume(count: number): Promise<unknown>;
  close(): Promise<unknown>;
}

async function perdure(url: string): Promise<Door> {
  const client = new Client(url);
  const durable = await client.durable("q", queue).create({ kind: "shared" });
  return {
    publish: () => client.publish("q", body),
    consume(count) {
      const stop = new AbortController();
      const handle = () => {
        if (--count === 0) stop.abort();
      };
      return durable.consume(handle, { prefetch, wait: 50, signal: stop.signal });
    },
    close: () => durable.delete(),
  };
}

async function amqplib(url: string): Promise<Door> {
  const connection = await connect(url);
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(queue, { durable: true, arguments: { "x-queue-type": "quorum" } });
  await channel.prefetch(prefetch);
  return {
    publish: () =>
      new Promise<void>((resolve, reject) => {
        channel.sendToQueue(queue, body, { persistent: true }, (error: Error | null) => {
          if (error) reject(error);
          else resolve();
        });
      }),
    consume: (count) =>
      new Promise((resolve) => {
        void channel.consume(queue, (message) => {
          if (!message) return;
          channel.ack(message);
          if (--count === 0) resolve(channel.cancel(message.fields.consumerTag));
        });
      }),
    close: () => channel.deleteQueue(queue).then(() => connection.close()),
  };
}

async function cost(count: number, load: () => Promise<unknown>): Promise<number> {
  const before = process.cpuUsage();
  await load();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

async function pass(door: Door, count: number): Promise<Record<string, number>> {
  const publisher = async () => {
    for (let i = 0; i < count / atOnce; i++) await door.publish();
  };
  return {
    publish: await cost(count, () => Promise.all(Array.from({ length: atOnce }, publisher))),
    consume: await cost(count, () => door.consume(count)),
  };
}

const [name, url = "", count] = process.argv.slice(2);
const door = await (name === "amqplib" ? amqplib : perdure)(url);
await pass(door, Number(count)); // the compiler warms up
console.log(JSON.stringify(await pass(door, Number(count))));
await door.close();
