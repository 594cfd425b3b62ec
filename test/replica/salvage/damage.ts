// Damages the disk of a simulated node (../support.ts), and accepts the loss.
import * as assert from 'uvu/assert';
import { acceptLossOf, checkLog, findLogs } from '../../../src/node/offline.ts';
import { Fault } from '../../sim/damage/faults.ts';
import { storedLogs } from '../../sim/remedies/stored-log.ts';
import { World } from '../support.ts';

const yieldTurn = async () => {};

export const storedLog = (disk, name) => storedLogs(disk).find((log) => log.name === name);

export function destroy(disk, entries) {
  for (const { path, start } of entries) new Fault('flip', 'header', path, start + 12).apply(disk);
}

export function removeFiles(disk, paths) {
  const faults = paths.map((path) => new Fault('absent', 'file', path, 0));
  for (const fault of faults) fault.apply(disk);
  return faults;
}

/** Destroys the last entries of a log's newest segment, together with the mark that shows its end. */
export function cutEnd(disk, entries) {
  destroy(disk, entries);
  new Fault('zero', 'head', entries[0].path, 0).apply(disk);
}

/** Accepts the loss of every log, and checks that a preview announced the same. Returns those lines. */
export async function acceptAll(disk) {
  const announced = [];
  const options = { disk, yieldTurn, repairIndex: false, progress: () => {} };
  for (const found of await findLogs(disk)) {
    const { effects } = await checkLog(found, options);
    const accepted = await acceptLossOf(found, disk, yieldTurn);
    assert.equal(accepted.slice(accepted.length - effects.length), effects);
    assert.equal((await checkLog(found, options)).effects, [], 'the remedy is complete');
    announced.push(...effects);
  }
  return announced.join('\n');
}

export function startOn(disk, { clock }) {
  return World.start({ disk, clock, createDefault: false, seed: 7 });
}
