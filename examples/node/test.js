// Tests the example against the servers of perdure dev, and against the commands of the Go client.
// test.sh runs it.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { decode, encode } from './batch.js';

const PERDURE = process.argv[2];
const limit = { timeout: 300_000 };
const source = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8');
const hex = (text) => Buffer.from(text.replace(/\s/g, ''), 'hex');
const golden = (name) => hex(source(`message/testdata/${name}.golden`).split('\n').map((line) => line.slice(8, 60)).join(''));
const numbered = (from, to) => Array.from({ length: to - from }, (_, i) => `größe ${from + i}`);
const text = (lines) => lines.map((line) => `${line}\n`).join('');

// Program is a child process, and what it has printed.
class Program {
  out = '';
  err = '';

  constructor(command, args, env) {
    this.child = spawn(command, args, { env, cwd: new URL('.', import.meta.url) });
    this.child.stdout.setEncoding('utf8').on('data', (data) => (this.out += data));
    this.child.stderr.setEncoding('utf8').on('data', (data) => (this.err += data));
    this.child.stdin.on('error', () => {}); // the exit status tells more
    this.closed = once(this.child, 'close');
  }

  get lines() { return this.out.split('\n').slice(0, -1); }

  async until(condition) {
    while (!condition(this)) {
      assert.equal(this.child.exitCode ?? this.child.signalCode, null, `${this.child.spawnargs.join(' ')} has ended:\n${this.err}`);
      await sleep(10);
    }
  }

  // finish ends the input, waits for an exit status, and returns the lines of the output.
  async finish(input = '', status = 0) {
    this.child.stdin.end(input);
    assert.equal((await this.closed)[0], status, `${this.child.spawnargs.join(' ')}:\n${this.err}`);
    return this.lines;
  }
}

// start starts three servers, and returns what a test needs to work with them.
async function start(t, ...flags) {
  const dir = mkdtempSync(join(tmpdir(), 'perdure-'));
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !/^(PERDURE|OTEL)_/.test(name)));
  Object.assign(env, { PERDURE_DEV_DATA: dir, PERDURE_TIMEOUT: '2m' });
  const programs = [];
  const run = (command, args) => programs[programs.push(new Program(command, args, env)) - 1];
  const perdure = (...args) => run(PERDURE, args);
  t.after(async () => {
    programs.forEach((p) => p.child.kill('SIGKILL')); // the servers end with perdure dev
    await Promise.all(programs.map((p) => p.closed));
    rmSync(dir, { recursive: true, maxRetries: 10 });
  });
  await perdure('dev', '--port-base', '0', ...flags).until((p) => (p.out + p.err).includes('Ctrl-C'));
  const dev = () => JSON.parse(readFileSync(join(dir, 'dev.json')));
  env.PERDURE_CONNECT = dev().connect;

  // killLeader kills the leader while it has messages that only the followers can confirm: they are
  // paused while send runs. So the publisher cannot know whether these messages are stored.
  async function killLeader(send) {
    let name;
    while (!name) name = JSON.parse((await perdure('status', '-o', 'json').finish()).join('')).clusters[0].leader;
    const { servers } = dev(), followers = servers.filter((s) => s.name !== name);
    followers.forEach((s) => process.kill(s.pid, 'SIGSTOP'));
    send();
    await sleep(200); // the length of the fault
    process.kill(servers.find((s) => s.name === name).pid, 'SIGKILL');
    followers.forEach((s) => process.kill(s.pid, 'SIGCONT'));
  }
  return { dir, env, perdure, killLeader, node: (...args) => run(process.execPath, ['main.js', ...args]) };
}

test('batches are those of the page and of the Go package', () => {
  const shown = source('api/perdure/v1/README.md').split('### Example')[1].split('```')[1].replace(/ {2}.*/g, '');
  assert.deepEqual(encode([{ fields: { item: 'pizza', count: 2n }, headers: { source: 'shop' }, body: 'hot' }, { body: 'hi' }]), hex(shown));
  assert.deepEqual(encode([{ body: 'one' }, {}, { body: 'three' }]), golden('v1-opaque'));
  assert.deepEqual(decode(golden('v1-everything'))[0], {
    key: 'key', body: Buffer.from('body'), headers: { trace: 't-1', string: '' },
    fields: {
      string: 'Größe', int: -2n, float: 1.5, bool: true, bytes: Buffer.of(0, 255), time: new Date(1_700_000_000_123),
      message: { int: 1n, empty: {} }, strings: ['a', ''], ints: [1n, -1n], floats: [0.5], bools: [true, false],
      byteses: [Buffer.of(1), Buffer.of()], times: [new Date(-1000)], messages: [{ bool: false }, {}], none: [], long: '0123456789'.repeat(13),
    },
  });
  assert.throws(() => decode(hex(shown).fill(0, 115)), /checksum/);
  assert.throws(() => decode(golden('v1-zstd')), /compressed/);
});

test('Node publishes and Go subscribes, while the leader is killed', limit, async (t) => {
  const { perdure, node, killLeader } = await start(t);
  await node('sub', 'default', 'go', '0').finish(); // creates the durable
  const publisher = node('pub', 'default', 'source=a=b');
  publisher.child.stdin.write(text(numbered(0, 100)));
  await publisher.until((p) => p.lines.length === 100);
  await killLeader(() => publisher.child.stdin.write(text(numbered(100, 200))));
  const receipts = await publisher.finish(text(numbered(200, 300)));
  t.diagnostic(`the store recognised ${receipts.filter((line) => line.includes('twice')).length} batches that were sent twice`);
  assert.match(publisher.err, /trying again/);

  // The marker shows that the store has nothing after the last message.
  await perdure('pub', 'default', 'marker').finish();
  const received = (await perdure('sub', 'default', '--durable', 'go', '--count', '301', '-o', 'json').finish()).map((line) => JSON.parse(line));
  assert.deepEqual(received.map((m) => m.body), [...numbered(0, 300), 'marker']);
  assert.deepEqual(receipts.map((line) => line.split(',')[0]), received.slice(0, 300).map((m) => `stored as ${m.id}`));
  assert.deepEqual(received[0].headers, { source: 'a=b' });
});

test('Go publishes and Node subscribes, while the leader is killed', limit, async (t) => {
  const { perdure, node, killLeader } = await start(t);
  await node('sub', 'default', 'node', '0').finish();
  const objects = (from, to) => text(numbered(from, to).map((item) => JSON.stringify({ item })));
  await perdure('pub', 'default', '--jsonl', '-').finish(objects(0, 1500)); // more than the subscriber's credit

  // The subscriber waits for its output, so it holds messages when the leader is killed. It handles
  // them, and cannot acknowledge them: the next leader delivers them again.
  await perdure('pub', 'default').finish(text(Array(20).fill('x'.repeat(50_000))));
  const subscriber = node('sub', 'default', 'node', '2020');
  subscriber.child.stdout.on('data', function pause() {
    if (subscriber.lines.length >= 1500) this.pause().off('data', pause);
  });
  await subscriber.until((p) => p.lines.length >= 1500);
  await killLeader(() => subscriber.child.stdout.resume());
  await perdure('pub', 'default', '--jsonl', '-').finish(objects(1500, 2000));
  const received = (await subscriber.finish()).map((line) => JSON.parse(line));
  assert.match(subscriber.err, /trying again/);
  assert.deepEqual(received.map((m) => m.id), received.map((_, i) => String(i + 1)));
  assert.deepEqual(received.flatMap((m) => m.fields.item ?? []), numbered(0, 2000));

  // Every acknowledgement is stored, so the marker comes first.
  await perdure('pub', 'default', 'marker').finish();
  assert.equal(JSON.parse(await node('sub', 'default', 'node', '1').finish()).body, 'marker');
});

test('the client logs in over TLS, and reports the reasons of errors', limit, async (t) => {
  const { dir, env, node } = await start(t, '--secure');
  const fails = async (program, reason) => {
    await program.finish('one\n', 1);
    assert.match(program.err, reason);
  };
  env.PERDURE_CLIENT_TLS_CA = join(dir, 'tls/ca.crt');
  await fails(node('pub', 'default'), /^UNAUTHENTICATED: /m);
  Object.assign(env, { PERDURE_CLIENT_USER: 'admin', PERDURE_CLIENT_PASSWORD_FILE: join(dir, 'tls/admin.password') });
  await fails(node('pub', 'nowhere'), /^NO_SUCH_ENDPOINT: /m);
  await fails(node('pub', 'default', '_perdure=reserved'), /^(INVALID_NAME|BATCH_CORRUPT): /m);
  assert.deepEqual(await node('pub', 'default').finish('one\n'), ['stored as 1']);
});
