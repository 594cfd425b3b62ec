// An application that stores and erases customers, and the checks of what it was promised.
import { buildBatch } from '../../../../src/wire/batch.ts';
import { ErrorCode, hasCode } from '../../../../src/wire/errors.ts';
import { contentOf } from '../../../../src/wire/groups/groups.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { DESCRIBE_COMPACTION } from '../../../../src/wire/operations/compaction.ts';
import { readRetained, UNCOMPRESSED_ONLY } from '../../../../src/wire/session/keyed-logs.ts';
import { DEFAULT_SETTINGS } from '../../../../src/wire/session/logs.ts';
import { BUDGET_BYTES_MIN, NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { schedulesOf } from '../../../features/schedules/calls.ts';
import { demand } from '../../core/failure.ts';
import { type Deployment, RETAIN_SECONDS } from './deployments.ts';

const TABLE = { log: 'customers' };
const YEAR_MS = 365 * 86_400_000;
const SECRET_PATTERN = /<secret of (c\d+)>/g;
/** Twice the retention time, and a pass. */
export const DEADLINE_SECONDS = 2 * RETAIN_SECONDS + 60;

export class Customers {
  /** The keys that have a value. */
  readonly present: string[] = [];
  readonly #site: Deployment;
  /** When each key's tombstone was acknowledged. */
  readonly #erasedAt = new Map<string, number>();
  /** The offset of each append, and the time before it was sent. */
  readonly #appends: { readonly offset: number; readonly sentAt: number }[] = [];
  #count = 0;

  constructor(site: Deployment) {
    this.#site = site;
  }

  async createLog(): Promise<void> {
    const site = this.#site;
    await site.finish(site.logs.create(TABLE.log, { ...DEFAULT_SETTINGS, compressions: UNCOMPRESSED_ONLY }));
    await site.finish(site.logs.alter(TABLE, { compact: true, retainMs: RETAIN_SECONDS * 1_000 }));
  }

  async add(size = 0): Promise<void> {
    const key = `c${this.#count++}`;
    await this.#append(key, secretOf(key).padEnd(size, '.'));
    this.present.push(key);
  }

  /** Adds a customer through the schedule log, in which a much larger record stays pending. */
  async addWithDelay(): Promise<void> {
    const site = this.#site;
    const key = `c${this.#count++}`;
    const schedule = (record, afterMs) =>
      site.finish(schedulesOf(site.logs).add(TABLE, { batch: buildBatch([record]), due: { afterMs } }));
    await schedule({ key: 'next year', value: '.'.repeat(5_000) }, YEAR_MS);
    await schedule({ key, value: secretOf(key) }, 1_000);
    await site.pass(3);
    this.present.push(key);
  }

  /** Adds customers until the log's budget refuses one. */
  async fill(): Promise<void> {
    const site = this.#site;
    await site.finish(site.logs.alter(TABLE, { budgetBytes: BUDGET_BYTES_MIN }));
    try {
      for (;;) await this.add(50_000);
    } catch (error) {
      if (!hasCode(error, ErrorCode.STORAGE_FULL)) throw error;
    }
  }

  async erase(at: number): Promise<void> {
    const [key] = this.present.splice(at, 1);
    await this.#append(key!, null);
    this.#erasedAt.set(key!, this.#site.nowSeconds);
  }

  /** Returns a place that has a value whose tombstone has at least the age for that kind of place, or null. */
  findErased(fileSeconds: number, objectSeconds: number): string | null {
    const site = this.#site;
    for (const [place, bytes] of site.contents()) {
      for (const [, key] of bytes.toString('latin1').matchAll(SECRET_PATTERN)) {
        const erasedFor = site.nowSeconds - (this.#erasedAt.get(key!) ?? Infinity);
        if (erasedFor >= (place.startsWith('bucket:') ? objectSeconds : fileSeconds))
          return `${place} has ${key}, ${Math.round(erasedFor)} s after its tombstone`;
      }
    }
    return null;
  }

  async overdueNodes(): Promise<readonly string[]> {
    return (await this.#site.finish(this.#site.logs.invoke(DESCRIBE_COMPACTION, TABLE))).overdueNodes;
  }

  async requireNothingTrimmedEarly(): Promise<void> {
    const site = this.#site;
    const { logStart } = await site.finish(site.logs.confirmedState(TABLE));
    const newest = this.#appends.findLast(({ offset }) => offset < logStart);
    const age = site.nowSeconds - (newest?.sentAt ?? -Infinity);
    demand(age >= RETAIN_SECONDS, 'retention', () => `offset ${newest!.offset} was trimmed after ${age} s`);
  }

  async requireValues(): Promise<void> {
    const site = this.#site;
    for (const key of this.present) {
      const [last] = await site.finish(readRetained(site.logs, TABLE, Buffer.from(key), { last: true }));
      const value = last === undefined ? '' : String(contentOf(last.record)!.value);
      demand(value.startsWith(secretOf(key)), 'value lost', () => `${key} has lost its value`);
    }
  }

  async #append(key: string, value: string | null): Promise<void> {
    const site = this.#site;
    const sentAt = site.nowSeconds;
    const request = { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE };
    const { nextOffset } = await site.finish(site.logs.append(TABLE, request));
    this.#appends.push({ offset: nextOffset - 1, sentAt });
  }
}

function secretOf(key: string): string {
  return `<secret of ${key}>`;
}
