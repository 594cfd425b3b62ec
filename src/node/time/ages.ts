// How old the records of each log are, for retention, how long deleted logs have been in the trash, and for how long a log
// that ends by itself was not used. `Ages` notes
// now and then up to which offset a log has records; `TimeFile` keeps that, and the state of the clock, over restarts.
//
// Ages do not rest on the append_time of records. That may come from a wrong clock, here or on another node, and it can
// never go down again. It is used only when a log gets a new limit, for the records written before.
//
// Invariant: records below a noted offset existed at the noted time, so they are at least that old. Times are
// `passedMs` of the node's clock.
import { DiskError, isShortage, readWholeFile, replaceFile } from '../../index/disk.ts';
import type { Disk } from '../../index/disk.ts';
import type { LogEvent } from '../../replica/context.ts';
import type { RecordAge } from '../../replica/modules/record-ages.ts';
import { messageOf } from '../../segment/damage.ts';
import { crc32 } from '../../wire/checksum.ts';
import type { StreamProperties } from '../../wire/streams/stream.ts';
import type { StoredScrub } from '../disk/scrub.ts';
import type { StoredTime } from './clock.ts';
import { IdleStores } from './idle-stores.ts';

/** Between two marks of a log lies at most this part (1/8) of its retention. Records may be kept that much too long. */
const MARKS_PER_RETENTION = 8;

interface Mark {
  readonly offset: number;
  readonly atMs: number;
}

export type ExpiryRule = Pick<StreamProperties, 'ttlSeconds' | 'expiresAtMs'>;

/** What is kept over a restart: by log_uid, offsets and times in turn; and when logs were deleted or last used. */
export interface StoredAges {
  readonly logs: Readonly<Record<string, readonly number[]>>;
  readonly deleted: Readonly<Record<string, number>>;
  readonly used?: Readonly<Record<string, number>>;
  readonly expiries?: Readonly<Record<string, ExpiryRule>>;
}

export class Ages {
  readonly #logs = new Map<string, Mark[]>();
  readonly #deleted = new Map<string, number>();
  readonly #used = new Map<string, number>();
  /** The logs that can stay closed until they expire. A rule only decides when its log is opened. */
  readonly #expiries: Map<string, ExpiryRule>;
  /** Logs with a new limit. */
  readonly #limited = new Set<string>();

  constructor(stored: StoredAges = { logs: {}, deleted: {} }) {
    for (const [uid, numbers] of Object.entries(stored.logs)) {
      const marks: Mark[] = [];
      for (let i = 0; i + 1 < numbers.length; i += 2) marks.push({ offset: numbers[i]!, atMs: numbers[i + 1]! });
      this.#logs.set(uid, marks);
    }
    for (const [uid, atMs] of Object.entries(stored.deleted)) this.#deleted.set(uid, atMs);
    for (const [uid, atMs] of Object.entries(stored.used ?? {})) this.#used.set(uid, atMs);
    this.#expiries = new Map(Object.entries(stored.expiries ?? {}));
  }

  /** Whether anything was noted of a log, even that it is empty. */
  knows(uid: string): boolean {
    return this.#logs.has(uid);
  }

  /** The ages of a log's records at `nowMs`, oldest first. */
  agesOf(uid: string, nowMs: number): RecordAge[] {
    const marks = this.#logs.get(uid) ?? [];
    return marks.map(({ offset, atMs }) => ({ end: offset, ageMs: Math.max(0, Math.floor(nowMs - atMs)) }));
  }

  /** Adds ages that were measured elsewhere. Of two ages of a record, the higher one counts. */
  merge(uid: string, start: number, ages: readonly RecordAge[], nowMs: number, retainMs: number): void {
    const added = ages.map(({ end, ageMs }) => ({ offset: end, atMs: nowMs - ageMs }));
    const marks = [...(this.#logs.get(uid) ?? []), ...added].sort((a, b) => a.offset - b.offset);
    this.#logs.delete(uid);
    for (const { offset, atMs } of marks) this.note(uid, start, offset, atMs, retainMs);
  }

  /** True once after a log got a new limit: its records are then noted by append_time. */
  takeNewLimit(uid: string): boolean {
    return this.#limited.delete(uid);
  }

  /** Notes that a log has records from `start` up to `end` now. `atMs`: the latest time that it can be now. */
  note(uid: string, start: number, end: number, atMs: number, retainMs: number): void {
    const marks = this.#logs.get(uid) ?? [];
    this.#logs.set(uid, marks);
    // Later marks were noted while the clock was ahead. Their records exist, so they are as old as now.
    while (marks.length > 0 && marks[marks.length - 1]!.atMs > atMs) marks.pop();
    while (marks.length > 0 && (marks[0]!.offset <= start || (marks.length > 1 && atMs - marks[1]!.atMs >= retainMs))) marks.shift();
    const last = marks[marks.length - 1];
    if (end <= (last?.offset ?? start)) return;
    // The last mark moves along with the log while it stays near the one before.
    const before = marks[marks.length - 2];
    if (before !== undefined && atMs - before.atMs < retainMs / MARKS_PER_RETENTION) marks.pop();
    marks.push({ offset: end, atMs });
  }

  /** Records below this offset are surely older than `retainMs`; 0 = none are. */
  expired(uid: string, nowMs: number, retainMs: number): number {
    let offset = 0;
    for (const mark of this.#logs.get(uid) ?? []) if (nowMs - mark.atMs >= retainMs) offset = mark.offset;
    return offset;
  }

  /** A log ends at `end`. A power cut may have taken later records, whose offsets will be used again. */
  cut(uid: string, end: number): void {
    const marks = this.#logs.get(uid);
    if (marks === undefined || marks.length === 0 || marks[marks.length - 1]!.offset <= end) return;
    const left = marks.filter(({ offset }) => offset <= end);
    const beyond = marks[left.length]!;
    if ((left[left.length - 1]?.offset ?? 0) < end) left.push({ offset: end, atMs: beyond.atMs });
    this.#logs.set(uid, left);
  }

  /**
   * A limit has changed. A shorter one needs closer marks, so the old ones are dropped, and append_time is used
   * instead.
   */
  limitChanged(uid: string, beforeMs: number, retainMs: number): void {
    if (beforeMs !== 0 && retainMs >= beforeMs) return;
    this.#logs.delete(uid);
    this.#limited.add(uid);
  }

  /** A log was moved to the trash. */
  noteDeletion(uid: string, atMs: number): void {
    this.#deleted.set(uid, atMs);
  }

  /** When a log was deleted; undefined when that was not noted. */
  deletedAt(uid: string): number | undefined {
    return this.#deleted.get(uid);
  }

  /** A log that ends by itself was used. */
  noteUse(uid: string, atMs: number): void {
    this.#used.set(uid, atMs);
  }

  /** When it was used last; undefined for a log that does not end by itself, or that was never open. */
  usedAt(uid: string): number | undefined {
    return this.#used.get(uid);
  }

  /** Lets a log stay closed after a restart until it expires. Null withdraws that. */
  noteExpiry(uid: string, rule: ExpiryRule | null): void {
    if (rule === null) this.#expiries.delete(uid);
    else this.#expiries.set(uid, { ttlSeconds: rule.ttlSeconds, expiresAtMs: rule.expiresAtMs });
  }

  expiryOf(uid: string): ExpiryRule | null {
    return this.#expiries.get(uid) ?? null;
  }

  /** Records that a log has background work, so that it is opened after a restart. */
  noteWork(uid: string, atMs: number): void {
    this.#expiries.delete(uid);
    if (!this.#used.has(uid)) this.#used.set(uid, atMs);
  }

  /** Whether a log must be opened once after a restart, even if no client uses it. */
  mayHaveWork(uid: string): boolean {
    return this.#used.has(uid) && !this.#expiries.has(uid);
  }

  /** A deleted log was restored as log `to`, or with null was removed for ever. */
  leftTrash(uid: string, to: string | null): void {
    this.#deleted.delete(uid);
    this.#limited.delete(uid);
    this.#used.delete(uid);
    this.#expiries.delete(uid);
    const marks = this.#logs.get(uid);
    this.#logs.delete(uid);
    if (to !== null && marks !== undefined) this.#logs.set(to, marks);
  }

  /** Moves marks that lie in the future to now. They were noted while the clock was ahead, and their records exist. */
  settle(nowMs: number): void {
    for (const [uid, marks] of this.#logs) {
      const last = marks[marks.length - 1];
      if (last !== undefined && last.atMs > nowMs) this.#logs.set(uid, marks.map(({ offset, atMs }) => ({ offset, atMs: Math.min(atMs, nowMs) })));
    }
    for (const times of [this.#deleted, this.#used]) for (const [uid, atMs] of times) if (atMs > nowMs) times.set(uid, nowMs);
  }

  /** Marks from `sinceMs` on may be as young as `nowMs`, and count as such. */
  renew(sinceMs: number, nowMs: number): void {
    this.#renote(sinceMs, () => nowMs);
  }

  /** Makes marks from `sinceMs` on younger by `stepMs`. */
  shift(sinceMs: number, stepMs: number): void {
    this.#renote(sinceMs, (atMs) => atMs + stepMs);
  }

  #renote(sinceMs: number, change: (atMs: number) => number): void {
    for (const marks of this.#logs.values()) {
      for (let i = marks.length - 1; i >= 0 && marks[i]!.atMs >= sinceMs; i--) marks[i] = { offset: marks[i]!.offset, atMs: change(marks[i]!.atMs) };
    }
    for (const times of [this.#deleted, this.#used]) for (const [uid, atMs] of times) if (atMs >= sinceMs) times.set(uid, change(atMs));
  }

  /** Drops what belongs to none of these logs. */
  keepOnly(uids: ReadonlySet<string>): void {
    for (const map of [this.#logs, this.#deleted, this.#used, this.#expiries]) for (const uid of map.keys()) if (!uids.has(uid)) map.delete(uid);
  }

  store(): StoredAges {
    const logs: Record<string, number[]> = {};
    for (const [uid, marks] of this.#logs) logs[uid] = marks.flatMap(({ offset, atMs }) => [offset, Math.ceil(atMs)]);
    const times = { logs, deleted: storedTimes(this.#deleted), used: storedTimes(this.#used) };
    return this.#expiries.size === 0 ? times : { ...times, expiries: Object.fromEntries(this.#expiries) };
  }
}

function storedTimes(times: ReadonlyMap<string, number>): Record<string, number> {
  return Object.fromEntries([...times].map(([uid, atMs]) => [uid, Math.ceil(atMs)]));
}

/** Written within 15 s of a change, less often while idle, and at the end. Without it no record is lost: ages then count from the next start. */
const PATH = 'time.json';
const FORMAT = 1;
/** A few hundred bytes for each log with an age limit. */
const FILE_BYTES_MAX = 64 * 1024 * 1024;
/** Shorter than a clock step that a start accepts, so that after the crash of a busy node the clock is still believed. */
const STORE_EVERY_MS = 15_000;

export interface TimeKept {
  readonly clock: StoredTime;
  readonly ages: StoredAges;
  /** Releases up to 0.8 neither write nor read it. */
  readonly scrub?: StoredScrub | undefined;
}

/** Stores what `take` returns, one write at a time. */
export class TimeFile {
  readonly #disk: Disk;
  readonly #take: () => TimeKept;
  readonly #logEvent: LogEvent;
  readonly #idleStores = new IdleStores();
  #storing: Promise<void> | null = null;
  #atMs = -Infinity;
  #failed = false;

  constructor(disk: Disk, take: () => TimeKept, logEvent: LogEvent) {
    this.#disk = disk;
    this.#take = take;
    this.#logEvent = logEvent;
  }

  /** Begins to store when it is time to. */
  tick(monotonicMs: number): void {
    if (this.#storing !== null || monotonicMs - this.#atMs < STORE_EVERY_MS) return;
    this.#atMs = monotonicMs;
    const kept = this.#idleStores.next(this.#take());
    if (kept === null) return;
    this.#storing = this.#store(kept).finally(() => {
      this.#storing = null;
    });
  }

  /** Makes the next tick store, because a crash before that would turn a clock step into downtime. */
  hurry(): void {
    this.#atMs = -Infinity;
  }

  /** Stores the last state. Never rejects. */
  async close(): Promise<void> {
    await this.#storing;
    await this.#store(this.#take());
  }

  async #store(kept: TimeKept): Promise<void> {
    try {
      await replaceFile(this.#disk, PATH, encode(kept));
      this.#failed = false;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // Reported once. A shortage is reported by space.ts.
      if (!this.#failed && !isShortage(error)) this.#logEvent('warn', 'time not stored', { reason: messageOf(error) });
      this.#failed = true;
      this.#idleStores.noteFailure();
    }
  }
}

/** Reads what the last process stored; null when it is missing or damaged. Never rejects. */
export async function readTime(disk: Disk, logEvent: LogEvent): Promise<TimeKept | null> {
  try {
    if (!(await disk.exists(PATH))) return null;
    const kept = decode(await readWholeFile(disk, PATH, FILE_BYTES_MAX));
    if (kept === null) logEvent('warn', 'time file damaged', { path: PATH, effect: 'the age of records counts from now' });
    return kept;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    logEvent('warn', 'time file unreadable', { reason: messageOf(error), effect: 'the age of records counts from now' });
    return null;
  }
}

/** One line of JSON, and a line with its CRC-32, because a flipped digit must not make records old. */
function encode(kept: TimeKept): Buffer {
  const line = Buffer.from(`${JSON.stringify({ format: FORMAT, ...kept })}\n`, 'latin1');
  return Buffer.concat([line, Buffer.from(trailerOf(line), 'latin1')]);
}

function decode(bytes: Buffer): TimeKept | null {
  const line = bytes.subarray(0, bytes.indexOf(0x0a) + 1);
  if (line.length === 0 || bytes.toString('latin1', line.length) !== trailerOf(line)) return null;
  // With this checksum it is what `encode` wrote.
  const { format, ...kept } = JSON.parse(line.toString('latin1')) as TimeKept & { format: number };
  return format === FORMAT ? kept : null;
}

function trailerOf(line: Buffer): string {
  return `crc32 ${crc32(line, 0, line.length).toString(16).padStart(8, '0')}\n`;
}
