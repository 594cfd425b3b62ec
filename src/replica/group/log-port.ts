// The segment log as the core's loop sees it: ranges of entries, their terms, sizes and bytes. This is where the layout
// of batches meets Raft, which src/raft does not know: the group's own entries (no-op, configuration) are made here,
// and entries from a leader are checked here.
//
// Invariant: entries that `inspectEntries` accepts can be appended as they are: every checksum holds, and indexes,
// terms, offsets and times go on as the message says.
import { DiskError } from '../../index/disk.ts';
import { findRuns, TermTable } from '../../index/terms.ts';
import type { TermRun } from '../../index/terms.ts';
import { decodeConfiguration, encodeConfiguration } from '../../raft/config.ts';
import type { ConfigEntry, Configuration } from '../../raft/config.ts';
import type { LogPort } from '../../raft/driver/ports.ts';
import { bytesOfId, UNKNOWN_TERM } from '../../raft/types.ts';
import type { Append, Index, Term } from '../../raft/types.ts';
import { DamageError } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { TrimmedError } from '../../segment/reader.ts';
import type { StoredRange } from '../../segment/reader.ts';
import { assert } from '../../wire/assert.ts';
import * as batch from '../../wire/batch.ts';
import { batchSize, buildControlBatch } from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { ControlType, decodeControl, encodeControl, isConfigOf, StateError } from '../control.ts';

export interface RaftLogEvents {
  /** Entries can be appended again. */
  ready(): void;
  /** The group itself appended the last entry of the log. */
  ownEntry(): void;
  /** A truncation cannot be made. */
  truncationFailed(error: DiskError): void;
  /**
   * A truncation cannot be made because its place is damaged. Nothing more is written until another log replaces this
   * one.
   */
  damagedAtCut(): void;
}

/**
 * Answers for the log as it is now. The core cannot wait for a read, so the terms of entries in closed segments are
 * read once (`loadTerms`) before anyone can ask for them.
 */
export class RaftLogPort implements LogPort {
  readonly #log: SegmentedLog;
  readonly #logUid: Buffer;
  readonly #nowMs: () => number;
  readonly #events: RaftLogEvents;
  /** Terms of the entries up to `#olderTo`, ascending. Those entries are committed; later ones may be truncated. */
  #older = new TermTable();
  #olderTo = 0;
  /** A truncation is reading its place from disk, or cannot be made. */
  #uncut = false;

  constructor(log: SegmentedLog, logUid: Buffer, nowMs: () => number, events: RaftLogEvents) {
    this.#log = log;
    this.#logUid = logUid;
    this.#nowMs = nowMs;
    this.#events = events;
  }

  get lastIndex(): Index {
    return this.#log.lastIndex;
  }

  get generation(): number {
    return this.#log.generation;
  }

  get ready(): boolean {
    return this.#log.acceptsAppends && !this.#uncut;
  }

  termAt(index: Index): Term {
    const log = this.#log;
    if (index > log.lastIndex || index < log.firstIndex - 1) return UNKNOWN_TERM;
    return index <= this.#olderTo && index >= log.firstIndex ? this.#older.at(index) : log.termAt(index);
  }

  /**
   * Reads the terms of all entries up to `toIndex`, which are committed. A group needs them as soon as it has, or is
   * about to get, more than one replica. Rejects with DiskError or DamageError.
   */
  async loadTerms(toIndex: Index): Promise<void> {
    this.knowTerms(await readTermRuns(this.#log, toIndex), toIndex);
  }

  /** The same with runs that were read already; they cover at least the entries up to `toIndex`. */
  knowTerms(runs: readonly TermRun[], toIndex: Index): void {
    this.#older = new TermTable(runs);
    this.#olderTo = toIndex;
  }

  sizeOf(from: Index, to: Index): number {
    return this.#log.bytesBetween(from, to);
  }

  appendNoop(term: Term): void {
    this.#append(NOOP_BATCH, term);
  }

  appendConfig(term: Term, config: Configuration): void {
    this.#append(configBatch(config, this.#logUid), term);
  }

  #append(batch: Buffer, term: Term): void {
    const log = this.#log;
    log.append(batch, 0, batch.length, term, Math.max(log.lastAppendTime, this.#nowMs()));
    this.#events.ownEntry();
  }

  appendFrom(message: Append, from: Index, to: Index): void {
    const body = message.body as Buffer;
    assert(to === message.toIndex, 'a follower takes a message to its end');
    let at = 0;
    for (let index = message.fromIndex; index < from; index++) at += batchSize(body, at);
    this.#log.appendStamped(body, at, body.length);
  }

  truncateAfter(afterIndex: Index): void {
    this.#log.truncateSuffix(afterIndex + 1).then(
      () => {
        this.#uncut = false;
        this.#events.ready();
      },
      (error: unknown) => {
        if (error instanceof DamageError) return this.#events.damagedAtCut();
        if (!(error instanceof DiskError)) throw error;
        this.#events.truncationFailed(error);
      },
    );
    this.#uncut = this.#log.lastIndex > afterIndex;
  }

  inspect(message: Append): readonly ConfigEntry[] | null {
    return inspectEntries(message);
  }

  read(from: Index, to: Index): readonly Buffer[] | null {
    const found = this.#log.borrowCached(from, Number.MAX_SAFE_INTEGER, to);
    if (found === null) return null;
    assert(found.nextIndex === to + 1, 'what is in memory reaches to the end of the log');
    return found.buffers;
  }

  async load(from: Index, to: Index): Promise<readonly Buffer[] | null> {
    const buffers: Buffer[] = [];
    for (let next = from; next <= to; ) {
      const range = await this.#read(next, Number.MAX_SAFE_INTEGER, to);
      // The entries were truncated meanwhile.
      if (range === null || range.lastIndex < next) return null;
      buffers.push(...range.buffers);
      next = range.lastIndex + 1;
    }
    return buffers;
  }

  /** At least the entry `from`, at most `bytesMax` and `to`; null as for `load`. */
  async loadSome(from: Index, bytesMax: number, to: Index): Promise<readonly Buffer[] | null> {
    const range = await this.#read(from, bytesMax, to);
    return range === null || range.lastIndex < from ? null : range.buffers;
  }

  async #read(from: Index, bytesMax: number, to: Index): Promise<StoredRange | null> {
    try {
      return await this.#log.read(from, bytesMax, to);
    } catch (error) {
      if (error instanceof DiskError || error instanceof DamageError || error instanceof TrimmedError) return null;
      throw error;
    }
  }
}

/** The log stamps its copy, so this buffer never changes. */
export const NOOP_BATCH = buildControlBatch(encodeControl({ type: ControlType.NOOP }));

export function configBatch(config: Configuration, logUid: Buffer): Buffer {
  return buildControlBatch(encodeControl({ type: ControlType.CONFIG, logUid, data: encodeConfiguration(config) }));
}

/** Whether the whole batch at buffer[at] holds a configuration of this log. */
export function isConfigBatch(buffer: Buffer, at: number, logUid: Buffer): boolean {
  const start = at + BATCH_HEADER_SIZE;
  return batch.isControl(buffer, at) && isConfigOf(buffer, start, start + batch.bodyLen(buffer, at), logUid);
}

/** Reads the configuration batch at buffer[at]; null when this version cannot read it. */
export function readConfigBatch(buffer: Buffer, at: number): ConfigEntry | null {
  const start = at + BATCH_HEADER_SIZE;
  try {
    const control = decodeControl(buffer, start, start + batch.bodyLen(buffer, at));
    const config = control.type === ControlType.CONFIG ? decodeConfiguration(control.data) : null;
    return config === null ? null : { index: batch.batchIndex(buffer, at), config };
  } catch (error) {
    if (!(error instanceof StateError)) throw error;
    return null;
  }
}

/** Checks the body of an Append against the message. Returns its configurations, or null when anything is wrong. */
export function inspectEntries(message: Append): readonly ConfigEntry[] | null {
  const { fromIndex, toIndex, runs } = message;
  const body = message.body as Buffer;
  const logUid = bytesOfId(message.logUid);
  const configs: ConfigEntry[] = [];
  let index = fromIndex;
  let run = 0;
  let offset = -1;
  let time = 0;
  for (let at = 0; at < body.length; ) {
    if (index > toIndex || batch.checkBatch(body, at, body.length) !== batch.BatchFault.OK) return null;
    while (run + 1 < runs.length && runs[run + 1]!.fromIndex <= index) run++;
    if (batch.batchIndex(body, at) !== index || batch.batchTerm(body, at) !== runs[run]?.term) return null;
    const baseOffset = batch.baseOffset(body, at);
    const appendTime = batch.appendTime(body, at);
    if ((offset >= 0 && baseOffset !== offset) || appendTime < time) return null;
    if (isConfigBatch(body, at, logUid)) {
      const entry = readConfigBatch(body, at);
      if (entry === null) return null;
      configs.push(entry);
    }
    offset = baseOffset + batch.batchCount(body, at);
    time = appendTime;
    at += batch.batchSize(body, at);
    index++;
  }
  return index === toIndex + 1 ? configs : null;
}

/** The runs of equal terms from the first entry to `toIndex`. Rejects with DiskError. */
export function readTermRuns(log: SegmentedLog, toIndex: Index): Promise<TermRun[]> {
  return findRuns(log.firstIndex, toIndex, (index) => termOf(log, index));
}

/**
 * If the header of an entry is damaged, the next term that the log knows. That is safe: a damaged entry here lies
 * below a snapshot, so it is committed, and Raft never compares terms of committed entries.
 * Retention may trim the log between two reads. A trimmed entry also gets the next known term, which is never used.
 */
async function termOf(log: SegmentedLog, index: Index): Promise<Term> {
  for (let at = index; ; ) {
    try {
      return await log.ask(() => log.termAt(Math.min(Math.max(at, log.firstIndex), log.lastIndex)));
    } catch (error) {
      if (!(error instanceof DamageError)) throw error;
      // The log may know a term for the last entry of a stretch. To skip that one would make the answers go down there.
      at = Math.min(Math.max(error.lastIndex, at + 1), log.lastIndex);
    }
  }
}
