// Compares and merges texts line by line.

// The comparison needs memory for the square of this number. Beyond it, all lines between the first and the last
// difference count as changed.
const MOST_EDITS = 2000;

const linesOf = text => text.replace(/\r\n?/g, '\n').replace(/\n$/, '').split('\n');

/** Returns all lines of both texts: {kind: 'same', 'removed' or 'added', text, from, to}. from and to are line numbers. */
export function compare(before, after) {
  const a = before ? linesOf(before) : [];
  const b = after ? linesOf(after) : [];
  const lines = [];
  let [i, j] = [0, 0];
  for (const [sameA, sameB] of [...commonLines(a, b), [a.length, b.length]]) {
    while (i < sameA) lines.push({kind: 'removed', text: a[i], from: ++i});
    while (j < sameB) lines.push({kind: 'added', text: b[j], to: ++j});
    if (i < a.length) lines.push({kind: 'same', text: a[i], from: ++i, to: ++j});
  }
  return lines;
}

// Returns the pairs of indexes of the lines that both have. This is the algorithm of Myers: round d finds, for each
// diagonal k = x - y, the greatest x that d insertions and deletions can reach.
function commonLines(a, b) {
  const rounds = [];
  const cameDown = (reach, d, k) => k === -d || (k !== d && reach[k - 1 + d - 1] < reach[k + 1 + d - 1]);
  const start = (reach, d, k) => d === 0 ? 0 : cameDown(reach, d, k) ? reach[k + 1 + d - 1] : reach[k - 1 + d - 1] + 1;
  for (let d = 0; d <= MOST_EDITS; d++) {
    const reach = new Int32Array(2 * d + 1);
    rounds.push(reach);
    for (let k = -d; k <= d; k += 2) {
      let x = start(rounds[d - 1], d, k);
      while (x < a.length && x - k < b.length && a[x] === b[x - k]) x++;
      reach[k + d] = x;
      if (x < a.length || x - k < b.length) continue;
      const pairs = [];
      for (; d >= 0; d--) {
        for (x = rounds[d][k + d] - 1; x >= start(rounds[d - 1], d, k); x--) pairs.push([x, x - k]);
        if (d > 0) k += cameDown(rounds[d - 1], d, k) ? 1 : -1;
      }
      return pairs.reverse();
    }
  }
  return commonEnds(a, b);
}

function commonEnds(a, b) {
  const most = Math.min(a.length, b.length);
  const [head, tail] = [[], []];
  for (let i = 0; i < most && a[i] === b[i]; i++) head.push([i, i]);
  for (let i = 1; head.length + i <= most && a.at(-i) === b.at(-i); i++) tail.push([a.length - i, b.length - i]);
  return [...head, ...tail.reverse()];
}

/**
 * Merges two texts that both began as base. Where both changed the same lines, the result has both versions between
 * <<<<<<< and >>>>>>>. conflicts has the line numbers of these places.
 */
export function merge(base, mine, theirs, theirName) {
  const [o, a, b] = [base, mine, theirs].map(linesOf);
  const inMine = new Map([...commonLines(o, a), [o.length, a.length]]);
  const inTheirs = new Map([...commonLines(o, b), [o.length, b.length]]);
  const equal = (x, y) => x.length === y.length && x.every((line, n) => line === y[n]);
  const lines = [];
  const conflicts = [];
  let [i, j, k] = [0, 0, 0];
  for (let same = 0; same <= o.length; same++) {
    if (!inMine.has(same) || !inTheirs.has(same)) continue;
    const [was, my, their] = [o.slice(i, same), a.slice(j, inMine.get(same)), b.slice(k, inTheirs.get(same))];
    let part = equal(was, my) ? their : my;
    if (!equal(was, my) && !equal(was, their) && !equal(my, their)) {
      conflicts.push(lines.length + 1);
      part = ['<<<<<<< yours', ...my, '=======', ...their, `>>>>>>> ${theirName}`];
    }
    for (const line of [...part, ...o.slice(same, same + 1)]) lines.push(line);
    [i, j, k] = [same + 1, inMine.get(same) + 1, inTheirs.get(same) + 1];
  }
  return {text: lines.join('\n') + '\n', conflicts};
}
