// cost.js URL prints the microseconds of processor time that the package needs for a message of 512 bytes. It uses the endpoint default.

import { Client } from "perdure";

const client = new Client(process.argv[2], { join: true });
const durable = await client.durable("default", `cost-${process.pid}`).create({ kind: "shared" });
const body = "x".repeat(512);

async function measure(name, count, run) {
  const before = process.cpuUsage();
  await run(count);
  const { user, system } = process.cpuUsage(before);
  console.log(`${name}: ${Math.round((user + system) / count)}`);
}

const publish = (atOnce) => (count) =>
  Promise.all(
    Array.from({ length: atOnce }, async () => {
      for (let i = 0; i < count / atOnce; i++) await client.publish("default", body);
    }),
  );

const consume = (call, options) => (count) => {
  const stop = new AbortController();
  return durable[call]((got) => (count -= got.length ?? 1) <= 0 && stop.abort(), { ...options, wait: 50, signal: stop.signal });
};

try {
  await measure("publish, one at a time", 500, publish(1));
  await measure("consume, 1 worker", 500, consume("consume", {}));
  await measure("publish, 50 at once", 30_000, publish(50));
  await measure("consume, 50 workers", 10_000, consume("consume", { workers: 50 }));
  await measure("consume, prefetch 100", 10_000, consume("consume", { prefetch: 100 }));
  await measure("consumeBatches, size 100", 10_000, consume("consumeBatches", { size: 100 }));
} finally {
  await durable.delete();
}
