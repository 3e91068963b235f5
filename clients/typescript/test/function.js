// A function for workerd and Deno. TestRuntimes in integration/clients serves it, and calls /ACTION?servers=URLS.
// Its clients have the default options, and all requests share them.

import { Client } from "perdure";

const clients = new Map();

function clientOf(servers) {
  if (!clients.has(servers)) clients.set(servers, new Client(servers));
  return clients.get(servers);
}

const actions = {
  async publish(client) {
    await client.publish("orders", "pizza");
    return "stored";
  },

  // workerd ends the work of a request with its answer.
  abandon(client) {
    client.publish("orders", "pizza").catch(() => undefined);
    return "abandoned";
  },

  async request(client) {
    return (await client.request("prices", "pizza")).text;
  },

  async map(client) {
    const seats = await client.map("seats", "seats").create();
    await seats.put("12A", "Ada", { ifVersion: (await seats.get("12A"))?.version });
    for await (const change of seats.watch()) {
      if (change.kind === "put") return change.entry.text;
    }
  },

  async consume(client) {
    const work = await client.durable("jobs", "work").create({ kind: "shared" });
    await client.publish("jobs", "bake");
    const stop = new AbortController();
    let text;
    const handle = (job) => {
      text = job.text;
      stop.abort();
    };
    await work.consume(handle, { wait: 100, signal: stop.signal });
    return text;
  },
};

export default {
  async fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    const servers = searchParams.get("servers");
    try {
      return new Response(await actions[pathname.slice(1)](clientOf(servers)));
    } catch (error) {
      return new Response(error.reason ?? error.stack);
    }
  },
};
