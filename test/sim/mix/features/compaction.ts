// A compacted log whose keys are set and deleted. A reader from the start, and a read of a key's last record, must
// find the latest write of each key that no rollback has undone.
import { walkBatches } from '../../../../src/client/batches.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { contentOf } from '../../../../src/wire/groups/groups.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import { From } from '../../../../src/wire/ops.ts';
import { readRetained, UNCOMPRESSED_ONLY } from '../../../../src/wire/session/keyed-logs.ts';
import type { Logs } from '../../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../../src/wire/streams/stream.ts';
import { demand } from '../../core/failure.ts';
import type { Feature, Mix } from '../mix.ts';
import type { Span, Timeline } from '../timeline.ts';

const LOG = 'customers';
const KEYS = Array.from({ length: 12 }, (_, number) => `customer-${number}`);
const RETAIN_MS = 2_000;

interface Write {
  readonly key: string;
  /** Null is a tombstone. */
  readonly value: string | null;
  readonly sentMs: number;
  /** Infinity if the outcome is unknown. The write may then be stored at any later time. */
  ackedMs: number;
}

export class Compaction implements Feature {
  readonly logs = [LOG];
  readonly replaceableLogs = [LOG];
  readonly #mix: Mix;
  readonly #timeline: Timeline;
  readonly #writes: Write[] = [];

  constructor(mix: Mix) {
    this.#mix = mix;
    this.#timeline = mix.timeline(LOG);
  }

  async setUp(): Promise<void> {
    const settings = { compact: true, retainMs: RETAIN_MS, compressions: UNCOMPRESSED_ONLY };
    await this.#mix.createLog(LOG);
    await this.#mix.retry((logs) => logs.alter({ log: LOG }, settings));
  }

  start(): void {
    const mix = this.#mix;
    mix.whileFaulty(1_500, () => this.#write(mix.prng.pick(KEYS), mix.prng.chance(0.25)));
    mix.whileFaulty(4_000, () => this.#checkTable());
    mix.whileFaulty(4_000, () => this.#checkKey(mix.prng.pick(KEYS)));
  }

  /** A last tombstone must cause a pass, whatever was restored or replaced before. */
  async finish(): Promise<void> {
    const mix = this.#mix;
    const state = async () => (await mix.retry((logs) => logs.confirmedState({ log: LOG }))).value;
    while (!(await this.#write(KEYS[0]!, false))) await mix.sleepUpTo(300);
    while (!(await this.#write(KEYS[1]!, true))) await mix.sleepUpTo(300);
    const { nextOffset } = await state();
    while ((await state()).logStart < nextOffset) await mix.stage.sleep(1_000);
    await this.#checkTable();
    for (const key of KEYS) await this.#checkKey(key);
  }

  /** Resolves with true if the write was acknowledged. */
  async #write(key: string, isTombstone: boolean): Promise<boolean> {
    const mix = this.#mix;
    const value = isTombstone ? null : `address-${this.#writes.length}`;
    const write = { key, value, sentMs: mix.nowMs, ackedMs: Infinity };
    this.#writes.push(write);
    const append = { batch: buildBatch([{ key, value }]), note: NO_NOTE, expectedOffset: NONE };
    const ack = await mix.call((logs) => logs.append({ log: LOG }, append));
    write.ackedMs = ack?.ackedMs ?? Infinity;
    return ack !== null;
  }

  async #checkTable(): Promise<void> {
    const read = await this.#mix.retry(readTable);
    for (const key of KEYS) this.#check(key, read.value.get(key) ?? null, read);
  }

  async #checkKey(key: string): Promise<void> {
    const read = await this.#mix.retry((logs) =>
      readRetained(logs, { log: LOG }, Buffer.from(key), { last: true }),
    );
    const [last] = read.value;
    this.#check(key, last === undefined ? null : (contentOf(last.record)!.value?.toString() ?? null), read);
  }

  #check(key: string, found: string | null, read: Span): void {
    const timeline = this.#timeline;
    if (!timeline.isKept(read)) return;
    const writes = this.#writes.filter((write) => write.key === key && timeline.mayBeKept(write.sentMs));
    const latest = writes.findLast((write) => write.ackedMs < read.sentMs && timeline.isKept(write));
    const possible = writes.filter(({ ackedMs }) => ackedMs >= (latest?.sentMs ?? 0));
    const values = [...possible.map(({ value }) => value), ...(latest === undefined ? [null] : [])];
    demand(
      values.includes(found),
      found === null ? 'value lost' : 'value revived',
      () => `${key} has the value ${found}, but must have one of ${JSON.stringify(values)}`,
    );
  }
}

async function readTable(logs: Logs): Promise<Map<string, string | null>> {
  const { logUid, logStart, nextOffset } = await logs.confirmedState({ log: LOG });
  const table = new Map<string, string | null>();
  for (let offset = logStart; offset < nextOffset;) {
    const start = { from: From.OFFSET, value: offset };
    // The local replica may lag behind the confirmed end, and simulated time passes only while the read waits.
    const { batches } = await logs.read({ log: LOG, logUid }, start, { maxBytes: 1 << 19, waitMs: 100 });
    for (const bytes of batches) {
      const walk = walkBatches(Buffer.from(bytes), 0, bytes.length, offset);
      for (const span of walk.spans) {
        for (const { key, value } of await span.records()) table.set(String(key), value?.toString() ?? null);
      }
      offset = walk.nextOffset;
    }
  }
  return table;
}
