// Decides which entries a replica may lend to a damaged one. No leader takes part, so the two logs may differ.
//
// Invariant: an entry is lent only if the borrower had the same one. That holds if both know it to be committed, or if
// it is not after the borrower's anchor, and the lender has an entry of the anchor's term at or after it: both logs
// are then prefixes of the log of that term's leader (I4).
import { DiskError } from '../../index/disk.ts';
import { CatchUpKind } from '../../raft/codec.ts';
import type { Index, Term } from '../../raft/types.ts';
import { DamageError } from '../../segment/damage.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { batchIndex, batchSize, batchTerm } from '../../wire/batch.ts';
import { ignoreError } from '../../wire/errors.ts';
import type { Borrow, Offer } from './messages.ts';

const NOTHING = Buffer.alloc(0);

export interface LendPorts {
  readonly log: SegmentedLog;
  /** Committed, and on this disk. */
  commitIndex(): Index;
  /** Verified entries from `from` on, about so many bytes, none above `to`; null when they cannot be read. */
  loadSome(from: Index, bytesMax: number, to: Index): Promise<readonly Buffer[] | null>;
}

/** Returns consecutive entries from the first requested one on, or no bytes. Never rejects. */
export async function entriesToLend(ports: LendPorts, borrow: Borrow, bytesMax: number): Promise<Buffer> {
  const { log } = ports;
  const { generation } = log;
  const { anchorTerm } = borrow;
  const firstIndex =
    borrow.kind === CatchUpKind.BorrowNext
      ? await firstIntactIndex(log, borrow.firstIndex, borrow.lastIndex)
      : borrow.firstIndex;
  const committedIndex = Math.min(borrow.commitIndex, ports.commitIndex());
  const anchorIndex = Math.min(borrow.anchorIndex, log.lastIndex);
  const lastIndex = Math.min(borrow.lastIndex, log.lastIndex);
  if (firstIndex < log.firstIndex || firstIndex > lastIndex) return NOTHING;
  const sharesAnchor = lastIndex > committedIndex && (await exactTerm(ports, anchorIndex)) === anchorTerm;
  if (log.generation !== generation) return NOTHING;
  const bytes = Buffer.concat((await ports.loadSome(firstIndex, bytesMax, lastIndex)) ?? []);
  // A truncation during the reads may have replaced the entries or the anchor.
  if (log.generation !== generation) return NOTHING;
  let provenSize = 0;
  for (let at = 0; at < bytes.length; at += batchSize(bytes, at)) {
    const isProven =
      sharesAnchor || batchIndex(bytes, at) <= committedIndex || batchTerm(bytes, at) === anchorTerm;
    if (isProven) provenSize = at + batchSize(bytes, at);
  }
  return bytes.subarray(0, provenSize);
}

/** Whether `log` can lend a record from `logStart` on that precedes an offered copy. Never rejects. */
export async function hasRecordsBefore(
  log: SegmentedLog,
  commitIndex: Index,
  offer: Offer,
  logStart: number,
): Promise<boolean> {
  const offset = Math.max(logStart, log.firstOffset);
  if (offset >= Math.min(offer.firstOffset, log.nextOffset)) return false;
  const from = await log
    .ask(() => log.indexOfOffset(offset))
    .catch(ignoreError([DamageError, DiskError], log.firstIndex));
  return (await firstIntactIndex(log, from, Math.min(commitIndex, offer.firstIndex - 1))) < Infinity;
}

/** Returns the first readable entry in a range, or Infinity. Never rejects. */
export async function firstIntactIndex(log: SegmentedLog, from: Index, to: Index): Promise<Index> {
  for (let index = Math.max(from, log.firstIndex); index <= Math.min(to, log.lastIndex);) {
    try {
      await log.read(index, 1, index);
      return index;
    } catch (error) {
      if (error instanceof DiskError || error instanceof TrimmedError) break;
      if (!(error instanceof DamageError)) throw error;
      index = Math.max(index, error.lastIndex) + 1;
    }
  }
  return Infinity;
}

/** `log.termAt` guesses inside a damaged range, so this reads the entry. */
async function exactTerm({ log, loadSome }: LendPorts, index: Index): Promise<Term | null> {
  if (index === log.lastIndex) return log.lastTerm;
  const [entry] = (await loadSome(index, 1, index)) ?? [];
  return entry === undefined ? null : batchTerm(entry, 0);
}
