// Requests measurements from the processes that have loaded probe.cjs.
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { temporaryFolder, until } from '../support/sidecar.ts';

export const PROBE: string = resolve('test/aging/probe.cjs');
export const PROBE_DIR: string = temporaryFolder();

export interface LiveMemory {
  readonly heapBytes: number;
  readonly bufferBytes: number;
  /** The entries of maps and sets, by the function that fills them. They show leaks below the heap's noise. */
  readonly entries: Readonly<Record<string, number>>;
  readonly peakResidentBytes: number;
}

export function measureMemory(pid: number): Promise<LiveMemory> {
  return ask(pid, { kind: 'measure' });
}

/** Returns the size of the blocks that only small views keep alive. `snapshot` is the path for a heap snapshot. */
export function pinnedBytes(pid: number, snapshot?: string): Promise<number> {
  return ask(pid, { kind: 'scan', snapshot });
}

async function ask<T>(pid: number, request: object): Promise<T> {
  const result = join(PROBE_DIR, `${pid}.json`);
  rmSync(result, { force: true });
  writeFileSync(join(PROBE_DIR, `${pid}.request`), JSON.stringify(request));
  process.kill(pid, 'SIGUSR2');
  await until(() => existsSync(result), 60_000);
  return JSON.parse(readFileSync(result, 'utf8'));
}
