// Reads the write journal, which a running server may be writing, and changes nothing.
//
// Invariant: unless `damage` is set, every group that was acknowledged before the read began is either among the
// copies or synced in its segment.
import { type Disk, DiskError } from '../../index/disk.ts';
import {
  type Copy,
  decodeCopy,
  decodeFrame,
  decodeHeader,
  endOfCopy,
  FILE_BYTES_MAX,
  FRAME_HEAD_SIZE,
  HEADER_SIZE,
  type Header,
  PAGE_SIZE,
  roundUpToPage,
  WRITE_JOURNAL_PATHS,
} from './format.ts';

export interface StoredFrame {
  readonly number: number;
  readonly bytes: Buffer;
}

export class JournalContents {
  /** 0 if no header is valid. */
  readonly journalId: number;
  /** The frames that are not settled, in order. */
  readonly frames: readonly StoredFrame[];
  /** Why copies may be missing, or ''. */
  readonly damage: string;
  /** For each member, pairs of an index into `frames` and a position in that frame. Objects would be far larger. */
  readonly #places = new Map<number, number[]>();

  constructor(journalId: number, frames: readonly StoredFrame[], damage: string) {
    this.journalId = journalId;
    this.frames = frames;
    this.damage = damage;
    for (const [index, { bytes }] of frames.entries()) {
      for (let at = FRAME_HEAD_SIZE; at < bytes.length; at = endOfCopy(bytes, at)) {
        const { member } = decodeCopy(bytes, at);
        const places = this.#places.get(member) ?? [];
        places.push(index, at);
        this.#places.set(member, places);
      }
    }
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
  /** The number of the first frame that is missing although a later one is valid, or Infinity. */
  readonly gap: number;
}

export async function hasWriteJournal(disk: Disk): Promise<boolean> {
  for (const path of WRITE_JOURNAL_PATHS) if (await disk.exists(path)) return true;
  return false;
}

/** Resolves with null if the directory has no journal. Rejects with DiskError. */
export async function readWriteJournal(disk: Disk): Promise<JournalContents | null> {
  if (!(await hasWriteJournal(disk))) return null;
  const first = await readOnce(disk);
  if (first.fault !== '' || first.gap === Infinity)
    return new JournalContents(first.journalId, first.frames, first.fault);
  // A server may have written the missing frame behind the reader. In that case a second pass gets further.
  const { journalId, frames, fault, gap } = await readOnce(disk);
  if (fault !== '' || gap <= first.gap)
    return new JournalContents(journalId, frames, fault || `frame ${gap} is corrupt`);
  return new JournalContents(
    journalId,
    frames.filter(({ number }) => number < gap),
    '',
  );
}

async function readOnce(disk: Disk): Promise<Pass> {
  const files: (Buffer | null)[] = [];
  for (const path of WRITE_JOURNAL_PATHS) files.push(await readIfThere(disk, path, FILE_BYTES_MAX));
  // The headers are read last, because a checkpoint writes its header before it wipes the frames.
  const headers: (Header | null)[] = [];
  for (const path of WRITE_JOURNAL_PATHS) {
    const bytes = await readIfThere(disk, path, HEADER_SIZE);
    headers.push(bytes && decodeHeader(bytes));
  }
  const journalId = headers.find((header) => header !== null)?.journalId ?? 0;
  const settledFrame = Math.max(
    ...headers.map((one) => (one?.journalId === journalId ? one.settledFrame : 0)),
  );
  const frames = files
    .flatMap((bytes) => (bytes === null ? [] : framesIn(bytes, journalId)))
    .filter(({ number }) => number > settledFrame)
    .sort((a, b) => a.number - b.number);
  const inOrderCount = frames.findIndex(({ number }, i) => number !== settledFrame + 1 + i);
  const faults = WRITE_JOURNAL_PATHS.map((path, i) => faultOf(path, files[i]!, headers[i]!, journalId));
  return {
    journalId,
    frames,
    fault: faults.find((fault) => fault !== '') ?? '',
    gap: inOrderCount < 0 ? Infinity : settledFrame + 1 + inOrderCount,
  };
}

function faultOf(path: string, bytes: Buffer | null, header: Header | null, journalId: number): string {
  if (bytes === null) return `${path} is missing`;
  if (header === null) return `the header of ${path} is corrupt`;
  if (header.journalId !== journalId) return `${path} belongs to another journal`;
  return bytes.length < header.fileBytes ? `${path} is truncated` : '';
}

/** Looks at every page, so that a corrupt frame does not hide the frames after it. */
function framesIn(bytes: Buffer, journalId: number): StoredFrame[] {
  const frames: StoredFrame[] = [];
  for (let at = HEADER_SIZE; at < bytes.length; ) {
    const frame = decodeFrame(bytes, at, journalId);
    if (frame !== null) frames.push({ number: frame.number, bytes: bytes.subarray(at, at + frame.size) });
    at += frame === null ? PAGE_SIZE : roundUpToPage(frame.size);
  }
  return frames;
}

/** Reads the first `sizeMax` bytes of a file, or resolves with null if it does not exist. */
async function readIfThere(disk: Disk, path: string, sizeMax: number): Promise<Buffer | null> {
  const file = await disk.open(path, 'read').catch((error: unknown) => {
    if (error instanceof DiskError && error.code === 'ENOENT') return null;
    throw error;
  });
  if (file === null) return null;
  try {
    const bytes = Buffer.alloc(Math.min(await file.size(), sizeMax));
    return bytes.subarray(0, await file.read(bytes, 0, bytes.length, 0));
  } finally {
    await file.close();
  }
}
