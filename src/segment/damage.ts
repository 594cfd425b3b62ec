// How damaged storage is described: the file, the place in it, and the entries and records that it affects; and
// advice for operators about failed disk calls. Nothing here reads, writes or decides: what is done about damage
// (repair from a peer, read-only, DATA_LOSS to readers) belongs to the replica.
import { DiskError } from '../index/disk.ts';
import { DIRECTORY_LOST } from './lock/ownership.ts';

/** One damaged stretch. Ranges are inclusive; `lastOffset < firstOffset` when no record is concerned. */
export interface DamageRange {
  /** Path of the file, relative to the data directory. */
  readonly file: string;
  /** Where the batch or head field with the first bad byte begins. */
  readonly position: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstOffset: number;
  /** −1 (NONE) when the end is unknown. */
  readonly lastOffset: number;
  /** What was wrong there, for the operator. */
  readonly reason: string;
}

/** Bytes below the durable mark are not those that were written. They are never served and never truncated. */
export class DamageError extends Error implements DamageRange {
  override name = 'DamageError';
  readonly code = 'DATA_LOSS';
  readonly file: string;
  readonly position: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly firstOffset: number;
  readonly lastOffset: number;
  readonly reason: string;

  constructor(range: DamageRange, options?: ErrorOptions) {
    super(describeDamage(range), options);
    this.file = range.file;
    this.position = range.position;
    this.firstIndex = range.firstIndex;
    this.lastIndex = range.lastIndex;
    this.firstOffset = range.firstOffset;
    this.lastOffset = range.lastOffset;
    this.reason = range.reason;
  }
}

/** The first of `ranges` that holds the entry `index`. */
export function rangeWith(ranges: readonly DamageRange[], index: number): DamageRange | undefined {
  return ranges.find((range) => range.firstIndex <= index && index <= range.lastIndex);
}

export type IndexRange = Pick<DamageRange, 'firstIndex' | 'lastIndex'>;

/** Whether a range has entries, and one of `ranges` contains all of them. */
export function isWithin(ranges: readonly IndexRange[], { firstIndex, lastIndex }: IndexRange): boolean {
  return firstIndex <= lastIndex && ranges.some((one) => one.firstIndex <= firstIndex && lastIndex <= one.lastIndex);
}

/** One line with everything an operator needs to find the place. */
export function describeDamage(range: DamageRange): string {
  const noEntry = range.lastIndex >= 0 && range.lastIndex < range.firstIndex;
  const offsets =
    noEntry ? 'no records'
    : range.lastOffset >= range.firstOffset ? `offsets ${range.firstOffset}..${range.lastOffset}`
    : range.lastOffset < 0 && (range.lastIndex < 0 || range.firstOffset > 0) ? `offsets from ${range.firstOffset}`
    : 'no records';
  return `${range.file} at byte ${range.position}: ${range.reason} (${offsets}, indexes ${range.firstIndex}..${range.lastIndex})`;
}

/** What an operator can do about a failed disk call; only for messages. */
const ADVICE: Readonly<Record<string, string>> = {
  [DIRECTORY_LOST]: 'the data directory was removed, replaced or taken over while the server ran',
  ENOENT: 'it is missing: put it back from a backup',
  EISDIR: 'a directory is where a file should be: move it away, or put the file back from a backup',
  ENOTDIR: 'a file is where a directory should be: move it away, or put the directory back from a backup',
  EACCES: 'the user that runs sidelog has no right to it: give that user the data directory (chown -R)',
  EPERM: 'the user that runs sidelog has no right to it: give that user the data directory (chown -R)',
  EROFS: 'the file system is read-only: remount it',
  ESTALE: 'the file server has forgotten this file: remount the file system, and restart sidelog',
  EIO: 'the disk fails: look at the system log',
  ENOSPC: 'no space or no inodes are left: remove something',
  EDQUOT: 'the quota is used up: free some space, or raise it',
  EMFILE: 'too many files are open: raise the limit (ulimit -n, LimitNOFILE)',
  ENFILE: 'too many files are open in the whole system',
  ENOMEM: 'no memory is left for the system',
  EFBIG: 'no file may grow this large: raise the limit (ulimit -f, LimitFSIZE)',
};

/** EFBIG from a read is sidelog's own finding: the file cannot be one of its files. */
const TOO_LARGE = 'it is larger than any that sidelog writes: put it back from a backup';

/** An errno code and, if known, what an operator can do about it. */
export function explainCode(code: string): string {
  const advice = ADVICE[code];
  return advice === undefined ? code : `${code}: ${advice}`;
}

/** One line: which call failed on which path, why, and what to do. `root` = '' leaves the path relative. */
function describeDiskError({ code, call, path, message }: DiskError, root = ''): string {
  const advice = code === 'EFBIG' && call === 'read' ? TOO_LARGE : ADVICE[code];
  const said = root === '' ? message : message.replace(path, path === '' ? root : `${root}/${path}`);
  return advice === undefined ? said : `${said} (${advice})`;
}

/** The message of any error; for a DiskError with what to do. */
export function messageOf(error: unknown, root = ''): string {
  if (error instanceof DiskError) return describeDiskError(error, root);
  return error instanceof Error ? error.message : String(error);
}
