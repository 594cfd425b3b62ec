// A log that the model writes and clients read. It remembers what a reader must receive.
import type { Prng } from '../../engine/prng.ts';
import type { MockLog } from '../../mock/store.ts';
import { buildBatch } from '../../wire/batch.ts';
import { History } from '../server/history.ts';
import type { Content, StoredRecord } from './records.ts';
import { FIRST_OFFSETS, randomContent } from './records.ts';
import type { SeededRun } from './run.ts';

export interface BatchOptions {
  readonly count?: number;
  readonly isCorrupt?: boolean;
  readonly paddingSize?: number;
}

export class ModelLog {
  readonly name: string;
  readonly firstOffset: number;
  readonly history = new History();
  /** The readable records, including trimmed ones. A rollback or a replacement assigns a new array. */
  records: StoredRecord[] = [];
  readonly #run: SeededRun;
  readonly #random: Prng;
  #written = 0;

  constructor(run: SeededRun, name: string, canRollBack: boolean) {
    this.#run = run;
    this.#random = run.fork(`log ${name}`);
    this.name = name;
    this.firstOffset = this.#random.pick(FIRST_OFFSETS);
    this.history.canRollBack = canRollBack;
    this.history.pageBatchesMax = this.#random.pick([1, 1, 2, 3, Infinity]);
    run.server.histories.set(name, this.history);
    this.stored.start = this.stored.end = BigInt(this.firstOffset);
  }

  get stored(): MockLog {
    return this.#run.server.store.log(this.name);
  }

  get end(): number {
    return Number(this.stored.end);
  }

  /** Appends one batch, which may be compressed. */
  append({ count = this.#random.between(1, 4), isCorrupt = false, paddingSize }: BatchOptions = {}): void {
    const { stored, end } = this;
    const contents = Array.from({ length: count }, () => this.#nextContent(paddingSize));
    const records = contents.map(({ value, key, headers }) => {
      return { value, key: key ?? undefined, headers: headers.length > 0 ? headers : undefined };
    });
    const batch = buildBatch({ records, compression: this.#random.below(3) === 0 && !paddingSize ? 1 : 0 });
    this.#run.note(`${this.name} gets ${count} records at ${end}${isCorrupt ? ', in a corrupt batch' : ''}`);
    if (!isCorrupt) this.records.push(...contents.map((content, i) => ({ offset: end + i, ...content })));
    // Waiting reads must not see the batch before it is corrupted.
    const watchers = [...stored.watchers];
    stored.watchers.clear();
    stored.produce(batch, BigInt(Date.now()));
    const { bytes } = stored.batches.at(-1)!;
    if (isCorrupt) bytes[bytes.length - 1]! ^= 1;
    for (const watcher of watchers) stored.watchers.add(watcher);
    for (const watcher of watchers) watcher();
  }

  beginTerm(): void {
    this.#run.note(`${this.name} begins a new term at ${this.end}`);
    this.history.beginTerm(this.stored.end);
  }

  /** The leader crashes, and the log loses the records from `offset` on, which must be the start of a batch. */
  rollBack(offset: number): void {
    const { stored } = this;
    this.#run.cut();
    this.#run.note(`${this.name} rolls back from ${this.end} to ${offset}`);
    stored.end = BigInt(offset);
    stored.batches.length = stored.batches.filter(({ base }) => base < stored.end).length;
    for (const [name, position] of stored.positions)
      if (position > stored.end) stored.positions.set(name, stored.end);
    this.records = this.records.filter((record) => record.offset < offset);
    this.beginTerm();
  }

  /** The log is restored from a backup, so it has a new log_uid and reuses its offsets. */
  replace(): void {
    this.#run.cut();
    this.#run.note(`${this.name} is replaced`);
    this.#run.server.store.logs.delete(this.name);
    this.stored.start = this.stored.end = BigInt(this.firstOffset);
    this.records = [];
  }

  /** Retention deletes all records, and some new ones that no reader has seen. */
  trimAhead(): void {
    this.stored.start = this.stored.end + 2n;
    this.#run.note(`${this.name} is trimmed to ${this.stored.start}`);
    this.append({ count: 2 });
  }

  #nextContent(paddingSize: number | undefined): Content {
    return randomContent(this.#random, `${this.name}-${++this.#written}`, paddingSize);
  }
}
