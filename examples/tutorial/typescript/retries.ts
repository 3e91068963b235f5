// Step 4 of docs/start/patterns.md: an order that fails three times becomes a dead letter.
// The optional argument has the URLs of the servers.

import { Client, type Delivery } from "perdure";

const client = new Client(process.argv[2] ?? "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423");

const rules = { maxDeliveries: 3, backoff: [500], deadLetter: "dead-letters", keyOrder: true };
const oven = await client.durable("default", "tutorial-oven").create({ kind: "shared", rules });

// Both orders have the same key, so the second waits until the first is acknowledged or a dead letter.
for (const pizza of ["hawaii", "margherita"]) {
  await client.publish("default", { key: "table-7", body: pizza });
}

const done = new AbortController();

async function bake(order: Delivery): Promise<void> {
  if (order.text === "hawaii") {
    console.log(`attempt ${order.failedDeliveries + 1}: no pineapple`);
    // An exception also fails the delivery, and consume logs it. The delay of 0 leaves the wait to the durable's backoff.
    await order.nack(0, "no pineapple");
  } else {
    console.log("baked", order.text);
    done.abort();
  }
}

await oven.consume(bake, { signal: done.signal });

await oven.delete(); // a real service keeps its durable; the dead letter stays in its own store
