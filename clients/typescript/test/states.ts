// The worker of TestStatesWithProcesses in integration/clients. It keeps every default of the package.
//
//   states.js URLS DURABLE

import { once } from "node:events";
import { Client, type Delivery } from "perdure";

const [urls = "", durable = ""] = process.argv.slice(2);
const client = new Client(urls);

async function handle(job: Delivery): Promise<void> {
  console.log(`${job.text} ${job.deliveryCount}`);
  await once(process.stdin, "data"); // the test decides how long a job takes
  await client.publish("results", job);
}

const stop = new AbortController();
process.once("SIGTERM", () => {
  stop.abort();
});
await client.durable("jobs", durable).consume(handle, { signal: stop.signal });
process.stdin.destroy();
