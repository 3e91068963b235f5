// Step 3 of docs/start/patterns.md: durables choose their messages by patterns.
// The optional argument has the URLs of the servers.

import { Client } from "perdure";

const client = new Client(process.argv[2] ?? "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423");

const europe = await client.durable("default", "tutorial-europe").create({ subjects: "orders.eu.>" });
const fresh = await client.durable("default", "tutorial-new").create({ subjects: "orders.*.new" });

// Neither durable wants the first subject, and both want the second.
for (const subject of ["orders.us.paid", "orders.eu.new", "orders.eu.paid", "orders.us.new"]) {
  await client.publish("default", { body: "margherita", fields: { subject } });
}

for (const service of [europe, fresh]) {
  for (let i = 0; i < 2; i++) {
    for (const order of await service.receive()) {
      console.log(service.name, "got", order.subject);
      await order.ack();
    }
  }
  await service.delete(); // a real service keeps its durable
}
