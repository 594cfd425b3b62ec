// An app that keeps a table in memory, for the tests of readTable.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Client, ReadTableOptions, TableEvent, TableReader } from '../../../src/client/client.ts';
import { temporaryFolder, until } from '../../support/sidecar.ts';

/** Long enough that no record expires during a test. */
export const HOUR_MS = 3_600_000;

/** Appends one batch. `a=1` sets a key, `a` is a tombstone, and `=1` has no key. */
export async function write(client: Client, log: string, ...texts: string[]): Promise<void> {
  const records = texts.map((text) => {
    const [key, value = null] = text.split('=');
    return { key: key || null, value };
  });
  await client.produce(log, records);
}

/** The server chooses the table start, and may move it again at any time. After `writeHistory` it is above this offset. */
export const TABLE_START_MIN = 1_000;

/** Updates the key `hot` until its value is `latest`, and waits until the server has moved the table start. */
export async function writeHistory(client: Client, log: string): Promise<void> {
  const updates: string[] = Array(1_000).fill('hot=old');
  for (let batch = 0; batch < 66; batch++) await write(client, log, ...updates);
  await write(client, log, 'hot=latest');
  await until(async () => (await client.logs.compaction(log)).tableStart! > TABLE_START_MIN, 90_000);
}

/** The flags of a server whose clients may only consume. */
export function consumeOnly(): string[] {
  const policy = join(temporaryFolder(), 'policy.csv');
  writeFileSync(policy, 'p, local, *, consume\n');
  return ['--policy', policy];
}

/** Uses the notation of `write`. A copy has an asterisk. */
export function textOf(event: TableEvent): string {
  if (event.type !== 'record') return event.type;
  const { key, value, copy } = event.record;
  return `${key}${value === null ? '' : `=${value}`}${copy ? '*' : ''}`;
}

export class Cache {
  readonly table = new Map<string, string>();
  readonly reader: TableReader;
  checkpoint = '';
  readonly #events: AsyncIterator<TableEvent, undefined>;

  constructor(client: Client, log: string, options?: ReadTableOptions) {
    this.reader = client.readTable(log, options);
    this.#events = this.reader[Symbol.asyncIterator]();
  }

  /** Applies one event, and returns its text, `done` or the error's code. */
  async next(): Promise<string> {
    try {
      const { done, value: event } = await this.#events.next();
      if (done) return 'done';
      this.#apply(event);
      return textOf(event);
    } catch (error) {
      return (error as { code: string }).code;
    }
  }

  /** Returns the events up to `last`, or up to the end of the iteration. */
  async until(last = 'caughtUp'): Promise<string> {
    const texts: string[] = [];
    while (texts.at(-1) !== last && texts.at(-1) !== 'done') texts.push(await this.next());
    return texts.join(' ');
  }

  #apply(event: TableEvent): void {
    this.checkpoint = event.checkpoint;
    if (event.type === 'reset') this.table.clear();
    if (event.type !== 'record') return;
    const { key, value } = event.record;
    if (value === null) this.table.delete(String(key));
    else this.table.set(String(key), String(value));
  }
}
