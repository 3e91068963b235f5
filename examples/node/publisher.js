// A publisher session: see "Publish" in api/perdure/v1/README.md.

import { encode } from './batch.js';
import { Reason } from './generated/perdure/v1/perdure_pb.js';
import { atLeader, Failure } from './leader.js';

const WINDOW = 8; // unconfirmed batches; a session allows 64

// publish stores each list of messages that lists yields as one batch, once and in order. For each, it
// calls confirmed with the batch's outcome. If publish throws, unconfirmed batches may or may not be stored.
export async function publish(endpoint, lists, confirmed) {
  const unconfirmed = []; // { sequence, batch }, the oldest first
  let sent = 0n; // the highest sequence so far
  let session = {};
  let link; // the present stream and its attempt
  let exhausted = false;
  let room = () => {};

  const send = (frame) => link?.stream.send({ ...frame, attempt: link.attempt });

  async function feed() {
    for await (const messages of lists) {
      while (unconfirmed.length >= WINDOW) await new Promise((resolve) => (room = resolve));
      unconfirmed.push({ sequence: ++sent, batch: encode(messages) });
      send(unconfirmed.at(-1));
    }
    exhausted = true;
    link?.stream.end();
  }

  async function converse(stream) {
    const opened = await stream.open({ endpoint, confirm: true, ...session });
    if (opened.noconfirm) throw new Error(`endpoint ${endpoint} confirms nothing`);
    if (opened.lastSequence < sent - BigInt(unconfirmed.length) || opened.lastSequence > sent) {
      throw new Error(`the session has stored up to batch ${opened.lastSequence}, which does not fit what was sent`);
    }
    session = { session: opened.session, epoch: opened.epoch, storeId: opened.storeId };
    link = { stream, attempt: opened.attempt };
    unconfirmed.forEach(send); // the store recognises those that it has
    if (exhausted) stream.end();

    for (let frame; (frame = await stream.receive()); ) {
      for (const outcome of frame.outcomes) {
        // A rejection closes the attempt. The next stream learns the number of the next one.
        if (outcome.error && outcome.error.reason !== Reason.RECEIPT_FORGOTTEN) throw new Failure(outcome.error);
        if (outcome.sequence !== unconfirmed[0]?.sequence) throw new Failure({ message: 'an outcome is missing', retryable: true });
        unconfirmed.shift();
        confirmed(outcome);
        room();
      }
    }
    if (!exhausted || unconfirmed.length > 0) throw new Failure({ message: 'the stream has ended', retryable: true });
  }

  await Promise.all([feed(), atLeader(endpoint, 'publish', converse)]);
}
