// Step 5 of docs/start/patterns.md: a caller waits for the answer of a worker.
// The optional argument has the URLs of the servers.

import { Client, type Delivery } from "perdure";

const client = new Client(process.argv[2] ?? "http://127.0.0.1:7403,http://127.0.0.1:7413,http://127.0.0.1:7423");

/** Replies before consume acknowledges the request. So if this worker dies, another one gets the request. */
async function answer(request: Delivery): Promise<void> {
  if (!request.isRequest) return; // the durable also gets the ordinary messages of its store
  await request.reply(`${request.text} costs 9 EUR`);
}

const prices = await client.durable("default", "tutorial-prices").create({ kind: "shared" });
const done = new AbortController();
const worker = prices.consume(answer, { signal: done.signal }); // usually another program

const reply = await client.request("default", "margherita");
console.log(reply.text);

done.abort();
await worker;
await prices.delete(); // a real service keeps its durable
