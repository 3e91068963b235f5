// A worker of the workload "packages" in integration/chaos, which describes the jobs, the orders and the events.
//
//   chaos.js SETTINGS

import { once } from "node:events";
import { readFileSync, writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, NotDoneError, OutcomeUnknownError } from "perdure";

const { life, urls, endpoint, durable, workers, prefetch, lease_ms: lease } = JSON.parse(process.argv[2]);
const tokenFile = process.env.PERDURE_CLIENT_TOKEN_FILE;
const client = new Client(urls, { name: life, join: true, token: tokenFile && readFileSync(tokenFile, "utf8") });

function tell(event, more) {
  writeSync(1, `${JSON.stringify({ ms: Date.now(), life, event, ...more }, (_, v) => (typeof v === "bigint" ? String(v) : v))}\n`);
}

async function publish({ order, endpoint, bodies }) {
  try {
    const { ids } = await client.publish(endpoint, bodies.map((body) => ({ body, key: body.split(" ")[0] })));
    tell("stored", { order, ids });
  } catch (error) {
    if (error instanceof OutcomeUnknownError) tell("unknown", { order });
    else tell("refused", { order, reason: error instanceof NotDoneError ? error.reason : "EXCEPTION", retryable: error.retryable, body: String(error) });
  }
}

async function handle(job, lost) {
  const about = { durable, ids: [job.id], failed: job.failedDeliveries, body: job.text };
  const kind = job.text.split(" ")[1];
  tell("begins", about);
  if (kind === "hangs") {
    if (!lost.aborted) await once(lost, "abort");
    await sleep(1000);
    throw new Error("the job hangs");
  }
  await sleep({ poison: 200, slow: 500 }[kind] ?? 0);
  if (kind === "poison") {
    tell("crashes", about);
    process.kill(process.pid, "SIGKILL");
  }
  if (kind === "blocks" || (kind === "stalls" && job.deliveryCount === 0)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.5 * lease);
  tell("done", about);
  if (kind === "result") await client.transact({ publish: { "packages-out": job.text }, ack: [job] });
}

createInterface({ input: process.stdin })
  .on("line", (line) => publish(JSON.parse(line)))
  .on("close", () => process.exit(0)); // the test has ended
tell("ready");
const onError = (error) => console.error(new Date().toISOString(), life, String(error));
await client.durable(endpoint, durable).consume(handle, { workers, prefetch, lease, onError });
process.exit(1);
