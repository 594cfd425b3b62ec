// Reads the files that settings and options name. Every read has a size limit and a time limit, whatever the
// path points to (a disk image, /dev/zero, a pipe without a writer).
import { closeSync, constants, fstatSync, openSync, promises, readSync, type Stats } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { exactDuration, exactSize } from '../text/units.ts';

const MIB = 1024 * 1024;

/** Maximum size in bytes for each kind of file. */
export const FILE_SIZE_MAX = {
  settings: MIB,
  secret: MIB,
  /** Certificates, keys and revocation lists. A bundle of all public authorities has about 250 KiB. */
  pem: 4 * MIB,
  policy: 8 * MIB,
  tokens: 8 * MIB,
} as const;

/** How long a pipe may take to deliver a file. Its writer may have to ask a secret store first. */
export const PIPE_WAIT_MS = 30_000;
const PIPE_POLL_MS = 20;
const CHUNK_SIZE = 64 * 1024;
/** Without O_NONBLOCK, opening a named pipe waits for a writer, and no signal ends that wait. */
const FLAGS = constants.O_RDONLY | (constants.O_NONBLOCK ?? 0);

/** Rejects with a file system error, or with RangeError if a limit is exceeded. */
export async function readInputFile(path: string, sizeMax: number, waitMs = PIPE_WAIT_MS): Promise<Buffer> {
  const file = await promises.open(path, FLAGS);
  try {
    const content = new Content(await file.stat(), sizeMax, waitMs);
    while (!content.isComplete) {
      const size = await file.read(content.room()).then(({ bytesRead }) => bytesRead, nullIfEmptyPipe);
      if (!content.add(size)) await sleep(PIPE_POLL_MS);
    }
    return content.bytes();
  } finally {
    await file.close();
  }
}

/** Throws a file system error, or RangeError if a limit is exceeded. */
export function readInputFileSync(path: string, sizeMax: number, waitMs = PIPE_WAIT_MS): Buffer {
  const fd = openSync(path, FLAGS);
  try {
    const content = new Content(fstatSync(fd), sizeMax, waitMs);
    while (!content.isComplete) {
      if (!content.add(readSome(fd, content.room()))) sleepSync(PIPE_POLL_MS);
    }
    return content.bytes();
  } finally {
    closeSync(fd);
  }
}

function readSome(fd: number, into: Buffer): number | null {
  try {
    return readSync(fd, into);
  } catch (error) {
    return nullIfEmptyPipe(error);
  }
}

function nullIfEmptyPipe(error: unknown): null {
  if ((error as NodeJS.ErrnoException).code === 'EAGAIN') return null;
  throw error;
}

function sleepSync(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

/**
 * The bytes read so far. The size in `stats` is only a hint: pipes and devices have no size, and files can
 * grow.
 */
class Content {
  isComplete = false;
  readonly #sizeMax: number;
  readonly #waitMs: number;
  readonly #isPipe: boolean;
  readonly #startedMs = performance.now();
  #buffer: Buffer;
  #size = 0;

  constructor(stats: Stats, sizeMax: number, waitMs: number) {
    this.#sizeMax = sizeMax;
    this.#waitMs = waitMs;
    this.#isPipe = stats.isFIFO();
    this.#checkSize(stats.size);
    this.#buffer = Buffer.allocUnsafe(stats.size + 1);
  }

  room(): Buffer {
    if (this.#size === this.#buffer.length) {
      const capacity = Math.min(this.#sizeMax + 1, 2 * this.#size + CHUNK_SIZE);
      this.#buffer = Buffer.concat([this.#buffer], capacity);
    }
    return this.#buffer.subarray(this.#size);
  }

  /** Takes the result of a read into `room()`. Returns false if the next read should wait a moment. */
  add(size: number | null): boolean {
    // A named pipe reads as empty until its writer has opened it.
    const mustWait = size === null || (size === 0 && this.#size === 0 && this.#isPipe);
    if (mustWait) {
      if (performance.now() - this.#startedMs < this.#waitMs) return false;
      throw new RangeError(`it is a pipe or device that delivered no file in ${exactDuration(this.#waitMs)}`);
    }
    this.#size += size;
    this.#checkSize(this.#size);
    this.isComplete = size === 0;
    return true;
  }

  bytes(): Buffer {
    return this.#buffer.subarray(0, this.#size);
  }

  #checkSize(size: number): void {
    if (size <= this.#sizeMax) return;
    throw new RangeError(`it is larger than the limit of ${exactSize(this.#sizeMax)}; is it the right file?`);
  }
}
