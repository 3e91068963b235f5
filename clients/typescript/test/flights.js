// The publisher and the worker of TestFlights in integration/clients.
//
//   flights.js URL publish FILE FROM TO
//   flights.js URL work

import { readFileSync } from "node:fs";
import { Client } from "perdure";

const size = 10;
const first = 2n ** 62n; // the number of the first flight; a float would round the others

async function publish(client, file, from, to) {
  const lines = readFileSync(file, "utf8").split("\n");
  for (let at = Number(from); at < Number(to); at += size) {
    const batch = lines.slice(at, at + size).map((body, i) => ({ body, key: JSON.parse(body).origin, fields: { n: first + BigInt(at + i) } }));
    const { duplicate } = await client.publish("flights", batch, { idempotencyKey: `flights-${at}` });
    console.log(duplicate ? "duplicate" : "stored");
  }
}

async function work(client) {
  async function handle(flight) {
    const fields = { n: flight.fields.n, worker: "typescript", failures: flight.failedDeliveries };
    try {
      await client.transact({ publish: { results: { body: flight.body, key: flight.key, fields } }, ack: [flight] });
    } catch (error) {
      if (error.reason !== "CONFLICT") throw error; // another worker has processed the flight
    }
  }

  const stop = new AbortController();
  process.once("SIGTERM", () => stop.abort());
  console.log("ready");
  await client.durable("flights", "work").consume(handle, { workers: 4, lease: 2000, wait: 500, signal: stop.signal });
}

const [url, job, ...rest] = process.argv.slice(2);
await { publish, work }[job](new Client(url, { timeout: 60_000 }), ...rest);
