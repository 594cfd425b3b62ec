// Stdout of the commands. All that is written arrives, however slow the reader is, and the command ends after
// that. A reader that leaves (`| head`) is no failure: the rest is not written. A full disk behind `> file` is
// one. Files are written here, because process.stdout drops the rest of a short write to a file.
import { fdatasync, fstatSync, writeSync } from 'node:fs';
import { promisify } from 'node:util';
import { Latch } from '../../segment/gates.ts';
import { printableLines } from '../../text/printable.ts';
import { tryOr } from '../../wire/errors.ts';
import { CliError, Exit } from '../command.ts';

const STDOUT = 1;
/** Errors of a write when the reader has left: a pipe gives EPIPE, a socket either. */
const READER_LEFT: ReadonlySet<string | undefined> = new Set(['EPIPE', 'ECONNRESET']);
/** Writers that wait for a slow stdout. */
const drained = new Latch();
const onGone: Array<() => void> = [];
let gone = false;
let failure: Error | null = null;
let isFile: boolean | null = null;
let patienceMs = Number.POSITIVE_INFINITY;

/** Call it once, before anything is written. Errors of stderr are ignored: there is nowhere to report them. */
export function watchOutput(): void {
  process.stdout.on('error', (error: NodeJS.ErrnoException) => end(READER_LEFT.has(error.code) ? null : error));
  process.stdout.on('drain', () => drained.release());
  process.stdout.on('close', () => drained.release());
  process.stderr.on('error', () => undefined);
}

function end(error: Error | null): void {
  gone = true;
  failure ??= error;
  drained.release();
  for (const listener of onGone.splice(0)) listener();
}

/** The reader has left, or writing has failed. */
export function isStdoutGone(): boolean {
  return gone;
}

/** Calls `listener` once, as soon as a write has shown that stdout is gone. */
export function whenStdoutGone(listener: () => void): void {
  if (gone) listener();
  else onGone.push(listener);
}

/** Ends the waiting for a slow stdout. What was written is still on its way. */
export function stopWaiting(): void {
  drained.release();
}

/** Throws CliError when a write failed, unless the reader had left. `more` is added to the message. */
export function checkStdout(more = ''): void {
  if (failure !== null) throw new CliError(`cannot write to stdout: ${failure.message}${more}`, Exit.failed, { cause: failure });
}

/**
 * Writes. When stdout is slow it returns a promise: wait for it, or the memory fills. `taken` is called when the file, the
 * terminal or the pipe has these bytes.
 * Text may quote a record or a server, so what a terminal would act on is escaped. A Buffer is written as it is.
 */
export function writeStdout(output: Buffer | string, taken?: () => void): Promise<void> | null {
  if (gone) return null;
  const bytes = typeof output === 'string' ? printableLines(output) : output;
  isFile ??= isRegularFile();
  if (isFile) {
    if (writeFully(typeof bytes === 'string' ? Buffer.from(bytes) : bytes)) taken?.();
    return null;
  }
  const hasRoom = process.stdout.write(bytes, (error) => {
    if (error === null || error === undefined) taken?.();
  });
  return hasRoom ? null : drained.wait();
}

/** Text for people on stderr, escaped as that of `writeStdout`. */
export function writeStderr(text: string): void {
  process.stderr.write(printableLines(text));
}

export function writeWarning(text: string): void {
  writeStderr(`sidelog: warning: ${text}\n`);
}

/** One JSON line. */
export function printJson(value: unknown): void {
  void writeStdout(`${JSON.stringify(value)}\n`);
}

/** Resolves when the readers of stdout and stderr have taken everything, or have left. */
export async function outputTaken(): Promise<void> {
  const taken = Promise.all([process.stdout, process.stderr].map((stream) => new Promise<void>((done) => stream.write('', () => done()))));
  const patience = new Promise<void>((done) => {
    if (patienceMs < Number.POSITIVE_INFINITY) setTimeout(done, patienceMs);
  });
  await Promise.race([taken, patience]);
}

/** For the server, so that a log collector that hangs does not prevent its end. */
export function waitForReadersAtMost(ms: number): void {
  patienceMs = ms;
}

/** Syncs stdout if it is a file; nothing else can be synced. Rejects when that fails. */
export async function syncStdout(): Promise<void> {
  if (isFile === true) await promisify(fdatasync)(STDOUT);
}

function writeFully(bytes: Buffer): boolean {
  try {
    for (let written = 0; written < bytes.length; ) written += writeSync(STDOUT, bytes, written);
    return true;
  } catch (error) {
    end(error as Error);
    return false;
  }
}

function isRegularFile(): boolean {
  return tryOr(() => fstatSync(STDOUT).isFile(), false);
}
