// Waits for a standby's description, and reads what its promotion prints.
import { isDeepStrictEqual } from 'node:util';
import { Client } from '../../../src/client/client.ts';
import { invoke } from '../../../src/client/invoke.ts';
import { type DescribedReader, describedReader } from '../../../src/replica/modules/described-readers.ts';
import { Reader } from '../../../src/wire/bytes.ts';
import { ignoreError, ProtocolError } from '../../../src/wire/errors.ts';
import { DESCRIBE_READERS, ReaderKind } from '../../../src/wire/operations/mirror-readers.ts';
import { until } from '../../support/sidecar.ts';
import { mirrorFlags, Site } from './support.ts';

export interface Promotion {
  /** Each is `KIND NAME OFFSET`. */
  readonly created: string[];
  readonly leftBehind: string;
  readonly warnings: string;
}

/** Returns what the site would tell a mirror of its log, which includes the log's own description. */
export async function readersAt(site: Site, log: string): Promise<DescribedReader[]> {
  const request = {
    log,
    feed: 0,
    version: 0,
    limitsStamp: 0,
    scheduleStamp: 0,
    waitMs: 0,
    isLinearizable: true,
    withMirrorPositions: false,
  };
  const { changes } = await site.ask((client) => invoke(Client.contextOf(client), DESCRIBE_READERS, request));
  return changes.flatMap(({ row }) => (row.length === 0 ? [] : describedReader.read(new Reader(row))));
}

/** Waits until the log's readers are exactly these, with these offsets. A cron has the offset null. */
export async function untilReaders(
  site: Site,
  log: string,
  expected: Record<string, number | null>,
): Promise<void> {
  let found: unknown;
  await until(async () => {
    const readers = await readersAt(site, log).catch(ignoreError(ProtocolError, []));
    const named = readers.filter(({ kind }) => kind !== ReaderKind.SUMMARY);
    found = Object.fromEntries(
      named.map((reader) => [reader.name, 'offset' in reader ? reader.offset : null]),
    );
    return (
      readers.some((reader) => 'isComplete' in reader && reader.isComplete) &&
      isDeepStrictEqual(found, expected)
    );
  }).catch((cause: unknown) => {
    throw new Error(`the readers of ${log} are ${JSON.stringify(found)}`, { cause });
  });
}

export function startStandby(source: Site, log: string, ...options: string[]): Promise<Site> {
  return Site.start(mirrorFlags(source.address, log, ...options));
}

export async function promote({ user }: Site, log: string): Promise<Promotion> {
  const [result] = await user.json(`log promote ${log}`);
  const created = result!['created'] as { kind: string; name: string; offset?: number }[];
  return {
    created: created.map(({ kind, name, offset = '' }) => `${kind} ${name} ${offset}`.trim()),
    leftBehind: (result!['leftBehind'] as string[]).join('\n'),
    warnings: (result!['warnings'] as string[])
      .filter((text) => !text.includes('may lack records'))
      .join('\n'),
  };
}

/** Finishes up to `limit` jobs, and returns their values. */
export function work(site: Site, log: string, group: string, limit = 100): Promise<string[]> {
  return site.ask(async (client) => {
    const jobs = await client.claim(log, group, { limit });
    for (const { token } of jobs) await client.settle(log, group, { token, action: 'done' });
    return jobs.map(({ record }) => String(record.value));
  });
}

export async function positionsAt(site: Site, log: string): Promise<Record<string, number>> {
  const positions = await site.ask((client) => client.positions.list(log));
  return Object.fromEntries(positions.map(({ name, offset }) => [name, offset]));
}
