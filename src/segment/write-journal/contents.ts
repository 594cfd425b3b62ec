// Reads the write journal, which a running server may be writing, and changes nothing.
//
// Invariant: every group that was acknowledged before the read began is among the copies, synced in its segment, or was
// in a frame up to `lastMissing`.
import { type Disk, DiskError } from '../../index/disk.ts';
import { readAroundBadBlocks } from '../unreadable.ts';
import { type FileImage, mayHideFrame, type StoredFrame } from './end.ts';
import {
  type Copy,
  decodeCopy,
  decodeFrame,
  decodeHeader,
  endOfCopy,
  FILE_BYTES_MAX,
  FRAME_HEAD_SIZE,
  HEADER_SIZE_MAX,
  type Header,
  headerSize,
  type Layout,
  PAGE_SIZE,
  roundUpToPage,
  WRITE_JOURNAL_PATHS,
} from './format.ts';

const NO_HEADER: Header = { journalId: 0, isPatterned: false, settledFrame: 0, fileBytes: 0 };

export class JournalContents {
  /** 0 if no header is valid. */
  readonly journalId: number;
  /** The frames that are not settled, in order. */
  readonly frames: readonly StoredFrame[];
  /** Why copies may be missing, or ''. */
  readonly damage: string;
  /** The number of the last frame that may be missing: 0 if there is none, and Infinity if the journal's end is unknown. */
  readonly lastMissing: number;
  /** Whether the damage may be due to read errors. */
  isUnreadable = false;
  /** For each member, pairs of an index into `frames` and a position in that frame. Objects would be far larger. */
  readonly #places = new Map<number, number[]>();

  constructor(journalId: number, frames: readonly StoredFrame[], damage: string, lastMissing: number) {
    this.journalId = journalId;
    this.frames = frames;
    this.damage = damage;
    this.lastMissing = lastMissing;
    for (const [index, { bytes }] of frames.entries()) {
      for (let at = FRAME_HEAD_SIZE; at < bytes.length; at = endOfCopy(bytes, at)) {
        const { member } = decodeCopy(bytes, at);
        const places = this.#places.get(member) ?? [];
        places.push(index, at);
        this.#places.set(member, places);
      }
    }
  }

  /** Whether no missing frame can have had a later copy of the member than its last valid one. */
  showsEndOf(member: number): boolean {
    const index = this.#places.get(member)?.at(-2);
    return this.lastMissing === 0 || (index !== undefined && this.frames[index]!.number > this.lastMissing);
  }

  /** Yields the copies in the order in which they were written. */
  *copiesOf(member: number): Generator<Copy> {
    const places = this.#places.get(member) ?? [];
    for (let i = 0; i < places.length; i += 2)
      yield decodeCopy(this.frames[places[i]!]!.bytes, places[i + 1]!);
  }
}

/** What one pass over the files found. */
interface Pass {
  readonly journalId: number;
  readonly frames: readonly StoredFrame[];
  /** Why a file cannot be used, or ''. */
  readonly fault: string;
  /** The number of the first frame that may have been acknowledged and is missing, or Infinity. */
  readonly gap: number;
  readonly lastMissing: number;
  readonly hasBadBlocks: boolean;
}

export async function hasWriteJournal(disk: Disk): Promise<boolean> {
  for (const path of WRITE_JOURNAL_PATHS) if (await disk.exists(path)) return true;
  return false;
}

/** Resolves with null if the directory has no journal. Rejects with DiskError. */
export async function readWriteJournal(disk: Disk): Promise<JournalContents | null> {
  if (!(await hasWriteJournal(disk))) return null;
  const first = await readOnce(disk);
  if (first.fault !== '' || first.gap === Infinity) return contentsOf(first);
  // A server may have written the missing frame behind the reader. In that case a second pass gets further.
  const second = await readOnce(disk);
  const { journalId, frames, fault, gap } = second;
  if (fault !== '' || gap <= first.gap || first.hasBadBlocks || second.hasBadBlocks)
    return contentsOf(second);
  const beforeGap = frames.filter(({ number }) => number < gap);
  return new JournalContents(journalId, beforeGap, '', 0);
}

function contentsOf({ journalId, frames, fault, gap, lastMissing, hasBadBlocks }: Pass): JournalContents {
  const damage = fault || (gap === Infinity ? '' : `frame ${gap} is corrupt`);
  const contents = new JournalContents(journalId, frames, damage, fault === '' ? lastMissing : Infinity);
  contents.isUnreadable = hasBadBlocks && damage !== '';
  return contents;
}

async function readOnce(disk: Disk): Promise<Pass> {
  const files: (FileImage | null)[] = [];
  for (const path of WRITE_JOURNAL_PATHS) files.push(await readIfThere(disk, path, FILE_BYTES_MAX));
  // The headers are read last, because a checkpoint writes its header before it wipes the frames.
  const headers: (Header | null)[] = [];
  for (const path of WRITE_JOURNAL_PATHS) {
    const image = await readIfThere(disk, path, HEADER_SIZE_MAX);
    headers.push(image && decodeHeader(image.bytes));
  }
  const first = headers.find((header) => header !== null) ?? NO_HEADER;
  const { journalId } = first;
  const settledFrame = Math.max(
    ...headers.map((one) => (one?.journalId === journalId ? one.settledFrame : 0)),
  );
  const found = files.map((image) => (image === null ? [] : framesIn(image.bytes, first)));
  const frames = found
    .flat()
    .filter(({ number }) => number > settledFrame)
    .sort((a, b) => a.number - b.number);
  const gaps = frames
    .map(({ number }, i) => ({ from: (frames[i - 1]?.number ?? settledFrame) + 1, to: number - 1 }))
    .filter(({ from, to }) => from !== to + 1);
  const nextFrame = (frames.at(-1)?.number ?? settledFrame) + 1;
  if (files.some((image, i) => image !== null && mayHideFrame(image, found[i]!, first, nextFrame)))
    gaps.push({ from: nextFrame, to: Infinity });
  const faults = WRITE_JOURNAL_PATHS.map((path, i) => faultOf(path, files[i]!, headers[i]!, first));
  return {
    journalId,
    frames,
    fault: faults.find((fault) => fault !== '') ?? '',
    gap: gaps[0]?.from ?? Infinity,
    lastMissing: Math.max(0, ...gaps.map(({ from, to }) => Math.max(from, to))),
    hasBadBlocks: files.some((image) => image !== null && image.badBlocks.length > 0),
  };
}

/**
 * A patterned file needs no header of its own. Without it, settled frames may count as missing, but no missing frame
 * counts as settled.
 */
function faultOf(path: string, image: FileImage | null, own: Header | null, first: Header): string {
  if (image === null) return `${path} is missing`;
  const header = own ?? (first.isPatterned ? first : null);
  if (header === null) return `the header of ${path} is corrupt`;
  if (header.journalId !== first.journalId) return `${path} belongs to another journal`;
  return image.bytes.length < header.fileBytes ? `${path} is truncated` : '';
}

/** Looks at every page, so that a corrupt frame does not hide the frames after it. */
function framesIn(bytes: Buffer, layout: Layout): StoredFrame[] {
  const frames: StoredFrame[] = [];
  for (let at = headerSize(layout); at < bytes.length;) {
    const frame = decodeFrame(bytes, at, layout);
    if (frame !== null) frames.push({ number: frame.number, at, bytes: bytes.subarray(at, at + frame.size) });
    at += frame === null ? PAGE_SIZE : roundUpToPage(frame.size);
  }
  return frames;
}

/** Reads the first `sizeMax` bytes of a file, or resolves with null if it does not exist. */
async function readIfThere(disk: Disk, path: string, sizeMax: number): Promise<FileImage | null> {
  const file = await disk.open(path, 'read').catch((error: unknown) => {
    if (error instanceof DiskError && error.code === 'ENOENT') return null;
    throw error;
  });
  if (file === null) return null;
  try {
    const bytes = Buffer.alloc(Math.min(await file.size(), sizeMax));
    const { count, badBlocks } = await readAroundBadBlocks(file, bytes, 0, bytes.length, 0);
    return { bytes: bytes.subarray(0, count), badBlocks };
  } finally {
    await file.close();
  }
}
