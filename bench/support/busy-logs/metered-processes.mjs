// Starts the servers of one side on the chosen disk, and reads their processor time and their syncs.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cpuMicroseconds, here } from '../processes.mjs';

const CLOUD_LATENCY_US = 1000;
const CLOUD_SYNCS_PER_SECOND = 3000;

/** Takes the place of a `Processes` in the functions that start servers. */
export class MeteredProcesses {
  #processes;
  #isCloud;
  #servers = [];

  /** With `isCloud`, each server gets its own modelled cloud volume. */
  constructor(processes, isCloud) {
    this.#processes = processes;
    this.#isCloud = isCloud;
  }

  newFolder() {
    return this.#processes.newFolder();
  }

  /** Node loads usage.cjs, which counts the syncs on any disk without slowing them. */
  async serve(args) {
    const preload = ['--require', join(here, 'support', 'usage.cjs')];
    const server = await this.#processes.serve([...preload, ...args], this.#newDisk().launcher);
    this.#servers.push({ ...server, syncs: () => reportedSyncs(server.child) });
    return server;
  }

  /** The syncs of another program are counted only on the cloud volume. */
  start(program, args) {
    const { launcher, syncs } = this.#newDisk();
    const [first, ...rest] = [...launcher, program, ...args];
    const server = this.#processes.start(first, rest);
    this.#servers.push({ ...server, syncs });
    return server;
  }

  /** The data is discarded, so the servers need no clean shutdown, which is slow with many logs. */
  stop(...servers) {
    for (const { child } of servers) child.kill('SIGKILL');
    return this.#processes.stop(...servers);
  }

  /** Unlike `usage`, this does not wake the servers. */
  cpuUs = () => this.#servers.reduce((sum, server) => sum + cpuMicroseconds(server), 0);

  /** The totals of all servers so far. `syncs` is NaN if they are not counted. */
  async usage() {
    const totals = { cpuUs: this.cpuUs(), syncs: 0 };
    for (const server of this.#servers) totals.syncs += await server.syncs();
    return totals;
  }

  #newDisk() {
    if (!this.#isCloud) return { launcher: [], syncs: () => Number.NaN };
    const program = join(this.#processes.folder('programs'), 'cloud-disk');
    const source = join(here, 'support', 'busy-logs', 'cloud-disk.c');
    if (!existsSync(program)) execFileSync('cc', ['-O2', '-o', program, source], { stdio: 'inherit' });
    const counter = join(this.newFolder(), 'syncs');
    return {
      launcher: [program, String(CLOUD_LATENCY_US), String(CLOUD_SYNCS_PER_SECOND), counter],
      syncs: () => Number(readFileSync(counter).readBigUInt64LE()),
    };
  }
}

async function reportedSyncs(child) {
  const report = once(child.stdout, 'data');
  child.kill('SIGURG');
  return JSON.parse((await report)[0]).syncs;
}
