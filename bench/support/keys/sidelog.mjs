// One sidelog node for bench/keys.mjs. Its own methods use the TypeScript library.
import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, join } from 'node:path';
import { here, product, residentMiB } from '../processes.mjs';
import { startNode } from '../nodes.mjs';
import { forEachConcurrently, kill, VALUE, whenReady } from './data.mjs';
import { minimalSidelog } from './minimal-sidelog.mjs';

const { connect } = createRequire(import.meta.url)(product);
const LOG = 'events';
const LOAD_BATCH_RECORDS = 20;

export class Sidelog {
  label = 'sidelog';
  #processes;
  #node;
  client;
  clients = { library: this, minimal: null };

  static async start(processes) {
    const system = new Sidelog();
    system.#processes = processes;
    await system.#begin(processes.newFolder());
    await system.client.logs.create(LOG, { keyIndex: true });
    return system;
  }

  async #begin(data) {
    this.#node = await startNode(this.#processes, { data, preload: join(here, 'support/keys/usage.cjs') });
    this.client = await connect(this.#node.address);
    this.clients.minimal = minimalSidelog(this.#node.port, LOG);
  }

  get server() {
    return this.#node;
  }

  async load(data) {
    await forEachConcurrently(data.chunks(LOAD_BATCH_RECORDS), 256, (keys) => this.appendMany(keys));
  }

  /** Resolves with the `position` for the key's next append. The position of a new key is 0. */
  async appendIf(key, position) {
    const options = { unchangedSince: { [key]: position } };
    return (await this.client.produce(LOG, { key, value: VALUE }, options)).nextOffset;
  }

  append(key) {
    return this.client.produce(LOG, { key, value: VALUE });
  }

  appendMany(keys) {
    return this.client.produce(
      LOG,
      keys.map((key) => ({ key, value: VALUE })),
    );
  }

  /** The reads resolve with the number of records. */
  async readLatest(key) {
    return (await this.client.fetchKey(LOG, key, { last: true })).records.length;
  }

  async readHistory(key) {
    return (await this.client.fetchKey(LOG, key)).records.length;
  }

  async usage() {
    const { child } = this.#node;
    const printed = once(child.stdout, 'data');
    child.kill('SIGURG');
    return { ...JSON.parse(await printed), peakMiB: residentMiB(this.#node, 'VmHWM') };
  }

  /** Kills the server, and resolves with the milliseconds from its next start to the first read by key. */
  async recover(key, { deletesIndex = false } = {}) {
    const { data } = this.#node;
    await this.#disconnect();
    await kill(this.#node);
    const paths = deletesIndex ? readdirSync(data, { recursive: true }) : [];
    for (const path of paths.filter((one) => basename(one) === 'keys')) {
      rmSync(join(data, path), { recursive: true });
    }
    const beganMs = performance.now();
    await this.#begin(data);
    await whenReady(() => this.readLatest(key));
    return performance.now() - beganMs;
  }

  async #disconnect() {
    this.clients.minimal.close();
    await this.client.close();
  }

  async end() {
    await this.#disconnect();
    await this.#node.end();
  }
}
