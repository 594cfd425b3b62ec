// Reads the durable part of a segment, whose end is known, and does not stop at damage: it reports the damaged stretch,
// finds where the log continues, and reads on there. It is used to build an index, at start-up below the durable mark,
// and by the offline check.
//
// Invariant: every index in (start, final] is either visited once, or lies in exactly one reported range that lost its
// header. A place counts as a continuation only if a sealed index names it, if the verified body of a corrupt header
// ends there, or if all headers from there lead exactly to `final`, or to an unreadable block. A record could imitate
// the latter only if it had a bad block and a lost header.
import type { DiskFile } from '../index/disk.ts';
import {
  appendTime, baseOffset, BATCH_MAGIC, BatchFault, batchIndex, batchSize, batchTerm, checkBody, checkHeader,
} from '../wire/batch.ts';
import { writeU32 } from '../wire/bytes.ts';
import { BATCH_HEADER_SIZE, BATCH_SIZE_MAX } from '../wire/limits.ts';
import type { DamageRange } from './damage.ts';
import { LogEnd } from './head.ts';
import type { StoredPlaces } from './index-build.ts';
import { FileWindow, Scan, WINDOW_SIZE } from './scan.ts';
import type { BatchVisitor } from './scan.ts';
import { readAroundBadBlocks, UNREADABLE } from './unreadable.ts';

export interface WalkOptions {
  readonly file: DiskFile;
  /** Named in damage ranges. */
  readonly path: string;
  /** State before the first batch to walk. */
  readonly start: LogEnd;
  /** State after the last one. */
  readonly final: LogEnd;
  /** Check every body too. */
  readonly bodies: boolean;
  /** Check bodies that change the state of the log, and give `visit` the whole of them. */
  readonly controlBodies: boolean;
  /** Called for each batch with a valid header, even if its body is bad. */
  readonly header: BatchVisitor | null;
  /** Called for each batch without a fault in the parts that were checked. */
  readonly visit: BatchVisitor | null;
  /** Called when the headers of indexes [from, end.index] are lost; `from` would begin at `position`, and the log continues after `end`. */
  readonly lost: ((from: number, position: number, before: LogEnd, end: LogEnd) => Promise<void> | null) | null;
  readonly damaged: (range: DamageRange) => void;
  /** Used only after damage; null without a sealed index. The caller closes it. */
  readonly places: StoredPlaces | null;
  readonly betweenReads: (() => Promise<void> | null) | null;
}

/** Places to try as the continuation after one damaged stretch. */
const PROBES_MAX = 64;

/** Rejects with DiskError. */
export async function walkDurable(options: WalkOptions): Promise<void> {
  const { file, final, header, visit } = options;
  const fileSize = await file.size();
  const scan = new Scan(options.start.copy(), {
    file,
    limit: Math.max(options.start.position, Math.min(fileSize, final.position)),
    bodiesFrom: options.bodies ? 0 : Infinity,
    controlBodies: options.controlBodies,
    visit: (buffer, at, position) => {
      header?.(buffer, at, position);
      visit?.(buffer, at, position);
    },
    betweenReads: options.betweenReads,
    reportsBadBlocks: true,
    termMax: final.term,
    appendTimeMax: final.appendTime,
  });
  for (;;) {
    await scan.run();
    const { end } = scan;
    if (scan.fault === '' && end.position === final.position && end.index === final.index) return;
    if (scan.bodyOnly) {
      const before = end.copy();
      const { buffer, at } = scan.skipBody();
      options.damaged(rangeOf(options.path, before, end, scan.fault));
      header?.(buffer, at, before.position);
      continue;
    }
    const before = end.copy();
    const limit = Math.min(fileSize, final.position);
    const resume = scan.fault === '' ? null : (
      (await indexedContinuation(options, before, limit)) ??
      (await continuationAfterBodies(options, before, limit)) ??
      (await findContinuation(options, before, limit))
    );
    const after = resume ?? withKnownTerm(final, before);
    const fault = scan.fault !== '' ? scan.fault : 'the file ends before its durable end';
    options.damaged(rangeOf(options.path, before, after, fault));
    const pause = options.lost?.(before.index + 1, before.position, before, after);
    if (pause) await pause;
    if (resume === null) return;
    end.set(resume);
  }
}

/** If a segment has lost its mark and the next one its head, term and time of its end are unknown, and 0. */
function isTermLost({ index, term }: LogEnd): boolean {
  return index > 0 && term === 0;
}

/** `final`, with the term and the time of `before` if its own are lost. */
function withKnownTerm(final: LogEnd, before: LogEnd): LogEnd {
  if (!isTermLost(final)) return final;
  return new LogEnd(final.position, final.index, Math.max(1, before.term), final.nextOffset, before.appendTime);
}

/** The range between two states of a log. */
export function rangeOf(path: string, before: LogEnd, after: LogEnd, reason: string): DamageRange {
  return {
    file: path,
    position: before.position,
    firstIndex: before.index + 1,
    lastIndex: after.index,
    firstOffset: before.nextOffset,
    lastOffset: after.nextOffset - 1,
    reason,
  };
}

/** The state before the first later batch that is where the sealed index says; null when there is none. */
async function indexedContinuation(options: WalkOptions, before: LogEnd, limit: number): Promise<LogEnd | null> {
  const { places, final } = options;
  if (places === null) return null;
  const header = Buffer.alloc(BATCH_HEADER_SIZE);
  for (let index = before.index + 2; index <= final.index; index++) {
    const position = await places.placeOf(index);
    if (position <= before.position || position + BATCH_HEADER_SIZE > limit) return null;
    await readAroundBadBlocks(options.file, header, 0, BATCH_HEADER_SIZE, position);
    const candidate = plausibleBefore(header, 0, position, before, final);
    if (candidate !== null && candidate.index === index - 1) return candidate;
  }
  return null;
}

/**
 * Skips corrupt headers whose length and checksum still match their bodies, and returns the state after them, or null.
 * Unlike `findContinuation`, this does not depend on the rest of the segment, which may have more damage.
 */
async function continuationAfterBodies(options: WalkOptions, before: LogEnd, limit: number): Promise<LogEnd | null> {
  const header = Buffer.alloc(BATCH_HEADER_SIZE);
  for (let { index, position } = before; position + BATCH_HEADER_SIZE <= limit; index++) {
    await readAroundBadBlocks(options.file, header, 0, BATCH_HEADER_SIZE, position);
    if (checkHeader(header, 0, BATCH_HEADER_SIZE) === BatchFault.OK) {
      const candidate = plausibleBefore(header, 0, position, before, options.final);
      return candidate?.index === index ? candidate : null;
    }
    const size = batchSize(header, 0);
    if (size > Math.min(BATCH_SIZE_MAX, limit - position)) break;
    const bytes = Buffer.alloc(size);
    await readAroundBadBlocks(options.file, bytes, 0, size, position);
    if (checkBody(bytes, 0, size) !== BatchFault.OK) break;
    position += size;
  }
  return null;
}

/**
 * The state before the first batch after `before.position` from which all headers are valid up to `final`; null when there
 * is none. A record may contain bytes that look like a batch (a copied segment, for example), so one valid header proves
 * nothing. The chain of headers must lead exactly to the known end.
 */
async function findContinuation(options: WalkOptions, before: LogEnd, limit: number): Promise<LogEnd | null> {
  if (limit < options.final.position) return null;
  const window = new FileWindow(options.file, limit, options.betweenReads);
  let from = before.position + 1;
  for (let probes = 0; probes < PROBES_MAX; probes++) {
    const candidate = await nextPlausible(window, from, before, options.final);
    if (candidate === null) return null;
    const { arrives, lastPosition } = await followChain(options, candidate);
    if (arrives) return candidate;
    // The later headers of that chain would fail in the same place.
    from = Math.max(candidate.position, lastPosition) + 1;
  }
  return null;
}

/** The state before the first header at or after `from` that could lie between `before` and `final`; null when there is none. */
export async function nextPlausible(window: FileWindow, from: number, before: LogEnd, final: LogEnd): Promise<LogEnd | null> {
  const { limit } = window;
  const magic = Buffer.allocUnsafe(4);
  writeU32(magic, 0, BATCH_MAGIC);
  while (limit - from >= BATCH_HEADER_SIZE) {
    if (!window.has(from, BATCH_HEADER_SIZE)) await window.load(from, WINDOW_SIZE, 0);
    const found = window.bytes.subarray(0, window.end - window.start).indexOf(magic, window.at(from));
    if (found < 0) {
      // The magic may begin in this window and end in the next one.
      from = Math.max(from + 1, window.end - 3);
      continue;
    }
    from = window.start + found;
    if (!window.has(from, BATCH_HEADER_SIZE)) {
      if (limit - from < BATCH_HEADER_SIZE) return null;
      continue;
    }
    const candidate = plausibleBefore(window.bytes, window.at(from), from, before, final);
    if (candidate !== null) return candidate;
    from++;
  }
  return null;
}

/** The state before the batch at `at`, if it can be the log's continuation after a damaged stretch; else null. */
function plausibleBefore(buffer: Buffer, at: number, position: number, before: LogEnd, final: LogEnd): LogEnd | null {
  if (checkHeader(buffer, at, at + BATCH_HEADER_SIZE) !== BatchFault.OK) return null;
  const index = batchIndex(buffer, at);
  const lostCount = index - 1 - before.index;
  if (lostCount < 1 || lostCount * BATCH_HEADER_SIZE > position - before.position) return null;
  const term = batchTerm(buffer, at);
  const offset = baseOffset(buffer, at);
  const time = appendTime(buffer, at);
  if (index > final.index || term < before.term) return null;
  if (!isTermLost(final) && (term > final.term || time > final.appendTime)) return null;
  if (offset < before.nextOffset || offset > final.nextOffset) return null;
  if (time < before.appendTime) return null;
  // The lost entries have at least the term before them, and no entry has term 0.
  return new LogEnd(position, index - 1, Math.max(1, before.term), offset, before.appendTime);
}

/** Whether the headers from `candidate` on prove a continuation, and where the last valid one of them is. */
async function followChain(options: WalkOptions, candidate: LogEnd): Promise<{ arrives: boolean; lastPosition: number }> {
  let lastPosition = 0;
  const probe = new Scan(candidate.copy(), {
    file: options.file,
    limit: options.final.position,
    bodiesFrom: Infinity,
    controlBodies: false,
    visit: (_buffer, _at, position) => {
      lastPosition = position;
    },
    betweenReads: options.betweenReads,
    reportsBadBlocks: true,
  });
  await probe.run();
  const { end, fault } = probe;
  const final = options.final.copy();
  if (isTermLost(final)) [final.term, final.appendTime] = [end.term, end.appendTime];
  const isBeforeFinal =
    end.index < final.index && end.term <= final.term &&
    end.nextOffset <= final.nextOffset && end.appendTime <= final.appendTime;
  const arrives = fault === '' ? end.equals(final) : fault === UNREADABLE && lastPosition > 0 && isBeforeFinal;
  return { arrives, lastPosition };
}
