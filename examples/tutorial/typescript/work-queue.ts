// Step 1 of docs/start/patterns.md: two workers share the orders of one durable.
// The optional argument has the URLs of the servers.

import { Client, type Delivery } from "perdure";

const client = new Client(process.argv[2] ?? "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423");

// Create the durable first: a store keeps a message only if a durable wants it.
const orders = await client.durable("default", "tutorial-orders").create({ kind: "shared" });
const pizzas = ["funghi", "margherita", "tonno"];
for (const pizza of pizzas) {
  await client.publish("default", pizza);
  console.log("ordered", pizza);
}

const baked: string[] = [];
const done = new AbortController();

/** A handler may also be async. Its return acknowledges the order. */
function bake(order: Delivery): void {
  baked.push(order.text);
  if (baked.length === pizzas.length) done.abort();
}

await orders.consume(bake, { workers: 2, signal: done.signal });
console.log("baked", baked.sort().join(", ")); // the workers finish in any order

await orders.delete(); // a real service keeps its durable, so that orders wait while it is down
