// The journal log of the test mode.
import { ErrorCode, ProtocolError } from '../../wire/errors.ts';
import type { LogRecord } from '../types.ts';
import type { TaskRecord } from './backend.ts';
import type { JournalPage, JournalRecord, JournalStore, StoredRecord } from './history.ts';

export class MemoryStore implements JournalStore {
  readonly #records = new Map<string, StoredRecord[]>();
  #nextOffset = 0;

  recordsOf(key: string): readonly StoredRecord[] {
    return this.#records.get(key) ?? [];
  }

  async read(key: string, from = 0, maxRecords = Infinity): Promise<JournalPage> {
    const records = this.recordsOf(key).filter(({ offset }) => offset >= from);
    const nextOffset = records[maxRecords]?.offset ?? this.#nextOffset;
    return { records: records.slice(0, maxRecords), nextOffset, logStart: 0 };
  }

  async readLast(key: string): Promise<StoredRecord | null> {
    return this.recordsOf(key).at(-1) ?? null;
  }

  async append(
    records: JournalRecord[],
    unchangedSince: Record<string, number>,
  ): Promise<{ nextOffset: number }> {
    for (const [key, since] of Object.entries(unchangedSince)) {
      if ((this.recordsOf(key).at(-1)?.offset ?? -1) >= since) throw new ProtocolError(ErrorCode.KEY_CHANGED);
    }
    for (const record of records) {
      if (!this.#records.has(record.key)) this.#records.set(record.key, []);
      this.#records.get(record.key)!.push({ ...asBytes(record), offset: this.#nextOffset++ });
    }
    return { nextOffset: this.#nextOffset };
  }

  async hasExpired(): Promise<boolean> {
    return false;
  }

  nowMs(): number {
    return 0;
  }
}

/** Returns the record as a server would deliver it. */
export function asBytes({
  key,
  value,
  headers = [],
}: TaskRecord | JournalRecord): Pick<LogRecord, 'key' | 'value' | 'headers'> {
  return {
    key: key === null ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: headers.map(([name, text]) => [name, Buffer.from(text)]),
  };
}
