// One JetStream server for bench/keys.mjs, with one subject per key. It needs NATS 2.11 or later for batched direct gets.
// Its own methods are the minimal client.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freeAddress, residentMiB } from '../processes.mjs';
import { NatsConnection } from '../nats.mjs';
import {
  forEachConcurrently,
  HISTORY_LENGTH,
  kill,
  openSocket,
  VALUE,
  versionOf,
  whenReady,
} from './data.mjs';
import { jetStreamLibrary } from './peer-libraries.mjs';

export class JetStream {
  #processes;
  #program;
  #folder;
  #connection;
  #port;
  server;
  clients = { library: null, minimal: this };

  static async start(processes, program) {
    const system = new JetStream();
    system.label = `JetStream ${versionOf(program)}, sync always`;
    system.#processes = processes;
    system.#program = program;
    system.#folder = processes.newFolder();
    return system;
  }

  async #begin(settings) {
    const path = join(this.#folder, 'nats.conf');
    const port = (await freeAddress()).split(':')[1];
    writeFileSync(path, `jetstream { store_dir: ${JSON.stringify(this.#folder)}, ${settings} }\n`);
    this.server = this.#processes.start(this.#program, ['-c', path, '-a', '127.0.0.1', '-p', port]);
    this.#port = port;
    this.#connection = new NatsConnection(await whenReady(() => openSocket(port)));
  }

  /** A sync per message would take hours, so the server loads without it and is then restarted. */
  async load(data) {
    await this.#begin('sync_interval: 2m');
    const stream = { name: 's', subjects: ['e.>'], storage: 'file', allow_direct: true };
    await whenReady(() => this.#requestJson('$JS.API.STREAM.CREATE.s', JSON.stringify(stream)));
    await forEachConcurrently(data.chunks(500), 4, (keys) => {
      for (const key of keys.slice(0, -1)) this.#connection.publish(`e.${key}`, VALUE);
      return this.append(keys.at(-1));
    });
    await this.end();
    execFileSync('sync', ['-f', this.#folder]);
    await this.#beginSynced(data.randomKey());
    this.clients.library = await jetStreamLibrary(this.#port);
  }

  async #beginSynced(key) {
    await this.#begin('sync_interval: always');
    await whenReady(() => this.readLatest(key));
  }

  async #requestJson(subject, body, header) {
    const [reply] = await this.#connection.request(subject, body, { header });
    const response = JSON.parse(reply);
    if (response.error !== undefined) throw new Error(response.error.description);
    return response;
  }

  async appendIf(key, position) {
    const header = `Nats-Expected-Last-Subject-Sequence: ${position}`;
    return (await this.#requestJson(`e.${key}`, VALUE, header)).seq;
  }

  append(key) {
    return this.#requestJson(`e.${key}`, VALUE);
  }

  async readLatest(key) {
    return (await this.#connection.request(`$JS.API.DIRECT.GET.s.e.${key}`, '')).length;
  }

  async readHistory(key) {
    const body = JSON.stringify({ seq: 1, next_by_subj: `e.${key}`, batch: HISTORY_LENGTH });
    return (await this.#connection.request('$JS.API.DIRECT.GET.s', body, { isBatch: true })).length;
  }

  async usage() {
    return { peakMiB: residentMiB(this.server, 'VmHWM') };
  }

  async recover(key) {
    await this.#disconnect();
    await kill(this.server);
    const beganMs = performance.now();
    await this.#beginSynced(key);
    const elapsedMs = performance.now() - beganMs;
    this.clients.library = await jetStreamLibrary(this.#port);
    return elapsedMs;
  }

  async #disconnect() {
    this.#connection.close();
    await this.clients.library?.close();
  }

  async end() {
    await this.#disconnect();
    await this.#processes.stop(this.server);
  }
}
