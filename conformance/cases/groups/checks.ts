// Assertions about times, tokens and dead letters.
import type { Context } from '../../engine/context.ts';
import { BATCH_HEADER_SIZE, type ParsedRecord, parseRecords } from '../../wire/batch.ts';
import type { ClaimedEntry, Tlv } from '../../wire/layouts.ts';
import { readAll } from '../help.ts';
import { ACTION, type Worker } from '../worker.ts';

export const SHORT_LEASE = { lease_ms: 100 };
export const WEEK_MS = 604_800_000;
/** Allows for rounding, and for a server that reads its clock only periodically. */
export const CLOCK_TOLERANCE_MS = 60;
/** No case runs longer than this. */
const CASE_MS_MAX = 180_000;
export const CLAIM_NUMBER_AT = 20;
const CLIENT_TIME_AT = 5;

export function range(count: number, first = 0): number[] {
  return Array.from({ length: count }, (_, i) => first + i);
}

export function claimNumber({ token }: ClaimedEntry): bigint {
  return token.readBigUInt64BE(CLAIM_NUMBER_AT);
}

export function tlvValue(ext: readonly Tlv[], wanted: number): Buffer | null {
  return ext.find(({ type }) => type === wanted)?.value ?? null;
}

export function expectBetween(
  t: Context,
  actual: number | bigint,
  min: number,
  max: number,
  what: string,
): void {
  if (actual < min || actual > max) t.fail(what, `${Math.floor(min)} to ${Math.ceil(max)}`, String(actual));
}

/** `work` must include the request that starts the server's timer, so that a slow suite cannot fail the check. */
export async function takesAtLeast<T>(
  t: Context,
  minMs: number,
  what: string,
  work: () => Promise<T>,
): Promise<T> {
  const startMs = performance.now();
  const result = await work();
  const tookMs = Math.round(performance.now() - startMs);
  if (tookMs < minMs - CLOCK_TOLERANCE_MS) t.fail(what, `at least ${minMs} ms`, `${tookMs} ms`);
  return result;
}

/** Checks the length of a long lease or delay of the lowest open job, without waiting for its end. */
export async function expectTimer(
  t: Context,
  worker: Worker,
  ms: number,
  what: string,
  jitterMs = 0,
): Promise<void> {
  const job = (await worker.describe()).open[0] ?? t.fail('the open jobs', 'at least one', 'none');
  expectBetween(t, job.left_ms, ms - CASE_MS_MAX, ms + jitterMs + CLOCK_TOLERANCE_MS, `left_ms of ${what}`);
}

/** Settles the jobs with DEAD, and waits for their dead letters. */
export async function giveUp(worker: Worker, ...jobs: ClaimedEntry[]): Promise<void> {
  const { dead } = await worker.describe();
  await worker.settlesAll(jobs, ACTION.dead);
  await worker.reaches('dead', dead + BigInt(jobs.length));
}

/** Repeats RETRY_DEAD until no dead letters are left, and expects this total. */
export async function retriesAll(t: Context, { client, named }: Worker, wanted: number): Promise<void> {
  let total = 0;
  for (let requests = 0; requests < 20; requests++) {
    const { retried, skipped, left } = await client.ok('RETRY_DEAD', named);
    t.equal(skipped, 0, 'skipped of RETRY_DEAD');
    total += retried;
    if (left === 0n) return t.equal(total, wanted, 'retried of RETRY_DEAD');
  }
  t.fail('left of RETRY_DEAD', '0', 'above 0 after 20 requests');
}

export interface DeadLetter extends ParsedRecord {
  /** The headers up to `dead-record`. `headers` has the remaining ones. */
  readonly added: Readonly<Record<string, string>>;
  readonly time: bigint;
}

/** Reads a dead-letter log, and sorts its records by `dead-offset`. */
export async function readLetters(worker: Worker, log = worker.deadLog): Promise<DeadLetter[]> {
  const letters = (await readAll(worker.client, log)).flatMap((batch) => {
    let at = BATCH_HEADER_SIZE;
    return parseRecords(batch).map(({ key, headers, value }) => {
      const time = batch.bytes.readBigUInt64BE(at + CLIENT_TIME_AT);
      at += 4 + batch.bytes.readUInt32BE(at);
      const end = headers.findIndex(([name]) => name === 'dead-record') + 1;
      const added = Object.fromEntries(headers.slice(0, end).map(([name, text]) => [name, String(text)]));
      return { key, value, time, added, headers: headers.slice(end) };
    });
  });
  return letters.sort((a, b) => Number(a.added['dead-offset']) - Number(b.added['dead-offset']));
}

export async function expectLetters(
  t: Context,
  worker: Worker,
  offsets: readonly number[],
  log = worker.deadLog,
): Promise<void> {
  const found = (await readLetters(worker, log)).map(({ added }) => added['dead-offset']);
  t.equal(found, offsets.map(String), 'dead-offset of each dead letter');
}
