// Damages the files of a stopped server, and reads the logs that a server has set aside.
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import * as assert from 'uvu/assert';
import type { Client } from '../../src/client/client.ts';
import { MARK_POSITIONS, MARK_SLOT_SIZE, SEGMENT_HEAD_SIZE } from '../../src/segment/head.ts';
import { BATCH_HEADER_SIZE } from '../../src/wire/limits.ts';
import { withClient } from './clients.ts';
import { run, serve, temporaryFolder, until } from './sidecar.ts';

export function folderOf(dataDir: string, log: string): string {
  const folders = readdirSync(join(dataDir, 'logs')).map((uid) => join(dataDir, 'logs', uid));
  return folders.find((folder) => readFileSync(join(folder, 'log.json'), 'utf8').includes(`"${log}"`))!;
}

/** Oldest first. */
export function segmentsOf(dataDir: string, log: string): string[] {
  const folder = folderOf(dataDir, log);
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return names.flatMap((name) => (name.endsWith('.seg') ? join(folder, name) : [])).sort();
}

export function zeroHead(segment: string): void {
  writeFileSync(segment, readFileSync(segment).fill(0, 0, SEGMENT_HEAD_SIZE));
}

/** Makes the end of the log unknown. */
export function loseEnd(dataDir: string, log: string): void {
  zeroHead(segmentsOf(dataDir, log).at(-1)!);
}

/** Makes the end of the log unknown, but leaves the rest of the head intact. */
export function loseMark(dataDir: string, log: string): void {
  const segment = segmentsOf(dataDir, log).at(-1)!;
  const bytes = readFileSync(segment);
  for (const position of MARK_POSITIONS) bytes.fill(0, position, position + MARK_SLOT_SIZE);
  writeFileSync(segment, bytes);
}

/** Flips a bit in the batch whose only record begins with `text`. */
export function damageBatch(dataDir: string, log: string, text: string, part: 'header' | 'body'): void {
  const segment = segmentsOf(dataDir, log).find((path) => readFileSync(path).includes(text))!;
  const bytes = readFileSync(segment);
  bytes[bytes.indexOf(text) - (part === 'header' ? BATCH_HEADER_SIZE / 2 : 0)]! ^= 4;
  writeFileSync(segment, bytes);
}

/** Reads from an offset to the end of the log. */
export async function valuesOf(client: Client, log: string, from = 0): Promise<string[]> {
  const { committedEnd } = await client.logs.describe(log);
  const values: string[] = [];
  while (from + values.length < committedEnd) {
    const { records } = await client.fetch(log, { from: { offset: from + values.length } });
    values.push(...records.map(({ value }) => String(value)));
  }
  return values;
}

/** The log's folder is moved there last. */
function folderSetAside(dataDir: string, log: string): string | undefined {
  const namesIn = (path: string): string[] => (existsSync(path) ? readdirSync(path) : []);
  const logIn = (folder: string): string =>
    JSON.parse(readFileSync(join(folder, 'set-aside.json'), 'utf8')).log;
  return namesIn(join(dataDir, 'set-aside'))
    .map((name) => join(dataDir, 'set-aside', name))
    .find((folder) => namesIn(join(folder, 'logs')).length > 0 && logIn(folder) === log);
}

/** Restores a log from `set-aside/` as the manual describes, and returns its records. */
export async function valuesSetAside(dataDir: string, log: string): Promise<string[]> {
  // The new replica does not wait until the old one is moved.
  const folder = await until(() => folderSetAside(dataDir, log));
  const rescued = join(temporaryFolder(), 'rescued');
  const { code, stderr } = await run(['restore', folder, '--data-dir', rescued, '--accept-loss']);
  assert.is(code, 0, stderr);
  const server = await serve({ dataDir: rescued });
  const values = await withClient({ address: server.address }, (client) => valuesOf(client, log));
  await server.end();
  return values;
}
