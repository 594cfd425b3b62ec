// The model of a compacted log: every committed record, including the trimmed ones. It checks each batch and trim
// as it is committed, so a lost or revived value is found even if a later write hides it from all readers.
import type { LogRecord } from '../../../src/client/types.ts';
import type { KeyCondition } from '../../../src/wire/keys.ts';
import { demand } from '../core/failure.ts';

/** A record that a client has sent. Its id is in a header, because a tombstone has no value that could carry it. */
export interface Write {
  readonly id: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly clientTime: number;
  /** The conditions of its append. Only the first record of a conditional append has them. */
  conditions: readonly KeyCondition[];
  /** True if a retry may store it again once it has been trimmed. */
  isConditional: boolean;
  /** The record that stored it, or null. */
  stored: Stored | null;
}

export interface Stored {
  readonly offset: number;
  readonly write: Write;
  readonly isCopy: boolean;
  readonly clientTime: number;
  readonly appendTime: number;
  /** The simulated time at which the leader appended it. */
  readonly proposedMs: number;
}

export class Model {
  readonly writes: Write[] = [];
  /** By offset. */
  readonly records: Stored[] = [];
  readonly trims: { readonly end: number; readonly proposedMs: number }[] = [];
  /** The log's start and end when its first ordered pass began. */
  ordered: { readonly start: number; readonly since: number } | null = null;
  logStart = 0;
  tableStart = 0;
  copyCount = 0;
  /** No record may be trimmed before it has this age. */
  ageMsMin = 0;
  readonly #byKey = new Map<string, Stored[]>();

  get end(): number {
    return this.records.length;
  }

  recordsOf(key: string): readonly Stored[] {
    return this.#byKey.get(key) ?? [];
  }

  /** Returns the key's last record below `end`. */
  lastOf(key: string, end = this.end): Stored | undefined {
    return this.recordsOf(key).findLast(({ offset }) => offset < end);
  }

  /** Returns the last record of each key that has a value when the log ends at `end`. */
  tableAt(end = this.end): Stored[] {
    const latest = [...this.#byKey.keys()].flatMap((key) => this.lastOf(key, end) ?? []);
    return latest.filter(({ write }) => write.value !== null);
  }

  /** Returns the writes that a later tombstone has erased, and those of a deleted key that were never committed. */
  erasedWrites(): Write[] {
    return this.writes.filter(({ key, value, stored }) => {
      if (key === null || !value) return false;
      if (stored === null) return this.lastOf(key)?.write.value === null;
      return this.recordsOf(key).some(({ offset, write }) => offset > stored.offset && write.value === null);
    });
  }

  append(record: LogRecord, proposedMs: number): void {
    const { offset, clientTime, appendTime } = record;
    const write = this.writes[Number(String(record.headers[0]?.[1]))];
    demand(offset === this.end, 'I8', () => `offset ${offset} was committed after ${this.end - 1}`);
    demand(write !== undefined, 'content', () => `no client has sent the record at offset ${offset}`);
    const stored = { offset, write, isCopy: record.copy === true, clientTime, appendTime, proposedMs };
    requireContent(record, stored, 'the log');
    if (stored.isCopy) this.#checkCopy(stored);
    else this.#checkOriginal(stored);
    this.records.push(stored);
    if (stored.isCopy) this.copyCount++;
    else write.stored = stored;
    if (write.key !== null) this.#byKey.set(write.key, [...this.recordsOf(write.key), stored]);
  }

  trim(end: number, proposedMs: number): void {
    if (end <= this.logStart) return;
    const lost = this.tableAt().find(({ offset }) => offset < end);
    demand(!lost, 'value lost', () => `a trim to ${end} deleted ${describe(lost)}, its key's latest value`);
    const last = this.records[end - 1]!;
    const ageMs = proposedMs - last.proposedMs;
    demand(ageMs >= this.ageMsMin, 'retention', () => `${describe(last)} was trimmed after ${ageMs} ms`);
    this.logStart = end;
    this.trims.push({ end, proposedMs });
  }

  beginOrder(): void {
    this.ordered ??= { start: this.logStart, since: this.end };
  }

  moveTableStart(start: number): void {
    const skipped = this.tableAt().find(({ offset }) => offset < start);
    demand(!skipped, 'table start', () => `the table start ${start} skips ${describe(skipped)}`);
    demand(start >= this.tableStart, 'table start', () => `it fell from ${this.tableStart} to ${start}`);
    this.tableStart = start;
  }

  #checkCopy(copy: Stored): void {
    const { key, value } = copy.write;
    demand(key !== null && value !== null, 'copy', () => `${describe(copy)} should have expired`);
    const last = this.lastOf(key);
    demand(last?.write === copy.write, 'value revived', () => `${describe(copy)} follows ${describe(last)}`);
    const time = last.clientTime || last.appendTime;
    demand(copy.clientTime === time, 'copy', () => `${describe(copy)} has lost its time ${time}`);
  }

  #checkOriginal(record: Stored): void {
    const { stored, isConditional, conditions } = record.write;
    const isNew = stored === null || (isConditional && stored.offset < this.logStart);
    demand(isNew, 'copy mark', () => `${describe(record)} repeats offset ${stored!.offset} without a mark`);
    for (const condition of conditions) {
      const conflict = this.recordsOf(String(condition.key)).find((other) =>
        violates(other, condition, this.logStart),
      );
      demand(!conflict, 'condition', () => `${describe(record)} was stored despite ${describe(conflict)}`);
    }
  }
}

/** A condition ignores copies, except that the offset 0 requires a key without any retained record. */
export function violates({ offset, isCopy }: Stored, { since }: KeyCondition, logStart: number): boolean {
  return since === 0 ? offset >= logStart : offset >= since && !isCopy;
}

export function requireContent(
  { key, value }: Pick<LogRecord, 'key' | 'value'>,
  stored: Stored,
  where: string,
): void {
  const { write } = stored;
  const isSame = (key?.toString() ?? null) === write.key && (value?.toString() ?? null) === write.value;
  demand(isSame, 'content', () => `${where} has another key or value than ${describe(stored)}`);
}

export function describe(record: Stored | undefined): string {
  if (record === undefined) return 'no record';
  const { offset, isCopy, write } = record;
  const kind = isCopy ? 'copy' : write.value === null ? 'tombstone' : 'record';
  return `the ${kind} at offset ${offset} (write ${write.id}, key ${JSON.stringify(write.key?.slice(0, 12))})`;
}
