// A subscription: see "Subscribe" in api/perdure/v1/README.md.

import { decode } from './batch.js';
import { Reason } from './generated/perdure/v1/perdure_pb.js';
import { atLeader, Failure } from './leader.js';

const CREDIT = 1000n; // messages
const STALE_MS = 10_000; // for so long, a leader of an earlier term counts as deposed

// idsOf returns the ids of some ranges.
function* idsOf(ranges) {
  for (let i = 0; i < ranges.length; i += 2) {
    for (let id = ranges[i]; id <= ranges[i + 1]; id++) yield id;
  }
}

// rangesOf returns the ranges of some ids.
function rangesOf(ids) {
  const ranges = [];
  for (const id of BigUint64Array.from(ids).sort()) {
    if (ranges.at(-1) === id - 1n) ranges[ranges.length - 1] = id;
    else ranges.push(id, id);
  }
  return ranges;
}

// subscribe calls handle for each message of a durable, and acknowledges the message when handle has
// returned. It returns when count messages are handled, and the server has answered their acknowledgements.
export async function subscribe(endpoint, durable, handle, count = Infinity) {
  const handled = new Set(); // ids whose acknowledgements are not known to be stored
  let last; // SubscribeOpened of the last stream
  let heard; // when that stream had its last frame

  await atLeader(endpoint, 'subscribe', async (stream) => {
    const open = { endpoint, durable, creditMessages: CREDIT, resumesDurable: last?.durableId, resumesLineage: last?.lineage };
    const opened = await stream.open(open).catch((err) => {
      const failure = Failure.of(err);
      if (failure.reason === Reason.ALREADY_SUBSCRIBED) failure.retryable = true; // the server still has an old stream
      throw failure;
    });
    if (opened.lineage !== last?.lineage) {
      handled.clear(); // these ids may name other messages now
    } else if (opened.term < last.term && Date.now() - heard < STALE_MS) {
      throw new Failure({ message: 'the server is a deposed leader', retryable: true });
    }
    [last, heard] = [opened, Date.now()];

    const unanswered = new Map(); // by token
    let token = 0n;
    const acknowledge = (ids, credit) => {
      unanswered.set(++token, { ids, credit });
      stream.send({ settle: { acks: rangesOf(ids), token } });
    };
    if (handled.size > 0) acknowledge([...handled]);

    while (count > 0 || unanswered.size > 0) {
      const frame = await stream.receive();
      if (!frame || frame.error) throw new Failure(frame?.error ?? { message: 'the stream has ended', retryable: true });
      heard = Date.now();
      if (frame.delivery && count > 0) {
        const messages = decode(frame.batch), done = [];
        for (const id of idsOf(frame.delivery.ids)) {
          if (count === 0) break;
          if (!handled.has(id)) { // else it is a copy, which the last leader has delivered too
            await handle({ id, ...messages[done.length] });
            handled.add(id);
            count--;
          }
          done.push(id);
        }
        acknowledge(done, { messages: BigInt(messages.length), bytes: frame.delivery.bytes });
      }
      if (frame.settled) {
        const { token, error } = frame.settled, { ids, credit } = unanswered.get(token);
        unanswered.delete(token);
        if (error?.retryable) throw new Failure(error);
        if (!error) ids.forEach((id) => handled.delete(id)); // after NOT_OWNER, they may come again
        if (credit && count > 0) stream.send({ credit }); // only now, so that credit bounds handled
      }
    }

    stream.send({ close: true, begun: { ids: [] } }); // the program has begun none of the remaining messages
    stream.end();
    while (await stream.receive().catch(() => undefined));
  });
}
