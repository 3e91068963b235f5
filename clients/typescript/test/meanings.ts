// The adapter of TestMeanings in integration/clients. It answers each line of its input with a line.
//
//   meanings.js URL

import { createInterface } from "node:readline";
import { Client, type CreateOptions, type Fields, PerdureError } from "perdure";

interface Question {
  call: string;
  store: string;
  name: string;
  matcher: string;
  id: string;
  time: string;
  earliest: boolean;
  condition: string;
  version: string;
}

const client = new Client(process.argv[2] ?? "");

function startOf({ id, time, earliest }: Question): CreateOptions["from"] {
  if (time) return new Date(time);
  if (id) return BigInt(id);
  return earliest ? "earliest" : "new";
}

function ask(question: Question): Promise<unknown> {
  const { call, store, name, matcher, time, condition, version } = question;
  switch (call) {
    case "create":
      return client.durable(store, name).create({ matcher: matcher ? (JSON.parse(matcher) as Fields) : undefined, from: startOf(question) });
    case "publish":
      return client.publish(store, { body: name, deliverAt: new Date(time) });
    case "put":
      return client.map(store, "seats").put(name, "new", condition === "omitted" ? {} : { ifVersion: version || undefined });
    default:
      throw new TypeError(`the package has no call ${call}`);
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await ask(JSON.parse(line) as Question);
    console.log("{}");
  } catch (error) {
    if (!(error instanceof PerdureError)) throw error;
    console.log(JSON.stringify({ reason: error.reason, message: error.message }));
  }
}
