// Step 2 of docs/start/patterns.md: each of two durables gets the same message.
// The optional argument has the URLs of the servers.

import { Client } from "perdure";

const client = new Client(process.argv[2] ?? "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423");

const kitchen = await client.durable("default", "tutorial-kitchen").create();
const billing = await client.durable("default", "tutorial-billing").create();
await client.publish("default", "margherita");

for (const service of [kitchen, billing]) {
  for (const order of await service.receive()) {
    console.log(service.name, "got", order.text);
    // The other durable keeps the message.
    await order.ack();
  }
  await service.delete(); // a real service keeps its durable
}
