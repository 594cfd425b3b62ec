// `consume --position NAME --exec COMMAND`: passes records to a command in chunks, and advances the position
// past a chunk only after the command has exited with 0. A pipe cannot guarantee that, because its writer
// never learns whether the reader finished its work.
import { spawn } from 'node:child_process';
import type { Client, LogRecord } from '../../client/client.ts';
import { CliError } from '../command.ts';
import type { ConsumePlan } from './consume.ts';
import { formatLines } from './lines.ts';
import type { ReaderPosition } from './reader-position.ts';
import type { Readers } from './readers.ts';
import { findStart } from './start.ts';
import { Watchdog } from '../run/watchdog.ts';

/** Size limit, in stored bytes, of the records passed to one run of the command. */
const PORTION_SIZE = 1024 * 1024;
/** How long one fetch waits for new records when following a log. */
const WAIT_MS = 20_000;
/** The time from SIGTERM to SIGKILL for a command that outlives this process. */
const ORPHAN_GRACE_MS = 1_000;
const NEWLINE = Buffer.from('\n');

/** The partitions of a topic share one, because it starts a process. */
let sharedWatchdog: Watchdog | undefined;

export async function consumeInto(
  command: string,
  client: Client,
  plan: ConsumePlan,
  position: ReaderPosition,
  readers: Readers,
): Promise<void> {
  const { logUid, startOffset, committedEnd, lastTerm } = await findStart(client, plan.log, position.start);
  let prevTerm = lastTerm;
  const end = Math.min(plan.untilOffset, plan.follow ? Number.POSITIVE_INFINITY : committedEnd);
  const maxBytes = readers.shareOf(PORTION_SIZE);
  for (let next = startOffset, stopAt = -1; next < end && stopAt < 0 && !readers.isStopped;) {
    const options = { from: { offset: next }, logUid, prevTerm, maxBytes, maxWaitMs: WAIT_MS };
    const records = (await readers.unlessStopped(client.fetch(plan.log, options)))?.records ?? [];
    await readers.inTurn(async () => {
      stopAt = records.findIndex(
        ({ offset, appendTime }, i) => i >= readers.left || offset >= end || appendTime >= plan.untilMs,
      );
      const wanted = stopAt < 0 ? records : records.slice(0, stopAt);
      const ambiguousAt = plan.needsPlainLines ? wanted.findIndex(isAmbiguous) : -1;
      if (ambiguousAt === 0) throw ambiguityError(wanted[0]!, plan.log);
      // The records before an ambiguous one are delivered, and the next fetch begins with it.
      if (ambiguousAt > 0) stopAt = -1;
      const portion = ambiguousAt < 0 ? wanted : wanted.slice(0, ambiguousAt);
      if (portion.length === 0) return;
      next = portion.at(-1)!.offset + 1;
      prevTerm = portion.at(-1)!.term;
      if (!(await deliver(command, readers, portion, plan))) return;
      await readers.interrupt.finish(position.storeNow(logUid, next, prevTerm));
      readers.count(portion.length);
    });
  }
}

/**
 * Runs the command on one chunk and resolves with false after an interrupt, which is forwarded to the command
 * and its descendants as SIGTERM.
 */
async function deliver(
  command: string,
  readers: Readers,
  portion: readonly LogRecord[],
  { log, format }: ConsumePlan,
): Promise<boolean> {
  sharedWatchdog ??= new Watchdog(ORPHAN_GRACE_MS);
  const watchdog = sharedWatchdog;
  const child = watchdog.watch((variables) =>
    spawn(command, {
      shell: true,
      stdio: ['pipe', 'inherit', 'inherit'],
      env: { ...process.env, ...variables },
    }),
  );
  child.once('exit', () => watchdog.release(child));
  const terminate = (): void => {
    if (readers.interrupt.raised) watchdog.terminate(child);
  };
  readers.onStop.add(terminate);
  const ended = new Promise<string | null>((resolve) => {
    child.once('error', (error) => resolve(`could not be started: ${error.message}`));
    child.once('exit', (code, signal) => {
      if (code === 0) resolve(null);
      else resolve(code === null ? `was ended by ${signal}` : `exited with ${code}`);
    });
  });
  const isTaken = new Promise<boolean>((resolve) => {
    child.stdin.on('error', () => resolve(false));
    child.stdin.once('close', () => resolve(child.stdin.writableFinished));
  });
  child.stdin.end(formatLines(portion, format));
  const failure = (await ended) ?? ((await isTaken) ? null : 'did not read all of its input');
  readers.onStop.delete(terminate);
  // A command that was told to stop may exit with 0 before it has done its work.
  if (readers.interrupt.raised) return false;
  if (failure !== null) {
    const again = `the next run begins again at offset ${portion[0]!.offset}${readers.width > 1 ? ` of ${log}` : ''}`;
    throw new CliError(`the command of --exec ${failure}; ${again}`);
  }
  return true;
}

/** Whether a reader of the default format, which has one value per line, would misread the record. */
function isAmbiguous({ value }: LogRecord): boolean {
  return value === null || value.includes(NEWLINE);
}

function ambiguityError({ offset, value }: LogRecord, log: string): CliError {
  const problem =
    value === null
      ? 'is a tombstone, which the command of --exec would get as an empty line'
      : 'contains a newline, so the command of --exec would get it as several lines';
  const advice = 'add --json to pass records unchanged, or --format value to pass such lines';
  return new CliError(`record ${offset} of log "${log}" ${problem}; ${advice}`);
}
