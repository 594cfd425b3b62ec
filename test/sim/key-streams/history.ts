// What the clients of one log were told about its streams, and the checks against the log's records. The checks do
// not decode the state of streams: each value begins with the key and the stream id that its writer intended.
import { Violation } from '../core/failure.ts';

export interface Read {
  readonly stream: string;
  /** 0 for a read from the start of the stream. */
  readonly from: number;
  readonly to: number;
  readonly values: readonly string[];
}

export const streamName = (key: string, id: number): string => `${key}#${id}`;

export class StreamHistory {
  readonly log: string;
  /** By offset, including the trimmed records. */
  readonly records: { key: string; value: string | null }[] = [];
  readonly reads: Read[] = [];
  /** The reads that were refused because the range from `from` to `to` was trimmed. */
  readonly gaps: (Omit<Read, 'values'> & { trimmedTo: number })[] = [];
  readonly acked = new Set<string>();
  /** For each value that was sent, the highest trim that was requested before its last attempt ended. */
  readonly trimmedAtRetry = new Map<string, number>();
  /** For each closed stream, the lowest end that a client was told. */
  readonly closedAt = new Map<string, number>();
  /** The keys that get at most one write, and are then read without renewing. */
  readonly linkedKeys = new Set<string>();
  /** The highest trim that was requested. */
  trimmedTo = 0;
  /** For each key, the highest end that any client has seen of each stream that may still exist. */
  readonly #ends = new Map<string, Map<number, number>>();
  /** For each stream that is known to be gone, the number of the observation that proved it. */
  readonly #goneAt = new Map<string, number>();
  #observations = 0;

  constructor(log: string) {
    this.log = log;
  }

  /** Call this before a linearizable request, and call the result with the stream that the response describes. */
  observe(key: string): (stream: { id: number; end: number; closed: boolean } | null) => void {
    const ends = this.#ends.get(key) ?? new Map<number, number>();
    this.#ends.set(key, ends);
    const [before, startedAt] = [new Map(ends), this.#observations];
    return (stream) => {
      for (const id of before.keys()) {
        if (id !== stream?.id && ends.delete(id)) this.#goneAt.set(streamName(key, id), ++this.#observations);
      }
      if (stream === null) return;
      const name = streamName(key, stream.id);
      const goneAt = this.#goneAt.get(name) ?? Infinity;
      this.check(goneAt > startedAt, 'deleted stream', `${name} exists after it was reported as gone`);
      this.check(
        stream.end >= (before.get(stream.id) ?? 0),
        'missed record',
        `the end of ${name} moved back`,
      );
      if (goneAt === Infinity) ends.set(stream.id, Math.max(stream.end, ends.get(stream.id) ?? 0));
      if (stream.closed) this.closedAt.set(name, Math.min(stream.end, this.closedAt.get(name) ?? Infinity));
    };
  }

  check(holds: boolean, rule: string, problem: string): void {
    if (!holds) throw new Violation(rule, `${this.log}: ${problem}`);
  }

  /** Call this once `records` is complete. */
  checkAll(): void {
    const offsets = this.#checkAppends();
    const between = (stream: string, from: number, to: number): number[] =>
      (offsets.get(stream) ?? []).filter((offset) => offset >= from && offset < to);
    for (const [stream, end] of this.closedAt) {
      this.check(between(stream, end, Infinity).length === 0, 'closed stream', `${stream} grew after ${end}`);
    }
    for (const { stream, from, to, values } of this.reads) {
      const stored = between(stream, from, to).map((offset) => this.records[offset]!.value);
      const problem = `a read of ${stream} from ${from} to ${to} returned [${values}] instead of [${stored}]`;
      this.check(String(values) === String(stored), 'missed record', problem);
    }
    for (const { stream, from, to, trimmedTo } of this.gaps) {
      const skipped = between(stream, from, to);
      const isTrimmed = skipped.length > 0 && skipped.at(-1)! < trimmedTo;
      this.check(isTrimmed, 'false gap', `${stream} from ${from} to ${to} was wrongly reported as trimmed`);
    }
    for (const key of this.linkedKeys) {
      const count = this.records.filter((record) => record.key === key).length;
      this.check(count <= 2, 'link writes', `${key} has ${count} records, more than its creation and expiry`);
    }
  }

  /** Returns the offsets of each stream's data. */
  #checkAppends(): Map<string, number[]> {
    const offsets = new Map<string, number[]>();
    const storedAt = new Map<string, number>();
    for (const [offset, { value }] of this.records.entries()) {
      if (value === null || !this.trimmedAtRetry.has(value)) continue;
      const isNew = (storedAt.get(value) ?? -1) < this.trimmedAtRetry.get(value)!;
      this.check(isNew, 'stored twice', `${value} is at ${storedAt.get(value)} and at ${offset}`);
      storedAt.set(value, offset);
      const stream = value.split(' ')[0]!;
      if (!offsets.has(stream)) offsets.set(stream, []);
      offsets.get(stream)!.push(offset);
    }
    for (const value of this.acked)
      this.check(storedAt.has(value), 'I7', `${value} was acknowledged and is lost`);
    return offsets;
  }
}
