// Interrupts an offline command at every step on a simulated disk, and reads what a server then serves.
import { lstatSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import { replaceFile } from '../../../src/index/disk.ts';
import { IdentityError, startupIdentity } from '../../../src/node/identity.ts';
import { replayWriteJournal } from '../../../src/node/write-journal/startup-replay.ts';
import { From } from '../../../src/wire/ops.ts';
import { records, valuesOf, World } from '../../replica/support.ts';
import { Prng, testSeed } from '../../support/prng.ts';
import { type DiskCall, SimDisk } from '../../support/sim-disk.ts';

const SEED = testSeed('offline/interruptions');
const READS: readonly DiskCall[] = ['read', 'size', 'close', 'list', 'exists', 'space'];

export function emptyDisk(): SimDisk {
  return new SimDisk({ prng: new Prng(SEED) });
}

export async function diskFrom(directory: string): Promise<SimDisk> {
  const disk = emptyDisk();
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
    const stats = lstatSync(join(directory, path));
    if (stats.isFile()) await replaceFile(disk, path, readFileSync(join(directory, path)));
    if (stats.isDirectory()) await disk.makeDirectory(path);
  }
  return disk.crash({ keep: 'all' });
}

/**
 * Runs `command` on `disk`. Returns what a kill and what a power cut would have left before each operation that
 * can change the disk.
 */
export async function interruptionsOf(disk: SimDisk, command: () => Promise<unknown>): Promise<SimDisk[]> {
  const left: SimDisk[] = [];
  disk.onOperation = ({ call }) => {
    if (!READS.includes(call)) left.push(disk.after({ mode: 'process' }), disk.after({ mode: 'power' }));
  };
  await command();
  disk.onOperation = null;
  assert.ok(left.length > 0, 'the command writes');
  return left;
}

/** Returns the message with which a server refuses the directory, or ''. */
export async function refusalOf(disk: SimDisk): Promise<string> {
  try {
    await startupIdentity(disk, await disk.list(''));
    return '';
  } catch (error) {
    if (error instanceof IdentityError) return error.message;
    throw error;
  }
}

/** Starts a node. Returns a line for each log, with its record or error at each offset, and the result of an append. */
export async function servedFrom(disk: SimDisk): Promise<string[]> {
  assert.is(await refusalOf(disk), '');
  assert.is(await replayWriteJournal(disk, () => {}), null);
  const world = await World.start({ disk, createDefault: false });
  const client = await world.connect();
  const lines: string[] = [];
  for (const { log } of world.node.directory.list('')) {
    const appended = await client.produce(log.name, records('new'));
    const values: string[] = [];
    for (let offset = 0; offset < (appended.value?.baseOffset ?? 0); offset++) {
      const { code, value } = await client.fetch(log.name, { from: From.OFFSET, value: offset, maxBytes: 1 });
      values.push(code === 'OK' ? valuesOf(value.batches)[0]! : code);
    }
    lines.push(`${log.name}: ${[...values, appended.code].join(' ')}`);
  }
  await world.stop();
  return lines;
}
