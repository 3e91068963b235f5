// Lets TestPromises consume through this package. integration/clients/doors_test.go describes the orders and the events.

import { EventEmitter, on, once, setMaxListeners } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { Client, type Delivery, Limit, PerdureError } from "perdure";

interface Order {
  consume?: string[];
  workers?: number;
  prefetch?: number;
  lease?: number;
  wait?: number;
  limit?: number;
  call?: string;
  durable?: string;
  subjects?: string[];
  rules?: { max_deliveries: number; backoff: number; dead_letter: string; priorities: number };
  body?: string;
  ticket?: number;
  do?: string;
}

const complaint = "no cheese";
const client = new Client(process.env.DRIVER_HTTP ?? "", { token: () => readFileSync(process.env.DRIVER_TOKEN ?? "", "utf8") });
const handlers = new EventEmitter(); // emits the orders of each ticket
const limits = new Map<string | undefined, Limit>(); // by the first durable of their order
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

async function call({ call, durable = "", subjects, rules: r, body, limit = 0 }: Order): Promise<void> {
  const rules = r && { maxDeliveries: r.max_deliveries, backoff: [r.backoff], deadLetter: r.dead_letter, priorities: r.priorities };
  if (call === "create") await client.durable("jobs", durable).create({ kind: "shared", subjects, rules });
  if (call === "change") await client.durable("jobs", durable).change({ subjects });
  if (call === "publish") await client.publish("jobs", { body, fields: { to: durable } }, { timeout: 2000 });
  if (call === "limit") Object.assign(limits.get(durable) ?? {}, { messages: limit });
}

const answerOf = (error: unknown) => (error instanceof PerdureError ? `${error.reason}: ${error.message}` : String(error));

const stop = new AbortController();
setMaxListeners(0, stop.signal); // all consumers share it
const consumers: Promise<void>[] = [];
createInterface(process.stdin).on("line", (line) => {
  const order = JSON.parse(line) as Order;
  const { workers, prefetch, lease, wait } = order;
  if (order.ticket) handlers.emit(String(order.ticket), order.do);
  if (order.call) void call(order).then(() => "OK", answerOf).then((text) => say("answer", order.durable ?? "", text));
  const limit = order.consume && order.limit ? new Limit(order.limit) : undefined;
  if (limit) limits.set(order.consume?.[0], limit);
  for (const durable of order.consume ?? []) {
    const options = { workers, lease, wait, limit, signal: stop.signal, ...(prefetch && { prefetch }) };
    const consumed = client.durable("jobs", durable).consume((delivery, lost) => handle(durable, delivery, lost), options);
    consumers.push(consumed.catch((error: unknown) => say("ended", durable, String(error))));
  }
});

say("ready", "", "");
await once(process, "SIGTERM");
stop.abort();
await Promise.all(consumers);
process.stdin.destroy(); // the process ends only if the package has left nothing running
