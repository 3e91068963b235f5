// The service of TestRotation in integration/clients. Any failure ends it.
//
//   rotation.js URL PASSWORD-FILE

import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "perdure";

function onError(error) {
  console.error(error);
  process.exit(1);
}

const [url, file] = process.argv.slice(2);
const client = new Client(url, { user: "shop", password: async () => (await readFile(file, "utf8")).trim() });
const seats = await client.map("typescript", "seats").create();
let job, seat;

async function watch() {
  for await (const change of seats.watch({ onError })) seat = change.entry?.text ?? seat;
}

watch().catch(onError);
client.durable("typescript", "work").consume((delivery) => void (job = delivery.text), { onError }).catch(onError);
for (let n = 0; ; n++) {
  await client.publish("typescript", String(n));
  await seats.put("last", String(n));
  while (job !== String(n) || seat !== String(n)) await sleep(5);
  console.log("round");
}
