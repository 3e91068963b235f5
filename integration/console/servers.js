// Three real servers as processes, the command line that talks to them, and the program that loads them.

import {execFile, spawn} from 'node:child_process';
import {once} from 'node:events';
import {openSync} from 'node:fs';
import {createServer} from 'node:net';
import {dirname, join} from 'node:path';
import {createInterface} from 'node:readline';
import {fileURLToPath} from 'node:url';
import {promisify} from 'node:util';
import {until} from './wait.js';

export const HERE = dirname(fileURLToPath(import.meta.url));
export const NAMES = ['s1', 's2', 's3'];

const LISTENERS = ['client', 'peer', 'ops', 'amqp'];

const run = promisify(execFile);

export class Servers {
  login = {}; // variables with which the command line logs in

  #running = new Map();

  /** All files go into directory. */
  static async start(program, directory) {
    const servers = Object.assign(new Servers(), {program, directory, ports: await freePorts(LISTENERS.length * NAMES.length)});
    process.on('exit', () => servers.#running.forEach(child => child.kill('SIGKILL')));
    NAMES.forEach(name => servers.start(name));
    await until('the servers to answer', async () => (await servers.json('status')).servers.filter(server => server.up).length === NAMES.length);
    return servers;
  }

  #address(name, listener) {
    return `127.0.0.1:${this.ports[LISTENERS.length * NAMES.indexOf(name) + LISTENERS.indexOf(listener)]}`;
  }

  origin(name) {
    return `http://${this.#address(name, 'ops')}`;
  }

  amqp(name) {
    return this.#address(name, 'amqp');
  }

  get #connect() {
    return NAMES.map(name => this.#address(name, 'client')).join();
  }

  // The user's own variables and contexts must not lead a command to other servers.
  get #environment() {
    return {PATH: process.env.PATH, HOME: this.directory, PERDURE_CONNECT: this.#connect};
  }

  #spawn(name, program, parameters) {
    const log = openSync(join(this.directory, `${name}.log`), 'a');
    const child = spawn(program, parameters, {env: this.#environment, stdio: ['ignore', name === 'traffic' ? 'pipe' : log, log]});
    this.#running.set(name, child);
    return child;
  }

  start(name) {
    const listeners = LISTENERS.flatMap(listener => [`--listen-${listener}`, this.#address(name, listener)]);
    const core = NAMES.map(other => `${other}=${this.#address(other, 'peer')}`).join();
    // One backup is due as soon as the realm has a definition.
    const schedule = name === 's1' ? ['--backup-to', join(this.directory, 'series'), '--backup-every', '8760h'] : [];
    this.#spawn(name, this.program, ['server', '--name', name, '--data', join(this.directory, name), '--core', core, ...listeners, ...schedule]);
  }

  /** Kills a server, or the traffic, with SIGKILL. */
  async kill(name) {
    const child = this.#running.get(name);
    this.#running.delete(name);
    if (child?.kill('SIGKILL')) await once(child, 'exit');
  }

  async killAll() {
    await Promise.all([...this.#running.keys()].map(name => this.kill(name)));
  }

  async startTraffic(text, ...more) {
    const program = join(this.directory, 'traffic');
    await run('go', ['build', '-o', program, './traffic'], {cwd: HERE});
    const child = this.#spawn('traffic', program, ['-connect', this.#connect, '-text', text, ...more]);
    for await (const line of createInterface(child.stdout)) if (line === 'ready') return;
    throw new Error('the program traffic ended; traffic.log says why');
  }

  /** Starts a command of perdure that runs until kill(name). */
  background(name, ...parameters) {
    this.#spawn(name, this.program, parameters);
  }

  /** Runs a command of perdure, and returns its output. */
  async cli(...parameters) {
    const env = {...this.#environment, ...this.login, PERDURE_TIMEOUT: '30s'};
    return (await run(this.program, parameters, {env, cwd: this.directory, maxBuffer: 64 << 20})).stdout;
  }

  async json(...parameters) {
    return JSON.parse(await this.cli(...parameters, '-o', 'json'));
  }

  async jsonLines(...parameters) {
    return (await this.cli(...parameters, '-o', 'json')).split('\n').filter(Boolean).map(line => JSON.parse(line));
  }

  async cluster(name) {
    return (await this.json('status')).clusters.find(cluster => cluster.name === name);
  }

  healthy() {
    return until('healthy clusters', () => this.cli('cluster', 'health', '--wait'));
  }
}

// These ports are below those that the system gives to outgoing connections. So a killed server finds its own free again.
// They are also below those of the Go tests, which may run at the same time.
async function freePorts(count) {
  const ports = [];
  for (let port = 9000 + process.pid % 75 * 12; ports.length < count; port++) {
    const listener = createServer().listen(port, '127.0.0.1');
    if (await once(listener, 'listening').catch(() => false)) ports.push(port);
    await new Promise(closed => listener.close(closed));
  }
  return ports;
}
