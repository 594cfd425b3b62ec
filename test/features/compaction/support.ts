// One simulated node with a compacted log, driven through the typed service.
import type { CompactionLimits } from '../../../src/features/compaction/limits.ts';
import { type Compaction, compactionOf } from '../../../src/replica/modules/compaction/compaction.ts';
import { recordEnd, unpack } from '../../../src/replica/records/unpack.ts';
import { baseOffset, batchSize, buildBatch, isCopy } from '../../../src/wire/batch.ts';
import { ProtocolError } from '../../../src/wire/errors.ts';
import { DESCRIBE_COMPACTION } from '../../../src/wire/operations/compaction.ts';
import { From } from '../../../src/wire/ops.ts';
import { RecordReader } from '../../../src/wire/record.ts';
import type { Logs } from '../../../src/wire/session/logs.ts';
import type { World, WorldOptions } from '../../replica/support.ts';
import { KeyedNode, LOG } from '../key-index/support.ts';

export const RETAIN_MS = 40_000;
/** Retention notices an expired record within an eighth of its time, and at one of its checks. */
export const EXPIRY_MS = RETAIN_MS + 15_000;

export interface ReadRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly clientTime: number;
  readonly isCopy: boolean;
}

function recordOf(text: string) {
  const [key, value = null] = text.split('=');
  return { key: key || null, value };
}

export class CompactedNode {
  readonly keyed: KeyedNode;
  readonly #limits: Partial<CompactionLimits>;

  private constructor(keyed: KeyedNode, limits: Partial<CompactionLimits>) {
    this.keyed = keyed;
    this.#limits = limits;
    keyed.world.features.compaction.limits = limits;
  }

  /** The log has a key index, and is not yet compacted. */
  static async startPlain(limits: Partial<CompactionLimits> = {}, options: WorldOptions = {}) {
    return new CompactedNode(await KeyedNode.start({ tableRowsMax: 256 }, options), limits);
  }

  static async start(limits: Partial<CompactionLimits> = {}, options: WorldOptions = {}) {
    const node = await CompactedNode.startPlain(limits, options);
    await node.enable();
    await node.pass(1_000);
    return node;
  }

  get world(): World {
    return this.keyed.world;
  }

  get state(): Compaction {
    return compactionOf(this.keyed.replica().state.modules)!;
  }

  async continueIn(next: Promise<World>): Promise<void> {
    await this.keyed.continueIn(next);
    this.world.features.compaction.limits = this.#limits;
  }

  enable(): Promise<void> {
    return this.keyed.use((logs) => logs.alter({ log: LOG }, { compact: true, retainMs: RETAIN_MS }));
  }

  /** Lets time pass in steps of one second. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 1_000) await this.world.advance(1_000);
  }

  /** Appends one batch. `a=1` sets a key, `a` is a tombstone, and `=1` has no key. */
  write(...records: string[]): Promise<void> {
    return this.keyed.produce([records.map(recordOf)]);
  }

  /** Like `write`, but as a mirror or a due scheduled record would append it, so a record may lack its key. */
  async copy(...records: string[]): Promise<void> {
    const batch = buildBatch(records.map(recordOf));
    const replica = this.keyed.replica();
    replica.appendRecords(batch, 0, batch.length, replica.nextAppendTime);
    await this.world.settle();
  }

  describe() {
    return this.keyed.use((logs) => logs.invoke(DESCRIBE_COMPACTION, { log: LOG }));
  }

  /** Returns `ok`, or the error's code and message. */
  attempt(work: (logs: Logs) => Promise<unknown>): Promise<string> {
    return this.keyed.use(work).then(
      () => 'ok',
      (error: unknown) => {
        if (!(error instanceof ProtocolError)) throw error;
        return `${error.code}: ${error.message}`;
      },
    );
  }

  records(from = 0): Promise<ReadRecord[]> {
    return this.keyed.use(async (logs) => {
      const found: ReadRecord[] = [];
      const { logStart, nextOffset } = await logs.confirmedState({ log: LOG });
      const first = Math.max(logStart, from);
      while (first + found.length < nextOffset) {
        const start = { from: From.OFFSET, value: first + found.length };
        const { batches } = await logs.read({ log: LOG }, start, { maxBytes: 1 << 20, waitMs: 0 });
        for (const run of batches) for (const record of recordsIn(run)) found.push(record);
      }
      return found;
    });
  }

  /** The retained records in the notation of `write`. A copy has an asterisk. */
  async contents(): Promise<string> {
    const texts = (await this.records()).map(
      ({ key, value, isCopy }) => `${key ?? ''}${value === null ? '' : `=${value}`}${isCopy ? '*' : ''}`,
    );
    return texts.join(' ');
  }

  /** What a reader from this offset ends with. */
  async table(from = 0): Promise<Map<string, string>> {
    const table = new Map<string, string>();
    for (const { key, value } of await this.records(from)) {
      if (key !== null && value === null) table.delete(key);
      else if (key !== null) table.set(key, value!);
    }
    return table;
  }

  /** Whether any file of the log contains this text. */
  async isOnDisk(text: string): Promise<boolean> {
    const { disk } = this.world;
    const { directory } = this.keyed.replica().log;
    const names = (await disk.list(directory)).filter((name) => name !== 'keys');
    return names.some((name) => Buffer.from(disk.contents(`${directory}/${name}`)).includes(text));
  }

  events(name: string): Record<string, unknown>[] {
    return this.world.events.filter(({ event }) => event === name).map(({ fields }) => fields);
  }
}

function* recordsIn(run: Buffer): Generator<ReadRecord> {
  for (let at = 0; at < run.length; at += batchSize(run, at)) {
    const records = unpack(run, at);
    let offset = baseOffset(run, at);
    for (let start = 0; start < records.length; start = recordEnd(records, start), offset++) {
      const reader = new RecordReader().reset(records, start, records.length);
      reader.next();
      const [key, value] = [reader.key()?.toString() ?? null, reader.value()?.toString() ?? null];
      yield { offset, key, value, clientTime: reader.clientTime, isCopy: isCopy(run, at) };
    }
  }
}
