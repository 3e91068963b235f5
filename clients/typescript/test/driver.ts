// Lets TestPromises consume through this package. integration/clients/doors_test.go describes the orders and the events.

import { EventEmitter, on, once, setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Client, type Delivery } from "perdure";

interface Order {
  consume?: string[];
  workers?: number;
  prefetch?: number;
  lease?: number;
  wait?: number;
  ticket?: number;
  do?: string;
}

const complaint = "no cheese";
const client = new Client(process.env.DRIVER_HTTP ?? "", { token: () => readFileSync(process.env.DRIVER_TOKEN ?? "", "utf8") });
const handlers = new EventEmitter(); // emits the orders of each ticket
let tickets = 0;

function say(event: string, durable: string, text: string, more?: object): void {
  console.log(JSON.stringify({ event, durable, text, ...more }));
}

async function handle(durable: string, delivery: Delivery, lost: AbortSignal): Promise<void> {
  const ticket = ++tickets;
  say("begin", durable, delivery.text, { ticket, failed: delivery.failedDeliveries });
  for await (const [order] of on(handlers, String(ticket))) {
    if (order === "return") return;
    if (order === "fail") throw new Error(complaint);
    if (order === "reject") return delivery.reject(complaint);
    if (order === "extend") await delivery.extend(3_600_000);
    if (order === "watch") {
      if (!lost.aborted) await once(lost, "abort");
      say("lost", durable, delivery.text);
    }
  }
}

const stop = new AbortController();
setMaxListeners(0, stop.signal); // all consumers share it
const consumers: Promise<void>[] = [];
createInterface(process.stdin).on("line", (line) => {
  const order = JSON.parse(line) as Order;
  const { workers, prefetch, lease, wait } = order;
  if (order.ticket) handlers.emit(String(order.ticket), order.do);
  for (const durable of order.consume ?? []) {
    const options = { workers, lease, wait, signal: stop.signal, ...(prefetch && { prefetch }) };
    const consumed = client.durable("jobs", durable).consume((delivery, lost) => handle(durable, delivery, lost), options);
    consumers.push(consumed.catch((error: unknown) => say("ended", durable, String(error))));
  }
});

say("ready", "", "");
await once(process, "SIGTERM");
stop.abort();
await Promise.all(consumers);
process.stdin.destroy(); // the process ends only if the package has left nothing running
