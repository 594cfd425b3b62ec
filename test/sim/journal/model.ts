// What one log must contain after a crash.
import { DamageError } from '../../../src/segment/damage.ts';
import type { SegmentedLog } from '../../../src/segment/log.ts';
import { batchSize } from '../../../src/wire/batch.ts';
import { demand, Violation } from '../core/failure.ts';

export class LogModel {
  readonly uid: string;
  /** False while the log is being deleted and created again. */
  exists = false;
  /** The entry with index i is at i - 1. */
  entries: Buffer[] = [];
  /** The entries before each truncation that has not finished. A crash may keep them. */
  earlier: Buffer[][] = [];
  /** The entries up to here were reported as synced. */
  acked = 0;
  /** Corruption up to here must be noticed. The mark may lack the last group, so that group is excluded. */
  guarded = 0;

  constructor(uid: string) {
    this.uid = uid;
  }

  copy(): LogModel {
    const lists = { entries: [...this.entries], earlier: [...this.earlier] };
    return Object.assign(new LogModel(this.uid), this, lists);
  }

  truncate(lastIndex: number): void {
    this.earlier.push(this.entries);
    this.entries = this.entries.slice(0, lastIndex);
    this.acked = Math.min(this.acked, lastIndex);
    this.guarded = Math.min(this.guarded, lastIndex);
  }

  /** Resolves with the log's entries. Throws a Violation unless they are what a crash may leave. */
  async check(log: SegmentedLog, rule: string): Promise<Buffer[]> {
    const { uid, acked } = this;
    demand(log.damage.length === 0, rule, () => `${uid} is damaged: ${log.damage[0]!.reason}`);
    demand(
      log.lastIndex >= acked,
      rule,
      () => `${uid} ends at ${log.lastIndex}, and ${acked} was acknowledged`,
    );
    const found = await readEntries(log).catch((error: unknown) => {
      throw error instanceof DamageError ? new Violation(rule, error.message) : error;
    });
    const isPrefixOf = (entries: Buffer[]): boolean => found.every((entry, i) => entries[i]?.equals(entry));
    const isKnown = [this.entries, ...this.earlier].some(isPrefixOf);
    demand(isKnown, rule, () => `${uid} has an entry that was truncated or never appended`);
    return found;
  }

  /** Throws a Violation unless the log has kept its end, and each entry is right or reported as damaged. */
  async checkAroundDamage(log: SegmentedLog): Promise<void> {
    const { uid, acked } = this;
    demand(log.lastIndex >= acked, 'damage', () => `${uid} silently ends at ${log.lastIndex}, not ${acked}`);
    for (let index = 1; index <= log.lastIndex; index++) {
      const read = await log.read(index, 1, index).catch((error: unknown) => {
        if (error instanceof DamageError && index < log.lastIndex) return null;
        throw error instanceof DamageError ? new Violation('damage', error.message) : error;
      });
      const isRight = (entries: Buffer[]): boolean => entries[index - 1]?.equals(read!.buffers[0]!) === true;
      const isKnown = read === null || [this.entries, ...this.earlier].some(isRight);
      demand(isKnown, 'damage', () => `${uid} has a wrong entry ${index}`);
    }
  }
}

async function readEntries(log: SegmentedLog): Promise<Buffer[]> {
  const entries: Buffer[] = [];
  while (entries.length < log.lastIndex) {
    for (const buffer of (await log.read(entries.length + 1, 1 << 20, log.lastIndex)).buffers) {
      for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) {
        entries.push(Buffer.from(buffer.subarray(at, at + batchSize(buffer, at))));
      }
    }
  }
  return entries;
}
